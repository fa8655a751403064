/*
 * Disconnect, flush, resync and mount: what one client must add around the operations.
 *
 * These functions keep the rule of marks.c: all unmarked nodes hold the same content, which includes every accepted
 * write. No cluster may be locked during any of them but disconnect. healing.c decides when to resync and to mount.
 *
 * Soft masters have a content of their own. A PFS that has them is flushed and mounted twice, once with is_soft.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#include "port.h"

/* Return the nodes that take the soft writes, or the other writes. */
slots_t masters_of(const hammer2_pfs_t *pfs, bool is_soft) {
    return nodes_with(pfs, is_soft ? HAMMER2_PFSTYPE_SOFT_MASTER : HAMMER2_PFSTYPE_MASTER);
}

/* Return those masters and their slaves. Without a soft master, a soft slave is a copy of the masters. */
slots_t nodes_of(const hammer2_pfs_t *pfs, bool is_soft) {
    slots_t soft = masters_of(pfs, true) ? soft_nodes(pfs) : 0;

    return is_soft ? soft : (hard_nodes(pfs) | soft_nodes(pfs)) & ~soft;
}

/* Return the number of masters. F44: the stored count may be too low, and a master may have no slot. */
static int count_masters(const hammer2_pfs_t *pfs, bool is_soft) {
    int with_a_slot = count_slots(masters_of(pfs, is_soft));

    return is_soft || with_a_slot > pfs->pfs_nmasters ? with_a_slot : pfs->pfs_nmasters;
}

/* Return whether a majority of the masters is unmarked, or one soft master. */
bool has_quorum(const hammer2_pfs_t *pfs, bool is_soft) {
    int quorum = is_soft ? 1 : count_masters(pfs, is_soft) / 2 + 1;

    return count_slots(masters_of(pfs, is_soft) & ~pfs->behind) >= quorum;
}

/* Return whether so many masters must include one of each quorum. For soft masters, that takes all of them. */
bool can_mount(const hammer2_pfs_t *pfs, bool is_soft, int voters) {
    if (is_soft)
        return voters >= count_masters(pfs, is_soft);
    return voters >= count_masters(pfs, is_soft) / 2 + 1;
}

/* Report a node that has gone. It may have lost what it had not flushed. */
void hammer2_recovery_disconnect(hammer2_pfs_t *pfs, int slot) {
    pfs->behind |= only(slot);
}

static hammer2_tid_t higher(hammer2_tid_t one, hammer2_tid_t other) {
    return one > other ? one : other;
}

/* Return a tid above those of all disks. Soft masters need no epoch for that, because a mount reads them all. */
static hammer2_tid_t next_tid(hammer2_pfs_t *pfs, bool is_soft) {
    slots_t unmarked = masters_of(pfs, is_soft) & ~pfs->behind;
    hammer2_tid_t highest = 0;

    if (!unmarked)
        return pfs->tid; /* no disk will get it */
    if (!is_soft)
        return ++pfs->tid;
    FOR_EACH_SLOT(slot, unmarked) {
        highest = higher(highest, hammer2_disk_root_tid(pfs, slot));
    }
    return highest + 1;
}

/* All unmarked masters have stored every write. Return 0 if they are a quorum, so that no mount can drop one. */
static int note_stored(hammer2_pfs_t *pfs, bool is_soft) {
    if (!has_quorum(pfs, is_soft))
        return HAMMER2_ERROR_INCOMPLETE;
    pfs->unflushed &= ~nodes_of(pfs, is_soft);
    return 0;
}

/* Flush the unmarked masters. Return 0 if a quorum has stored what they hold, and otherwise an error. */
int store(hammer2_pfs_t *pfs, bool is_soft) {
    hammer2_tid_t tid = next_tid(pfs, is_soft);

    FOR_EACH_SLOT(slot, masters_of(pfs, is_soft)) {
        if (contains(pfs->behind, slot)) /* look only now: a node can disconnect while an earlier one is flushed */
            continue;                    /* a marked node must keep its old tid */
        if (hammer2_disk_sync(pfs, slot, tid))
            pfs->behind |= only(slot);
    }
    return note_stored(pfs, is_soft);
}

/*
 * Make the accepted writes durable. Return 0 if a quorum has stored them all, and otherwise an error.
 * After ERROR_INCOMPLETE, a later flush can still store them. ERROR_WRITES_LOST says, once, that some may be gone.
 */
int hammer2_recovery_flush(hammer2_pfs_t *pfs, int is_soft) {
    int error = store(pfs, is_soft);

    if (pfs->dropped & nodes_of(pfs, is_soft)) {
        pfs->dropped &= ~nodes_of(pfs, is_soft);
        return HAMMER2_ERROR_WRITES_LOST;
    }
    return error;
}

/*
 * Make a node a copy of another, unmarked master, and clear its mark. Return an error or 0.
 * An unmarked node needs this too if it has a bad block, or has lost a vote on tids.
 */
int hammer2_recovery_resync(hammer2_pfs_t *pfs, int slot) {
    bool is_soft = contains(nodes_of(pfs, true), slot);

    store(pfs, is_soft); /* the copy reads a disk; go on without a quorum, which may need this very node */
    slots_t sources = masters_of(pfs, is_soft) & ~pfs->behind;

    FOR_EACH_SLOT(source, sources & ~only(slot)) {
        if (hammer2_disk_copy(pfs, source, slot))
            continue;              /* the source may have a bad block, and a failed read marks nobody */
        pfs->behind |= only(slot); /* its memory no longer fits its disk */
        if (!filled(read_roots(pfs, only(slot))).slots) /* the disk may have been replaced since the copy */
            return HAMMER2_ERROR_INCOMPLETE;
        pfs->behind &= ~only(slot);
        note_stored(pfs, is_soft);
        return 0;
    }
    return HAMMER2_ERROR_INCOMPLETE;
}

