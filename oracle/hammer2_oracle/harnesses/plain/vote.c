/*
 * The two votes: resolve says which version of an element to trust, and winners which answer of a search.
 *
 * Masters vote, and more than half of them are a quorum. A slave is a read-only copy, which counts only if it agrees
 * with a quorum. A soft master or soft slave serves a disconnected client, and a super-root is the top of one device.
 * Those three need no quorum.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#include "port.h"

enum { RANKS = 3 };

/* These roles are in order of preference for the focus. A master comes after these. */
static const int DECIDING_ALONE[RANKS] = {HAMMER2_PFSTYPE_SOFT_MASTER, HAMMER2_PFSTYPE_SOFT_SLAVE,
                                          HAMMER2_PFSTYPE_SUPROOT};

/* Return whether a slot's node needs no quorum. */
bool decides_alone(const hammer2_cluster_t *cluster, int slot) {
    for (int rank = 0; rank < RANKS; rank++) {
        if (slot != NO_SLOT && role_of(cluster, slot) == DECIDING_ALONE[rank])
            return true;
    }
    return false;
}

/* Return the flags under which a member with this role is read or written. Other roles have no part in a vote. */
static uint32_t access_of(int role) {
    switch (role) {
    case HAMMER2_PFSTYPE_MASTER:
    case HAMMER2_PFSTYPE_SUPROOT:
        return HAMMER2_CLUSTER_RDHARD | HAMMER2_CLUSTER_WRHARD;
    case HAMMER2_PFSTYPE_SLAVE:
        return HAMMER2_CLUSTER_RDHARD;
    case HAMMER2_PFSTYPE_SOFT_MASTER:
        return HAMMER2_CLUSTER_RDSOFT | HAMMER2_CLUSTER_WRSOFT;
    case HAMMER2_PFSTYPE_SOFT_SLAVE:
        return HAMMER2_CLUSTER_RDSOFT;
    default:
        return 0;
    }
}

/* Return a node's answer to a search: the fields that are equal on all nodes. */
answer_t identity_of(const hammer2_chain_t *chain) {
    if (!chain)
        return (answer_t){.is_present = false};
    return (answer_t){true, chain->bref.type, chain->bref.key, chain->bref.keybits, chain->bytes, 0};
}

/* Return whether these slots include more than half of all masters, whether those are reachable or not. */
bool is_quorum(const hammer2_cluster_t *cluster, slots_t slots) {
    if (!cluster->pmp)
        return false;
    slots_t known = nodes_with(cluster->pmp, HAMMER2_PFSTYPE_MASTER);
    int votes = count_slots(slots & known);

    /* F44: the stored count may be too low, and two quorums would then need no common master. */
    return votes > cluster->pmp->pfs_nmasters / 2 && votes > count_slots(known) / 2;
}

static bool are_equal(const answer_t *one, const answer_t *other) {
    return one->is_present == other->is_present && one->type == other->type && one->key == other->key &&
           one->keybits == other->keybits && one->bytes == other->bytes && one->tid == other->tid;
}

/* Return the voters that have given the same answer as this one. */
static slots_t same_answers(slots_t voters, const answer_t *answers, int slot) {
    slots_t same = 0;

    FOR_EACH_SLOT(other, voters) {
        if (are_equal(&answers[other], &answers[slot]))
            same |= only(other);
    }
    return same;
}

/* Return the voters that share their answer with a quorum. At most one answer can have one. */
static slots_t with_the_quorum(const hammer2_cluster_t *cluster, slots_t voters, const answer_t *answers) {
    slots_t agreeing = 0;

    FOR_EACH_SLOT(slot, voters) {
        if (is_quorum(cluster, same_answers(voters, answers, slot)))
            agreeing |= only(slot);
    }
    return agreeing;
}

/* Return the voters whose answer to a search counts: that of a quorum, or of a focus that needs no quorum. */
slots_t winners(const hammer2_cluster_t *cluster, slots_t voters, const answer_t *answers) {
    int focus = focus_of(cluster);

    if (!decides_alone(cluster, focus))
        return with_the_quorum(cluster, voters, answers);
    return contains(voters, focus) ? same_answers(voters, answers, focus) : 0;
}

/* Return the members without an error that have the version of a quorum, or need no quorum. */
slots_t trusted(const hammer2_cluster_t *cluster) {
    answer_t tids[HAMMER2_MAXCLUSTER] = {{.is_present = false}};
    slots_t voters = 0, alone = 0;

    FOR_EACH_SLOT(slot, error_free_members(cluster)) { /* F02: a member with an error has no vote */
        tids[slot].tid = tid_at(cluster, slot);
        if (access_of(role_of(cluster, slot)))
            voters |= only(slot);
        if (decides_alone(cluster, slot))
            alone |= only(slot);
    }
    return with_the_quorum(cluster, voters, tids) | alone; /* F03: the majority's tid wins, and not the highest one */
}

