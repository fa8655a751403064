/*
 * Sets of slots, and the members of a cluster. sample_hammer2.h has the structures and the calls of the layers below.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#ifndef STRUCTURES_H
#define STRUCTURES_H

#include <stdbool.h>

/* hammer2_operations.h explains these. */
#define H2O_RETURNS_ERRORS
#define H2O_ENDS_READS
#define H2O_RECOVERY
#define H2O_WITH_MOVE
#define H2O_WITH_HEAL
#include "sample_hammer2.h"

/* ---- Sets of slots */

typedef unsigned slots_t; /* bit i stands for slot i */

#define NO_SLOT (-1)
#define ALL_SLOTS ((1u << HAMMER2_MAXCLUSTER) - 1)

/* Visit slots in ascending order. The set is evaluated once, so the body may change it. */
#define FOR_EACH_SLOT(slot, slots) \
    for (int slot##_set = (int)(slots), slot = 0; slot < HAMMER2_MAXCLUSTER; slot++) \
        if (contains((slots_t)slot##_set, slot))

static inline slots_t only(int slot) {
    return slot == NO_SLOT ? 0 : 1u << slot;
}

static inline bool contains(slots_t slots, int slot) {
    return (slots & only(slot)) != 0;
}

static inline int first_slot(slots_t slots) {
    FOR_EACH_SLOT(slot, slots) {
        return slot;
    }
    return NO_SLOT;
}

static inline int count_slots(slots_t slots) {
    int count = 0;

    FOR_EACH_SLOT(slot, slots) {
        count++;
    }
    return count;
}

/* ---- Chains */

/* Return the inode above an indirect block, and any other chain itself. */
static inline hammer2_chain_t *owner_of(hammer2_chain_t *chain) {
    while (chain->bref.type == HAMMER2_BREF_TYPE_INDIRECT && chain->parent)
        chain = chain->parent;
    return chain;
}

/* Return a chain's error. F47: a damaged element keeps one after a lock has cleared the chain's. */
static inline int own_error(hammer2_chain_t *chain) {
    if (!chain->error && owner_of(chain)->flags & HAMMER2_CHAIN_DAMAGED)
        return HAMMER2_ERROR_INCOMPLETE;
    return chain->error;
}

/* Return the last key that a chain covers. The key behind it may not fit into 64 bits. */
static inline hammer2_key_t last_key_of(const hammer2_chain_t *chain) {
    hammer2_key_t span = chain->bref.keybits >= 64 ? HAMMER2_KEY_MAX : (UINT64_C(1) << chain->bref.keybits) - 1;

    return span > HAMMER2_KEY_MAX - chain->bref.key ? HAMMER2_KEY_MAX : chain->bref.key + span;
}

/* ---- Nodes and members */

/* Return the slots of the nodes that have this role, even if they are unreachable. */
static inline slots_t nodes_with(const hammer2_pfs_t *pfs, int role) {
    slots_t nodes = 0;

    FOR_EACH_SLOT(slot, ALL_SLOTS) {
        if (pfs->pfs_types[slot] == role)
            nodes |= only(slot);
    }
    return nodes;
}

/* Return the chain in a slot, or NULL. */
static inline hammer2_chain_t *member(const hammer2_cluster_t *cluster, int slot) {
    return slot == NO_SLOT ? NULL : cluster->array[slot].chain;
}

/* Return the slots that have a member. */
static inline slots_t slots_of(const hammer2_cluster_t *cluster) {
    slots_t slots = 0;

    for (int slot = 0; slot < cluster->nchains; slot++) {
        if (member(cluster, slot))
            slots |= only(slot);
    }
    return slots;
}

/* Return the slot of the focus. The plain port stores that slot, and the original's structure a pointer. */
static inline int focus_of(const hammer2_cluster_t *cluster) {
    FOR_EACH_SLOT(slot, ALL_SLOTS) {
        if (cluster->focus && member(cluster, slot) == cluster->focus)
            return slot;
    }
    return NO_SLOT;
}

/* F08: without a PFS, every member is a super-root. */
static inline int role_of(const hammer2_cluster_t *cluster, int slot) {
    return cluster->pmp ? cluster->pmp->pfs_types[slot] : HAMMER2_PFSTYPE_SUPROOT;
}

/* Return the members that have this role. */
static inline slots_t having(const hammer2_cluster_t *cluster, int role) {
    slots_t slots = 0;

    FOR_EACH_SLOT(slot, slots_of(cluster)) {
        if (role_of(cluster, slot) == role)
            slots |= only(slot);
    }
    return slots;
}

static inline slots_t soft_masters(const hammer2_cluster_t *cluster) {
    return having(cluster, HAMMER2_PFSTYPE_SOFT_MASTER);
}

/* Return a member's version. F11: block tables differ between nodes, so they vote with their inode's tid. */
static inline hammer2_tid_t tid_at(const hammer2_cluster_t *cluster, int slot) {
    return owner_of(member(cluster, slot))->bref.mirror_tid;
}

/* Return a member's error. F47: the mark of its node counts as one. */
static inline int error_of(const hammer2_cluster_t *cluster, int slot) {
    hammer2_chain_t *chain = member(cluster, slot);
    int error = chain ? own_error(chain) : HAMMER2_ERROR_INCOMPLETE;

    if (!error && cluster->pmp && contains(cluster->pmp->behind, slot))
        return HAMMER2_ERROR_INCOMPLETE;
    return error;
}

/* Return the members that have no error, on nodes that have no mark. */
static inline slots_t error_free_members(const hammer2_cluster_t *cluster) {
    slots_t slots = 0;

    FOR_EACH_SLOT(slot, slots_of(cluster)) {
        if (!error_of(cluster, slot))
            slots |= only(slot);
    }
    return slots;
}

#endif