/* Remount marked nodes. Return the root's tid of each one that answers. */
roots_t read_roots(hammer2_pfs_t *pfs, slots_t slots) {
    roots_t roots = {0, {0}};

    FOR_EACH_SLOT(slot, slots) {
        if (hammer2_disk_remount(pfs, slot))
            continue;
        hammer2_disk_retire(pfs, slot); /* otherwise a kept cluster could use an old chain, once the mark is gone */
        roots.slots |= only(slot);
        roots.tids[slot] = hammer2_disk_root_tid(pfs, slot);
    }
    return roots;
}

/*
 * P10, P11: leave out the blank disks. Each may have forgotten a flush, and a promise.
 * A resync restores both, because its source has every flush, and a tid of the last epoch that was won.
 */
roots_t filled(roots_t roots) {
    FOR_EACH_SLOT(slot, roots.slots) {
        if (roots.tids[slot] == HAMMER2_BLANK)
            roots.slots &= ~only(slot);
    }
    return roots;
}

/* Return whether every node answers and is blank, and nothing shows that they have had data. */
static bool is_new(hammer2_pfs_t *pfs, bool is_soft, roots_t roots) {
    if (filled(roots).slots || count_slots(roots.slots) < count_masters(pfs, is_soft))
        return false;
    if (!is_soft && pfs->tid >= HAMMER2_EPOCH)
        return false; /* this client has mounted them before */
    if (is_soft && masters_of(pfs, false) && !pfs->is_new)
        return false; /* an empty soft master would hide the files of the masters */
    slots_t slaves = nodes_of(pfs, is_soft) & ~masters_of(pfs, is_soft); /* one may have the last copy of the data */
    roots_t of_the_slaves = read_roots(pfs, slaves);

    return of_the_slaves.slots == slaves && !filled(of_the_slaves).slots;
}

static hammer2_tid_t highest_root(roots_t roots) {
    hammer2_tid_t highest = 0;

    FOR_EACH_SLOT(slot, roots.slots) {
        highest = higher(highest, roots.tids[slot]);
    }
    return highest;
}

/* Restamp the voters with the highest root, and unmark them. Return an error unless that succeeds on one. */
static int unmark_newest(hammer2_pfs_t *pfs, roots_t voters, hammer2_tid_t first) {
    hammer2_tid_t newest = highest_root(voters);

    FOR_EACH_SLOT(slot, voters.slots) {
        /* Without the restamp, a failed flush on an absent master could win later. */
        if (voters.tids[slot] == newest && !hammer2_disk_restamp(pfs, slot, first))
            pfs->behind &= ~only(slot);
    }
    return voters.slots & ~pfs->behind ? 0 : HAMMER2_ERROR_INCOMPLETE;
}

/* Win a new epoch from a majority of these masters, and unmark the newest of them. Return an error or 0. */
static int recover(hammer2_pfs_t *pfs, roots_t voters) {
    hammer2_tid_t highest = pfs->tid;

    FOR_EACH_SLOT(slot, voters.slots) {
        highest = higher(highest, hammer2_disk_volume_tid(pfs, slot));
    }
    hammer2_tid_t first = (highest / HAMMER2_EPOCH + 1) * HAMMER2_EPOCH; /* P07: above the absent masters' tids too */

    FOR_EACH_SLOT(slot, voters.slots) {
        if (hammer2_disk_promise(pfs, slot, first))
            voters.slots &= ~only(slot);
    }
    if (!can_mount(pfs, false, count_slots(voters.slots)))
        return HAMMER2_ERROR_INCOMPLETE;
    int error = unmark_newest(pfs, voters, first);

    if (!error)
        pfs->tid = first;
    return error;
}

/*
 * Start from the disks of all but the absent nodes, and mark all but the newest masters. Return an error or 0.
 *
 * This needs a majority of the masters, or all soft masters. A blank disk does not count, unless all are blank.
 * Unflushed writes are lost. The marks need not be stored, because no marked node was flushed.
 */
int mount_without(hammer2_pfs_t *pfs, bool is_soft, slots_t absent) {
    pfs->behind |= nodes_of(pfs, is_soft);
    pfs->dropped |= pfs->unflushed & nodes_of(pfs, is_soft);
    pfs->unflushed &= ~nodes_of(pfs, is_soft);
    roots_t roots = read_roots(pfs, masters_of(pfs, is_soft) & ~absent);

    if (is_new(pfs, is_soft, roots))
        pfs->is_new = pfs->is_new || !is_soft;
    else
        roots = filled(roots);
    if (!is_soft)
        return recover(pfs, roots);
    if (!can_mount(pfs, is_soft, count_slots(roots.slots)))
        return HAMMER2_ERROR_INCOMPLETE; /* one soft master is a quorum, so the missing one may have the only copy */
    return roots.slots ? unmark_newest(pfs, roots, highest_root(roots) + 1) : 0;
}

int hammer2_recovery_mount(hammer2_pfs_t *pfs, int is_soft) {
    return mount_without(pfs, is_soft, 0);
}