/* Prefer no error, then the higher tid, and then the lower error number. */
static bool outranks(const hammer2_cluster_t *cluster, int slot, int rival) {
    int error = error_of(cluster, slot), rival_error = error_of(cluster, rival);
    hammer2_tid_t tid = tid_at(cluster, slot), rival_tid = tid_at(cluster, rival);

    if ((error == 0) != (rival_error == 0))
        return error == 0;
    if (tid != rival_tid)
        return tid > rival_tid;
    return error < rival_error;
}

/* Return the best member that needs no quorum, or else the first trusted master. */
static int best_focus(const hammer2_cluster_t *cluster, slots_t in_sync) {
    for (int rank = 0; rank < RANKS; rank++) {
        int best = NO_SLOT;

        FOR_EACH_SLOT(slot, having(cluster, DECIDING_ALONE[rank])) {
            /* F04, F05: there may be several super-roots or soft members, and the best one wins. */
            if (best == NO_SLOT || outranks(cluster, slot, best))
                best = slot;
        }
        if (best != NO_SLOT)
            return best;
    }
    return first_slot(in_sync & having(cluster, HAMMER2_PFSTYPE_MASTER));
}

/* Return whether a slot can be the focus instead of the best one. */
static bool is_as_good(const hammer2_cluster_t *cluster, slots_t in_sync, int slot, int best) {
    if (!contains(in_sync, slot) || role_of(cluster, slot) != role_of(cluster, best))
        return false;
    if (role_of(cluster, slot) == HAMMER2_PFSTYPE_SUPROOT) /* the tids of different devices are unrelated */
        return true;
    return tid_at(cluster, slot) == tid_at(cluster, best);
}

/* Say whether all masters, and all slaves, are in sync. A node that has left the cluster does not count. */
static uint32_t synced_flags(const hammer2_cluster_t *cluster, slots_t in_sync) {
    uint32_t flags = 0;

    if (!(having(cluster, HAMMER2_PFSTYPE_MASTER) & ~in_sync))
        flags |= HAMMER2_CLUSTER_MSYNCED;
    if (!(having(cluster, HAMMER2_PFSTYPE_SLAVE) & ~in_sync))
        flags |= HAMMER2_CLUSTER_SSYNCED;
    return flags;
}

/* Vote, and store the focus, the error and the flags. Among equal members, the preferred slot is the focus. */
void resolve(hammer2_cluster_t *cluster, int preferred) {
    slots_t in_sync = trusted(cluster);
    int focus = best_focus(cluster, in_sync); /* F01: the previous focus may have failed, so it plays no part */

    if (focus != NO_SLOT && is_as_good(cluster, in_sync, preferred, focus))
        focus = preferred; /* F18: the focus can follow that of the parent or the child */
    cluster->focus = member(cluster, focus);
    cluster->error = error_of(cluster, focus); /* F07: a cluster without a focus has an error */
    cluster->flags = (cluster->flags & ~HAMMER2_CLUSTER_ZFLAGS) | synced_flags(cluster, in_sync);
    if (!cluster->error)
        cluster->flags |= access_of(role_of(cluster, focus)); /* F06: only the focus gives access */
}

void hammer2_cluster_resolve(hammer2_cluster_t *cluster) {
    resolve(cluster, NO_SLOT);
}

/* Return the trusted members that the last vote allows to be read (CLUSTER_RDOK) or written (CLUSTER_WROK). */
slots_t usable(const hammer2_cluster_t *cluster, uint32_t access) {
    slots_t slots = 0;

    FOR_EACH_SLOT(slot, trusted(cluster)) {
        if (cluster->flags & access & access_of(role_of(cluster, slot)))
            slots |= only(slot);
    }
    return slots;
}

/* F47: a write through another cluster may have marked a member, so vote again. A refused cluster stays refused. */
void heed_marks(hammer2_cluster_t *cluster) {
    if (cluster->pmp && cluster->pmp->behind && !cluster->error)
        resolve(cluster, focus_of(cluster));
}

/* Record that the members have given no agreed answer. */
void refuse(hammer2_cluster_t *cluster) {
    cluster->error = HAMMER2_ERROR_INCOMPLETE;
    cluster->flags &= ~HAMMER2_CLUSTER_ZFLAGS;
    cluster->flags |= synced_flags(cluster, trusted(cluster)); /* F47: members may have failed or been marked since */
}
