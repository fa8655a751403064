/*
 * The example port's queues: a ring for each node, which the caller merges by key. They behave as upstream's do,
 * defects included. -DREPAIRED adds three repairs, which must be used together with repaired_cluster.c.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#include "example_hammer2.h"

#ifndef REPAIRED
#define REPAIRED 0
#endif

/*
 * Append a chain, or an end mark (NULL), to a node's ring. The ring takes a reference.
 */
int
hammer2_xop_feed(hammer2_xop_head_t *xop, hammer2_chain_t *chain, int clindex, int error)
{
	hammer2_xop_fifo_t *fifo = &xop->collect[clindex];

	if ((xop->run_mask & HAMMER2_XOPMASK_VOP) == 0)
		return (HAMMER2_ERROR_ABORTED);
	while (fifo->wi - fifo->ri == HAMMER2_XOPFIFO)
		tsleep(xop, 0, "feed", 0);
	if (chain != NULL) {
		hammer2_chain_ref_hold(chain);
		if (error == 0)
			error = chain->error;
	}
	fifo->array[fifo->wi & HAMMER2_XOPFIFO_MASK] = chain;
	fifo->errors[fifo->wi & HAMMER2_XOPFIFO_MASK] = error;
	fifo->wi++;
	wakeup(xop);
	return (0);
}

/*
 * Advance a slot to its first chain at or above the cursor, and release the chains before it.
 */
static void
refill(hammer2_xop_head_t *xop, int i)
{
	hammer2_cluster_item_t *item = &xop->cluster.array[i];
	hammer2_xop_fifo_t *fifo = &xop->collect[i];

	while (item->chain == NULL || item->chain->bref.key < xop->collect_key || xop->past_max) {
		if (item->chain != NULL)
			hammer2_chain_drop_unhold(item->chain);
		item->chain = NULL;
		if (fifo->ri == fifo->wi) {
			/* done_ends: a node that has left without an end mark has failed. */
			if (REPAIRED && !(xop->run_mask & (1U << i)) && !(item->flags & HAMMER2_CITEM_NULL)) {
				item->flags |= HAMMER2_CITEM_NULL;
				item->error = HAMMER2_ERROR_EIO;
			}
			return;
		}
		item->chain = fifo->array[fifo->ri & HAMMER2_XOPFIFO_MASK];
		item->error = fifo->errors[fifo->ri & HAMMER2_XOPFIFO_MASK];
		fifo->ri++;
		if (item->chain == NULL)
			item->flags |= HAMMER2_CITEM_NULL;
		wakeup(xop);
	}
}

/*
 * Vote on ascending keys until one is not skipped.
 */
int
hammer2_xop_collect(hammer2_xop_head_t *xop, int flags)
{
	hammer2_chain_t *chain;
	hammer2_key_t lowest;
	int at_end, error, i;

	for (;;) {
		lowest = HAMMER2_KEY_MAX;
		at_end = HAMMER2_CHECK_NULL;
		for (i = 0; i < xop->cluster.nchains; i++) {
			refill(xop, i);
			chain = xop->cluster.array[i].chain;
			if (chain != NULL && chain->bref.key <= lowest) {
				lowest = chain->bref.key;
				at_end = 0;
			}
		}
		if ((flags & HAMMER2_XOP_COLLECT_WAITALL) && (xop->run_mask & HAMMER2_XOPMASK_CLUSTER))
			error = HAMMER2_ERROR_EINPROGRESS;
		else
			error = hammer2_cluster_check(&xop->cluster, lowest, at_end);
		if (error == HAMMER2_ERROR_EINPROGRESS) {
			if (flags & HAMMER2_XOP_COLLECT_NOWAIT)
				return (error);
			tsleep(xop, 0, "collect", 0);
			continue;
		}
		xop->collect_key = lowest == HAMMER2_KEY_MAX ? lowest : lowest + 1;
		/* top_key: the cursor cannot pass the largest key, so a flag does. */
		xop->past_max = REPAIRED && lowest == HAMMER2_KEY_MAX;
		/* report_conflict: EDEADLK is not skipped. */
		if (error != HAMMER2_ERROR_ESRCH && (REPAIRED || error != HAMMER2_ERROR_EDEADLK))
			return (error);
		if (REPAIRED ? at_end : lowest == HAMMER2_KEY_MAX)
			return (HAMMER2_ERROR_ENOENT);
	}
}
