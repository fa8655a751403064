/*
 * Go up the tree. With several threads, that is safe only if the caller guards the directory.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#include "port.h"

/* Translate the flag of a shared search to that of a shared lock. */
int shared_mode(int flags) {
    return flags & HAMMER2_LOOKUP_SHARED ? HAMMER2_RESOLVE_SHARED : 0;
}

/* Return whether an earlier search has left a slot at an indirect block that does not cover these keys. */
bool must_ascend(const hammer2_cluster_t *cparent, hammer2_key_t key_beg, hammer2_key_t key_end) {
    if (cparent->error)
        return false;
    FOR_EACH_SLOT(slot, slots_of(cparent)) {
        const hammer2_chain_t *chain = member(cparent, slot);
        bool covers = chain->bref.key <= key_beg && key_end <= last_key_of(chain);

        if (chain->bref.type == HAMMER2_BREF_TYPE_INDIRECT && !covers)
            return true;
    }
    return false;
}

/*
 * F43: the chain layer would ascend on one node while the others stay locked, so ascend on all nodes first.
 * element is the present element of a scan, or NULL. It is below the directory, so it must be unlocked meanwhile.
 */
void restart_at_the_directory(hammer2_cluster_t *cparent, hammer2_cluster_t *element, int flags) {
    slots_t children = element && !(flags & HAMMER2_LOOKUP_NOLOCK) ? slots_of(element) : 0;
    int how = HAMMER2_RESOLVE_NOREF | shared_mode(flags);

    FOR_EACH_SLOT(slot, children) {
        hammer2_chain_ref(member(element, slot));
        hammer2_chain_unlock(member(element, slot));
    }
    FOR_EACH_SLOT(slot, slots_of(cparent)) {
        hammer2_chain_t *block = member(cparent, slot);

        cparent->array[slot].chain = owner_of(block);
        hammer2_chain_ref(member(cparent, slot));
        hammer2_chain_unlock(block);
        carry_references(cparent, slot, block);
    }

    FOR_EACH_SLOT(slot, slots_of(cparent)) {
        hammer2_chain_lock(member(cparent, slot), HAMMER2_RESOLVE_ALWAYS | how);
    }
    FOR_EACH_SLOT(slot, children) {
        hammer2_chain_lock(member(element, slot), HAMMER2_RESOLVE_NEVER | how);
    }

    resolve(cparent, focus_of(cparent)); /* F48: an unreadable member stays, and its error excludes it */
}

/* Unlock a chain, and return its parent with a reference. A chain without a parent stays locked. */
static hammer2_chain_t *unlock_child(hammer2_chain_t *child) {
    hammer2_chain_t *above = child->parent;

    if (above) {
        hammer2_chain_ref(above);
        hammer2_chain_unlock(child);
    }
    return above;
}

/* Lock both after unlock_child, and return the parent. Try again if another client has moved the child. */
static hammer2_chain_t *lock_parent_and_child(hammer2_chain_t *above, hammer2_chain_t *child) {
    while (above) {
        hammer2_chain_lock(above, HAMMER2_RESOLVE_ALWAYS);
        hammer2_chain_lock(child, HAMMER2_RESOLVE_ALWAYS);
        hammer2_chain_drop(above);
        if (child->parent == above)
            break;
        hammer2_chain_unlock(above);
        above = unlock_child(child);
    }
    return above;
}

/* F38: remove the nodes that have the child in another directory. Return whether any directory has won. */
static bool vote_on_the_directory(hammer2_cluster_t *cparent, hammer2_cluster_t *cluster) {
    slots_t voters = error_free_members(cparent);
    answer_t answers[HAMMER2_MAXCLUSTER] = {{.is_present = false}};

    FOR_EACH_SLOT(slot, voters) {
        const hammer2_chain_t *directory = owner_of(member(cparent, slot));

        if (!(directory->bref.flags & HAMMER2_BREF_FLAG_PFSROOT)) /* the key of a root differs between nodes */
            answers[slot] = identity_of(directory);
    }
    if (!contains(voters, focus_of(cluster))) /* F51: another soft master can decide */
        resolve(cluster, first_slot(voters & trusted(cluster) & soft_masters(cluster)));
    slots_t agreeing = winners(cluster, voters, answers);

    if (!agreeing)
        return false;
    FOR_EACH_SLOT(slot, voters & ~agreeing) {
        remove_members(cparent, only(slot));
        remove_members(cluster, only(slot));
    }
    return true;
}

/*
 * Return the parent of a locked cluster. Both end up locked exclusively, and either may have an error.
 * With several threads, the caller must have an exclusive guard with the directory of every member.
 */
hammer2_cluster_t *hammer2_cluster_parent(hammer2_cluster_t *cluster) {
    heed_marks(cluster);
    hammer2_cluster_t *cparent = hammer2_cluster_copy(cluster); /* its references keep the unlocked children alive */
    hammer2_chain_t *parents[HAMMER2_MAXCLUSTER] = {NULL};

    cparent->flags |= HAMMER2_CLUSTER_LOCKED;
    cparent->ddflag = 0;
    FOR_EACH_SLOT(slot, slots_of(cluster)) { /* F39: unlock all children before locking any parent */
        parents[slot] = unlock_child(member(cluster, slot));
    }
    FOR_EACH_SLOT(slot, slots_of(cluster)) {
        cparent->array[slot].chain = lock_parent_and_child(parents[slot], member(cluster, slot));
        hammer2_chain_drop(member(cluster, slot));
    }

    bool is_agreed = vote_on_the_directory(cparent, cluster);

    FOR_EACH_SLOT(slot, slots_of(cparent)) {
        if (member(cparent, slot)->pmp != cluster->pmp)
            cparent->pmp = NULL; /* F40: above the root of a PFS are super-roots, whose tids are unrelated */
    }
    resolve(cparent, focus_of(cluster));
    if (!is_agreed && !cparent->error)
        refuse(cparent);
    resolve(cluster, focus_of(cluster)); /* F29: a child may have failed when it was locked again */
    return cparent;
}
