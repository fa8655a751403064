/*
 * An example port of the recovery alone, translated from failures.py of the plain port:
 *
 *     cc -o port recovery_example.c && hammer2-cluster conform -- ./port
 *
 * It lacks what conform cannot test: heal, the report of dropped writes, and a first mount of blank disks.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#define H2O_RECOVERY
#define H2O_RETURNS_ERRORS
#define H2O_ENDS_READS

#include "sample_hammer2.h"

typedef unsigned slots_t; /* a set, with bit i for slot i */

#define ONLY(slot) (1u << (slot))

/* The set is evaluated again for each slot. */
#define FOR_EACH_SLOT(slot, slots) \
    for (int slot = 0; slot < HAMMER2_MAXCLUSTER; slot++) \
        if (ONLY(slot) & (slots))

static int count(slots_t slots) {
    return slots ? 1 + count(slots & (slots - 1)) : 0;
}

static slots_t nodes_with(const hammer2_pfs_t *pfs, int role) {
    slots_t nodes = 0;

    for (int slot = 0; slot < HAMMER2_MAXCLUSTER; slot++) {
        if (pfs->pfs_types[slot] == role)
            nodes |= ONLY(slot);
    }
    return nodes;
}

static slots_t masters_of(const hammer2_pfs_t *pfs, int is_soft) {
    return nodes_with(pfs, is_soft ? HAMMER2_PFSTYPE_SOFT_MASTER : HAMMER2_PFSTYPE_MASTER);
}

/* Return those masters and their slaves. Without a soft master, a soft slave is a copy of the masters. */
static slots_t nodes_of(const hammer2_pfs_t *pfs, int is_soft) {
    slots_t hard = masters_of(pfs, 0) | nodes_with(pfs, HAMMER2_PFSTYPE_SLAVE);
    slots_t soft = masters_of(pfs, 1) | nodes_with(pfs, HAMMER2_PFSTYPE_SOFT_SLAVE);

    if (masters_of(pfs, 1))
        return is_soft ? soft : hard;
    return is_soft ? 0 : hard | soft;
}

/* The stored count may be too low, and a master may have no slot. */
static int majority(const hammer2_pfs_t *pfs) {
    int with_a_slot = count(masters_of(pfs, 0));

    return (with_a_slot > pfs->pfs_nmasters ? with_a_slot : pfs->pfs_nmasters) / 2 + 1;
}

static hammer2_tid_t higher(hammer2_tid_t first, hammer2_tid_t second) {
    return first > second ? first : second;
}

static slots_t newest(slots_t nodes, const hammer2_tid_t *tids) {
    hammer2_tid_t highest = 0;
    slots_t slots = 0;

    FOR_EACH_SLOT(slot, nodes) {
        highest = higher(highest, tids[slot]);
    }
    FOR_EACH_SLOT(slot, nodes) {
        if (tids[slot] == highest)
            slots |= ONLY(slot);
    }
    return slots;
}

/* Other clusters may still refer to the node's old chains, so retire those. A blank disk has tid 0, and no vote. */
static int remount(hammer2_pfs_t *pfs, int slot) {
    int error = hammer2_disk_remount(pfs, slot);

    if (error)
        return error;
    hammer2_disk_retire(pfs, slot);
    return hammer2_disk_root_tid(pfs, slot) ? 0 : HAMMER2_ERROR_INCOMPLETE;
}

/* A node that has gone may have lost what it had not flushed. */
void hammer2_recovery_disconnect(hammer2_pfs_t *pfs, int slot) {
    pfs->behind |= ONLY(slot);
}

/* Soft masters need no epoch, because a mount reads them all. */
static hammer2_tid_t next_tid(hammer2_pfs_t *pfs, int is_soft) {
    hammer2_tid_t highest = 0;

    if (!is_soft)
        return ++pfs->tid;
    FOR_EACH_SLOT(slot, masters_of(pfs, is_soft) & ~pfs->behind) {
        highest = higher(highest, hammer2_disk_root_tid(pfs, slot));
    }
    return highest + 1;
}

