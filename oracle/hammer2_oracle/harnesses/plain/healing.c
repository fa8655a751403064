/*
 * The step of the synchronization thread. It changes nothing but by the functions of failures.c.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#include "port.h"

static hammer2_tid_t used_tids(const hammer2_pfs_t *pfs) {
    return pfs->tid % HAMMER2_EPOCH;
}

/* Mount if there is no epoch yet, or no tid is left. In its second half, do so as soon as that loses nothing. */
static void renew_epoch(hammer2_pfs_t *pfs) {
    if (pfs->tid == 0 || used_tids(pfs) >= HAMMER2_EPOCH - 1) {
        hammer2_recovery_mount(pfs, false);
    } else if (used_tids(pfs) >= HAMMER2_EPOCH / 2) {
        int error = store(pfs, false);

        /* Each resync takes a tid, even one that fails. */
        if (!error || used_tids(pfs) >= HAMMER2_EPOCH - 1 - HAMMER2_MAXCLUSTER)
            hammer2_recovery_mount(pfs, false);
    }
}

/* Try to resync each marked node. */
static void refill(hammer2_pfs_t *pfs, bool is_soft) {
    FOR_EACH_SLOT(slot, nodes_of(pfs, is_soft)) {
        if (contains(pfs->behind, slot) && masters_of(pfs, is_soft) & ~pfs->behind)
            hammer2_recovery_resync(pfs, slot);
    }
}

/* Return a node with the highest root. */
static int newest_of(hammer2_pfs_t *pfs, slots_t slots) {
    int newest = first_slot(slots);

    FOR_EACH_SLOT(slot, slots) {
        hammer2_tid_t tid = hammer2_disk_root_tid(pfs, slot); /* C leaves the order of two operands open */

        if (tid > hammer2_disk_root_tid(pfs, newest))
            newest = slot;
    }
    return newest;
}

/*
 * Restore a quorum, and unmark the nodes that work. Return 0 if none is left marked, and otherwise an error.
 *
 * Call it every few seconds, while no cluster is locked. It gives up on the unmarked masters, and so on the unflushed
 * writes, only if a majority of the others has answered and still could not be copied to.
 */
int hammer2_recovery_heal(hammer2_pfs_t *pfs, int is_soft) {
    slots_t voters = 0;

    if (!is_soft)
        renew_epoch(pfs);
    if (!has_quorum(pfs, is_soft)) /* ask first, so that a node which returns after its failed copy costs no write */
        voters = filled(read_roots(pfs, masters_of(pfs, is_soft) & pfs->behind)).slots;
    refill(pfs, is_soft);

    for (int round = 0; round < HAMMER2_MAXCLUSTER / 2; round++) { /* one for each node of a minority, and one more */
        if (has_quorum(pfs, is_soft) || !voters || !can_mount(pfs, is_soft, count_slots(voters)))
            break;
        mount_without(pfs, is_soft, masters_of(pfs, is_soft) & ~voters);
        voters &= ~only(newest_of(pfs, voters)); /* the mount relies on it, so it is broken if no quorum follows */
        refill(pfs, is_soft);
    }
    return nodes_of(pfs, is_soft) & pfs->behind ? HAMMER2_ERROR_INCOMPLETE : 0;
}
