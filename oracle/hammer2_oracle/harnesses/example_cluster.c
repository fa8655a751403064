/*
 * The example port's vote. It behaves as upstream's does, defects included.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#include "example_hammer2.h"

static int
is_voter(int type)
{
	return (type == HAMMER2_PFSTYPE_MASTER || type == HAMMER2_PFSTYPE_SUPROOT);
}

/* The roots of a PFS may differ in layout. */
static int
looks_like(hammer2_chain_t *chain, hammer2_chain_t *focus)
{
	if (focus->flags & HAMMER2_CHAIN_PFSBOUNDARY)
		return (1);
	return (chain->bref.key == focus->bref.key &&
	    chain->bref.modify_tid == focus->bref.modify_tid &&
	    chain->bref.type == focus->bref.type &&
	    chain->bref.keybits == focus->bref.keybits &&
	    chain->bytes == focus->bytes);
}

/*
 * Vote on a key or, with HAMMER2_CHECK_NULL, on the end of a scan.
 */
int
hammer2_cluster_check(hammer2_cluster_t *cluster, hammer2_key_t key, int flags)
{
	hammer2_pfs_t *pmp = cluster->pmp;
	hammer2_chain_t *chain;
	hammer2_tid_t best, limit;
	uint32_t granted = 0;
	int quorum, votes = 0, holders = 0, pending = 0;
	int voters = 0, slaves = 0, synced = 0;
	int i, type;

	cluster->error = 0;
	cluster->focus = NULL;
	KKASSERT(pmp != NULL || cluster->nchains == 0);
	quorum = pmp ? pmp->pfs_nmasters / 2 + 1 : 0;

	/* Distrust every slot. Soft nodes and super-roots grant access without a vote. */
	for (i = 0; i < cluster->nchains; i++) {
		type = pmp->pfs_types[i];
		chain = cluster->array[i].chain;
		cluster->array[i].flags &= ~HAMMER2_CITEM_FEMOD;
		cluster->array[i].flags |= HAMMER2_CITEM_INVALID;
		voters += is_voter(type);
		slaves += type == HAMMER2_PFSTYPE_SLAVE;
		if (chain != NULL && cluster->array[i].error != 0)
			continue;
		switch (type) {
		case HAMMER2_PFSTYPE_SOFT_MASTER:
			granted |= HAMMER2_CLUSTER_WRSOFT;
			/* FALLTHROUGH */
		case HAMMER2_PFSTYPE_SOFT_SLAVE:
			granted |= HAMMER2_CLUSTER_RDSOFT;
			break;
		case HAMMER2_PFSTYPE_SUPROOT:
			granted |= HAMMER2_CLUSTER_WRHARD | HAMMER2_CLUSTER_RDHARD;
			cluster->focus = chain;
			cluster->focus_index = i;
			cluster->error = cluster->array[i].error;
			break;
		default:
			break;
		}
	}

	/* Hold a ballot for each tid, from the highest down to 0, until one has a quorum. */
	best = HAMMER2_TID_MAX;
	while (votes < quorum && best != 0) {
		limit = best;
		best = 0;
		votes = holders = pending = 0;
		for (i = 0; i < cluster->nchains; i++) {
			chain = cluster->array[i].chain;
			if (!is_voter(pmp->pfs_types[i]))
				continue;
			if (chain == NULL) {
				if ((cluster->array[i].flags & HAMMER2_CITEM_NULL) == 0) {
					pending++;
				} else if (flags & HAMMER2_CHECK_NULL) {
					votes++;
					holders++;
					if (cluster->error == 0)
						cluster->error = cluster->array[i].error;
				}
				continue;
			}
			if (flags & HAMMER2_CHECK_NULL)
				continue;
			if (chain->bref.key != key && key != HAMMER2_KEY_MAX)
				continue;
			holders++;
			if (chain->bref.modify_tid > best && chain->bref.modify_tid < limit) {
				best = chain->bref.modify_tid;
				votes = 0;
			}
			if (chain->bref.modify_tid != best)
				continue;
			votes++;
			if (chain->error == 0) {
				cluster->focus = chain;
				cluster->focus_index = i;
			}
		}
	}
	if (votes < quorum) {
		if (votes + pending >= quorum)
			return (HAMMER2_ERROR_EINPROGRESS);
		return (holders < quorum ? HAMMER2_ERROR_ESRCH : HAMMER2_ERROR_EDEADLK);
	}
	if (flags & HAMMER2_CHECK_NULL) {
		if (cluster->error == 0)
			cluster->error = HAMMER2_ERROR_ENOENT;
		return (cluster->error);
	}
	if (cluster->focus == NULL)
		return (HAMMER2_ERROR_EIO);

	/* Trust the slots that hold the winning tid. */
	cluster->error = 0;
	for (i = 0; i < cluster->nchains; i++) {
		type = pmp->pfs_types[i];
		chain = cluster->array[i].chain;
		if (chain == NULL || chain->bref.key != key || chain->bref.modify_tid != best)
			continue;
		if (cluster->error == 0)
			cluster->error = cluster->array[i].error;
		if (is_voter(type)) {
			granted |= HAMMER2_CLUSTER_WRHARD | HAMMER2_CLUSTER_RDHARD;
		} else if (type == HAMMER2_PFSTYPE_SLAVE) {
			granted |= HAMMER2_CLUSTER_RDHARD;
			synced++;
		} else if (type != HAMMER2_PFSTYPE_SOFT_MASTER && type != HAMMER2_PFSTYPE_SOFT_SLAVE) {
			continue;
		}
		if (is_voter(type) || type == HAMMER2_PFSTYPE_SOFT_MASTER)
			cluster->array[i].flags |= HAMMER2_CITEM_FEMOD;
		if (looks_like(chain, cluster->focus))
			cluster->array[i].flags &= ~HAMMER2_CITEM_INVALID;
	}
	if (slaves == 0)
		granted |= HAMMER2_CLUSTER_NOSOFT;
	if (synced == slaves)
		granted |= HAMMER2_CLUSTER_SSYNCED;
	if (votes == voters)
		granted |= HAMMER2_CLUSTER_MSYNCED;
	cluster->flags = (cluster->flags & ~HAMMER2_CLUSTER_ZFLAGS) | granted;
	cluster->ddflag = cluster->focus->bref.type == HAMMER2_BREF_TYPE_INODE;
	return (cluster->error);
}