/* Make the accepted writes durable. Return 0 if a quorum has stored them. */
int hammer2_recovery_flush(hammer2_pfs_t *pfs, int is_soft) {
    slots_t masters = masters_of(pfs, is_soft);
    hammer2_tid_t tid = next_tid(pfs, is_soft);

    FOR_EACH_SLOT(slot, masters & ~pfs->behind) { /* a node can disconnect while an earlier one is flushed */
        if (hammer2_disk_sync(pfs, slot, tid))
            pfs->behind |= ONLY(slot);
    }
    return count(masters & ~pfs->behind) < (is_soft ? 1 : majority(pfs)) ? HAMMER2_ERROR_INCOMPLETE : 0;
}

/* Make a node a copy of an unmarked master, and clear its mark. */
int hammer2_recovery_resync(hammer2_pfs_t *pfs, int slot) {
    int is_soft = (nodes_of(pfs, 1) & ONLY(slot)) != 0;

    hammer2_recovery_flush(pfs, is_soft); /* the copy reads a disk; go on without a quorum, which may need this node */
    slots_t sources = masters_of(pfs, is_soft) & ~pfs->behind;

    FOR_EACH_SLOT(source, sources & ~ONLY(slot)) {
        if (hammer2_disk_copy(pfs, source, slot))
            continue;              /* the source may have a bad block, and a failed read marks nobody */
        pfs->behind |= ONLY(slot); /* its memory no longer fits its disk */
        int error = remount(pfs, slot);

        if (!error)
            pfs->behind &= ~ONLY(slot);
        return error;
    }
    return HAMMER2_ERROR_INCOMPLETE;
}

/* Restamp the newest voters, and unmark them. Otherwise a failed flush on an absent master could win later. */
static int unmark_newest(hammer2_pfs_t *pfs, slots_t voters, const hammer2_tid_t *tids, hammer2_tid_t first) {
    FOR_EACH_SLOT(slot, newest(voters, tids)) {
        if (!hammer2_disk_restamp(pfs, slot, first))
            pfs->behind &= ~ONLY(slot);
    }
    return voters & ~pfs->behind ? 0 : HAMMER2_ERROR_INCOMPLETE;
}

/* Win a new epoch from a majority of the masters, whose roots have these tids, and unmark the newest of them. */
static int recover(hammer2_pfs_t *pfs, slots_t mounted, const hammer2_tid_t *tids) {
    hammer2_tid_t highest = pfs->tid;
    slots_t voters = 0;

    FOR_EACH_SLOT(slot, mounted) {
        highest = higher(highest, hammer2_disk_volume_tid(pfs, slot));
    }
    hammer2_tid_t first = (highest / HAMMER2_EPOCH + 1) * HAMMER2_EPOCH; /* above the absent masters too */

    FOR_EACH_SLOT(slot, mounted) {
        if (!hammer2_disk_promise(pfs, slot, first))
            voters |= ONLY(slot);
    }
    if (count(voters) < majority(pfs))
        return HAMMER2_ERROR_INCOMPLETE;
    pfs->tid = first;
    return unmark_newest(pfs, voters, tids, first);
}

/* Start from the disks, and mark all nodes but the newest masters. */
int hammer2_recovery_mount(hammer2_pfs_t *pfs, int is_soft) {
    hammer2_tid_t tids[HAMMER2_MAXCLUSTER] = {0};
    slots_t masters = masters_of(pfs, is_soft);
    slots_t mounted = 0;
    hammer2_tid_t highest = 0;

    pfs->behind |= nodes_of(pfs, is_soft);
    FOR_EACH_SLOT(slot, masters) {
        if (!remount(pfs, slot)) {
            tids[slot] = hammer2_disk_root_tid(pfs, slot);
            highest = higher(highest, tids[slot]);
            mounted |= ONLY(slot);
        }
    }
    if (!is_soft)
        return recover(pfs, mounted, tids);
    if (mounted != masters)
        return HAMMER2_ERROR_INCOMPLETE; /* the missing one may have the only copy of a flush */
    return masters ? unmark_newest(pfs, mounted, tids, highest + 1) : 0;
}

#define H2O_OPERATIONS 0 /* name your operations here, as in (H2O_LOCK | H2O_UNLOCK) */
#include "hammer2_operations.h"

int main(void) {
    return h2o_serve("example", "1.0", "repaired");
}
