/*
 * The example port's vote with all repairs. They must be applied together, and with those of example_xop.c:
 *
 *     cc -DREPAIRED -o port example_main.c example_xop.c repaired_cluster.c
 *
 * A comment that starts with a name marks the repair of that name.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#include "example_hammer2.h"

static int
is_voter(int type)
{
	return (type == HAMMER2_PFSTYPE_MASTER || type == HAMMER2_PFSTYPE_SUPROOT);
}

/* wildcard_match: the vote and the validation share this test. */
static int
holds(hammer2_chain_t *chain, hammer2_key_t key)
{
	return (chain != NULL && (chain->bref.key == key || key == HAMMER2_KEY_MAX));
}

/* sound_copies: a copy with an error neither votes nor becomes valid. */
static int
is_error_free_copy(hammer2_cluster_t *cluster, int i, hammer2_key_t key)
{
	hammer2_chain_t *chain = cluster->array[i].chain;

	return (holds(chain, key) && chain->error == 0 && cluster->array[i].error == 0);
}

/* whole_version: votes agree in layout too, except at the root of a PFS. */
static int
same_version(hammer2_chain_t *a, hammer2_chain_t *b)
{
	if (a->bref.key != b->bref.key || a->bref.modify_tid != b->bref.modify_tid ||
	    ((a->flags ^ b->flags) & HAMMER2_CHAIN_PFSBOUNDARY))
		return (0);
	return ((a->flags & HAMMER2_CHAIN_PFSBOUNDARY) ||
	    (a->bref.type == b->bref.type && a->bref.keybits == b->bref.keybits && a->bytes == b->bytes));
}

/*
 * Vote on a key or, with HAMMER2_CHECK_NULL, on the end of a scan.
 */
int
hammer2_cluster_check(hammer2_cluster_t *cluster, hammer2_key_t key, int flags)
{
	hammer2_pfs_t *pmp = cluster->pmp;
	hammer2_chain_t *chain, *winner = NULL;
	uint32_t granted = HAMMER2_CLUSTER_SSYNCED | HAMMER2_CLUSTER_NOSOFT;
	int voters = 0, pending = 0, finished = 0, failed = 0, holders = 0;
	int failure = 0, damage = 0, votes = 0;
	int masters, quorum, needed, support, error, type, i, j;

	cluster->error = 0;
	cluster->focus = NULL;
	KKASSERT(pmp != NULL || cluster->nchains == 0);
	/* clear_flags */
	cluster->flags &= ~(HAMMER2_CLUSTER_WRHARD | HAMMER2_CLUSTER_RDHARD);

	/* Distrust every slot, and sort the voters by their answers. */
	for (i = 0; i < cluster->nchains; i++) {
		type = pmp->pfs_types[i];
		chain = cluster->array[i].chain;
		error = cluster->array[i].error;
		cluster->array[i].flags &= ~HAMMER2_CITEM_FEMOD;
		cluster->array[i].flags |= HAMMER2_CITEM_INVALID;
		if (chain == NULL || error == 0) {
			if (type == HAMMER2_PFSTYPE_SOFT_MASTER)
				granted |= HAMMER2_CLUSTER_WRSOFT | HAMMER2_CLUSTER_RDSOFT;
			if (type == HAMMER2_PFSTYPE_SOFT_SLAVE)
				granted |= HAMMER2_CLUSTER_RDSOFT;
			if (type == HAMMER2_PFSTYPE_SUPROOT) {
				cluster->focus = chain;
				cluster->focus_index = i;
				cluster->error = error;
			}
		}
		if (!is_voter(type))
			continue;
		voters++;
		if (holds(chain, key)) {
			holders++;
			if (damage == 0 && !is_error_free_copy(cluster, i, key))
				damage = error ? error : HAMMER2_ERROR_EIO;
		} else if (chain != NULL) {
			continue;
		} else if ((cluster->array[i].flags & HAMMER2_CITEM_NULL) == 0) {
			pending++;
		} else if (error == 0 || error == HAMMER2_ERROR_ENOENT) {
			finished++;
		} else if (failed++ == 0) {
			failure = error;
		}
	}

	/* counted_masters */
	masters = pmp != NULL && pmp->pfs_nmasters > voters ? pmp->pfs_nmasters : voters;
	quorum = pmp ? masters / 2 + 1 : 0;

	/* failed_masters: only a normal end is a vote for the end. */
	if (flags & HAMMER2_CHECK_NULL) {
		cluster->error = finished >= quorum ? HAMMER2_ERROR_ENOENT : failure;
		if (finished < quorum && finished + pending >= quorum)
			return (HAMMER2_ERROR_EINPROGRESS);
		if (cluster->error == 0)
			cluster->error = HAMMER2_ERROR_EIO;
		return (cluster->error);
	}

	/* top_tid: every version is counted, without a limit on its tid. At most one has a quorum. */
	for (i = 0; i < cluster->nchains; i++) {
		if (!is_voter(pmp->pfs_types[i]) || !is_error_free_copy(cluster, i, key))
			continue;
		chain = cluster->array[i].chain;
		support = 0;
		for (j = 0; j < cluster->nchains; j++)
			support += is_voter(pmp->pfs_types[j]) && is_error_free_copy(cluster, j, key) &&
			    same_version(cluster->array[j].chain, chain);
		if (support >= quorum) {
			votes = support;
			winner = chain;
			cluster->focus = chain;
			cluster->focus_index = i;
		}
	}
	if (pmp == NULL)
		return (HAMMER2_ERROR_EIO);
	if (winner == NULL) {
		/* missing_masters, failed_masters: these may hold the key. */
		needed = quorum - (masters - voters) - failed;
		/* wait_for_pending: the copies that have arrived count towards a quorum worth waiting for. */
		if (pending > 0 && holders + pending >= needed)
			return (HAMMER2_ERROR_EINPROGRESS);
		if (holders < needed)
			return (HAMMER2_ERROR_ESRCH);
		if (damage == 0 && holders >= quorum)
			return (HAMMER2_ERROR_EDEADLK);
		cluster->error = damage ? damage : HAMMER2_ERROR_EIO;
		return (cluster->error);
	}

	/* Trust the error-free copies of the winning version. */
	for (i = 0; i < cluster->nchains; i++) {
		type = pmp->pfs_types[i];
		if (type == HAMMER2_PFSTYPE_SLAVE)
			granted &= ~HAMMER2_CLUSTER_NOSOFT;
		if (!is_error_free_copy(cluster, i, key) || !same_version(cluster->array[i].chain, winner)) {
			if (type == HAMMER2_PFSTYPE_SLAVE)
				granted &= ~HAMMER2_CLUSTER_SSYNCED;
		} else if (is_voter(type) || type == HAMMER2_PFSTYPE_SOFT_MASTER) {
			cluster->array[i].flags &= ~HAMMER2_CITEM_INVALID;
			cluster->array[i].flags |= HAMMER2_CITEM_FEMOD;
		} else if (type == HAMMER2_PFSTYPE_SLAVE || type == HAMMER2_PFSTYPE_SOFT_SLAVE) {
			cluster->array[i].flags &= ~HAMMER2_CITEM_INVALID;
		}
	}
	granted |= HAMMER2_CLUSTER_WRHARD | HAMMER2_CLUSTER_RDHARD;
	if (votes == voters)
		granted |= HAMMER2_CLUSTER_MSYNCED;
	cluster->flags = (cluster->flags & ~HAMMER2_CLUSTER_ZFLAGS) | granted;
	cluster->ddflag = winner->bref.type == HAMMER2_BREF_TYPE_INODE;
	cluster->error = 0;
	return (0);
}
