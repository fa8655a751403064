/*
 * Attach and detach elements. These writes change the parent too, so a node must be writable in both clusters.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#include "port.h"

/*
 * F52: give the directory a new tid on all unmarked nodes, and not only on those that need an indirect block.
 *
 * slots are the nodes that could take the insertion. A node that fails here is no longer writable.
 * Return false if too few of them have space. Then nothing has changed.
 */
static bool begin_insertion(hammer2_trans_t *trans, hammer2_cluster_t *cparent, slots_t slots) {
    return !slots || modify(trans, cparent, 0, slots) != HAMMER2_ERROR_NO_ROOM;
}

/* Return whether an insertion has given the parent an error. F53: or the element, whose block is then unfilled. */
static bool is_damaged(const hammer2_cluster_t *cparent, const hammer2_cluster_t *cluster, int slot) {
    return member(cparent, slot)->error || (member(cluster, slot) && member(cluster, slot)->error);
}

/* Under a super-root, flag what an insertion could not write. */
static void note_damage_of_both(const hammer2_cluster_t *cparent, const hammer2_cluster_t *cluster, int slot) {
    note_damage(cparent, slot, member(cparent, slot));
    if (member(cluster, slot))
        note_damage(cparent, slot, member(cluster, slot)); /* F53 */
}

/* Return the nodes that an insertion has touched. A node that was only full is unchanged. */
static slots_t changed_by_insertion(const hammer2_cluster_t *cparent, const hammer2_cluster_t *cluster, slots_t slots,
                                    slots_t failed) {
    slots_t touched = slots & ~failed;

    FOR_EACH_SLOT(slot, slots) {
        if (is_damaged(cparent, cluster, slot))
            touched |= only(slot);
    }
    return touched;
}

/* End a create or a rename. A failed node's directory lacks the element, so that node leaves the parent too. */
static int end_insertion(hammer2_cluster_t *cparent, hammer2_cluster_t *cluster, slots_t failed, uint32_t granted) {
    remove_failed(cluster, failed);
    remove_failed(cparent, failed);
    resolve(cparent, focus_of(cparent)); /* F16: both clusters keep a focus */
    return end_write(cluster, granted);
}

/* F25: without a quorum, a creation is undone. Return the nodes that are as they were before. */
static slots_t undo_creation(hammer2_trans_t *trans, const hammer2_cluster_t *cparent, hammer2_cluster_t *cluster,
                             slots_t slots, int flags) {
    slots_t undone = 0;

    FOR_EACH_SLOT(slot, slots & slots_of(cluster)) {
        hammer2_chain_t *chain = member(cluster, slot), *above = chain->parent;

        if (!above)
            continue;
        hammer2_chain_delete(trans, above, chain, flags);
        note_damage(cparent, slot, above);
        if (!chain->parent && !above->error)
            undone |= only(slot);
    }
    return undone;
}

/* Store a new locked element in *element, or attach the one that is supplied there. Return an error or 0. */
int hammer2_cluster_create(hammer2_trans_t *trans, hammer2_cluster_t *cparent, hammer2_cluster_t **element,
                           hammer2_key_t key, int keybits, int type, size_t bytes, int flags) {
    hammer2_cluster_t *supplied = *element, *cluster = supplied;
    uint32_t granted = cparent->flags & HAMMER2_CLUSTER_WROK;
    slots_t slots = supplied ? writable_under(cparent, supplied) : usable(cparent, HAMMER2_CLUSTER_WROK), failed = 0;

    if (!begin_insertion(trans, cparent, slots))
        return HAMMER2_ERROR_NO_ROOM;
    if (supplied) {
        granted &= cluster->flags;
        slots = writable_under(cparent, cluster);
        failed = usable(cluster, HAMMER2_CLUSTER_WROK) & ~slots;
        if (cluster->nchains < cparent->nchains) /* F35: no member is forgotten */
            cluster->nchains = cparent->nchains;
    } else {
        cluster = allocate_like(cparent);
        cluster->flags |= HAMMER2_CLUSTER_LOCKED;
        cluster->ddflag = type == HAMMER2_BREF_TYPE_INODE;
        slots = usable(cparent, HAMMER2_CLUSTER_WROK);
    }

    hammer2_pfs_t *pmp = cparent->pmp; /* F34: an element belongs to the PFS of its parent, and not the transaction's */

    FOR_EACH_SLOT(slot, slots) {
        hammer2_chain_t *directory = member(cparent, slot);
        int error = hammer2_chain_create(trans, &cparent->array[slot].chain, &cluster->array[slot].chain, pmp, key,
                                         keybits, type, bytes, flags);

        if (error || is_damaged(cparent, cluster, slot))
            failed |= only(slot); /* F25: a full node causes no panic */
        note_damage_of_both(cparent, cluster, slot);
        carry_references(cparent, slot, directory);
    }
    cluster->focus = member(cluster, focus_of(cparent));
    slots_t took = slots & ~failed, touched = changed_by_insertion(cparent, cluster, slots, failed);

    note_write(pmp, 0, touched & ~took); /* mark the damaged nodes before their locks are released */
    int error = end_insertion(cparent, cluster, failed, granted);

    if (!error) { /* only now is it certain that the creation stands, and a quorum is still locked */
        note_write(pmp, took, touched);
        resolve(cparent, focus_of(cparent));
        error = end_write(cluster, granted);
    }
    if (!error) {
        *element = cluster;
        return 0;
    }

    touched &= ~undo_creation(trans, cparent, cluster, slots, supplied ? 0 : HAMMER2_DELETE_PERMANENT);
    note_write(pmp, 0, touched);
    resolve(cluster, focus_of(cluster));
    resolve(cparent, focus_of(cparent));
    if (!supplied)
        hammer2_cluster_unlock(cluster);
    return cparent->error ? cparent->error : error;
}

/* Return a chain's own blockref with another key. */
static hammer2_blockref_t with_key(const hammer2_chain_t *chain, const hammer2_blockref_t *new_key) {
    hammer2_blockref_t own = chain->bref;

    own.key = new_key->key;
    own.keybits = new_key->keybits;
    return own;
}

/*
 * Attach a deleted element again, at new_key if there is one. Return an error or 0.
 * After a refusal, the element may stay deleted. To give an element another name, use move.
 */
int hammer2_cluster_rename(hammer2_trans_t *trans, hammer2_blockref_t *new_key, hammer2_cluster_t *cparent,
                           hammer2_cluster_t *cluster, int flags) {
    uint32_t granted = cluster->flags & cparent->flags & HAMMER2_CLUSTER_WROK;

    if (!begin_insertion(trans, cparent, writable_under(cparent, cluster)))
        return HAMMER2_ERROR_NO_ROOM;
    slots_t slots = writable_under(cparent, cluster), failed = usable(cluster, HAMMER2_CLUSTER_WROK) & ~slots;

    FOR_EACH_SLOT(slot, slots) {
        hammer2_chain_t *directory = member(cparent, slot), *chain = member(cluster, slot);
        hammer2_blockref_t own = new_key ? with_key(chain, new_key) : chain->bref;

        hammer2_chain_rename(trans, new_key ? &own : NULL, &cparent->array[slot].chain, chain, flags);
        note_damage_of_both(cparent, cluster, slot);
        if (chain->parent != member(cparent, slot) || is_damaged(cparent, cluster, slot))
            failed |= only(slot); /* F27: the chain layer reports nothing, so look at the result */
        carry_references(cparent, slot, directory);
    }
    note_write(cluster->pmp, slots & ~failed, changed_by_insertion(cparent, cluster, slots, failed));
    return end_insertion(cparent, cluster, failed, granted);
}

/* Detach an element from its parent. F26: return an error unless enough nodes have done that. */
int hammer2_cluster_delete(hammer2_trans_t *trans, hammer2_cluster_t *cparent, hammer2_cluster_t *cluster, int flags) {
    if (!cparent) {
        kprintf("delete: cparent is NULL\n");
        return HAMMER2_ERROR_INCOMPLETE;
    }
    uint32_t granted = cluster->flags & cparent->flags & HAMMER2_CLUSTER_WROK;
    slots_t parents = writable_under(cparent, cluster), full = full_nodes(cparent, parents, true);
    slots_t touched = 0, failed = 0;

    if (lacks_room(cluster, parents, full))
        return HAMMER2_ERROR_NO_ROOM;
    FOR_EACH_SLOT(slot, usable(cluster, HAMMER2_CLUSTER_WROK)) {
        hammer2_chain_t *directory = member(cparent, slot), *chain = member(cluster, slot);

        if (chain->parent != directory) {
            kprintf("delete: parent mismatch: %p is below %p, and not below %p\n", (void *)chain, (void *)chain->parent,
                    (void *)directory);
            failed |= only(slot);
        } else if (!contains(parents & ~full, slot)) {
            failed |= only(slot);
        } else {
            hammer2_chain_delete(trans, directory, chain, flags);
            note_damage(cparent, slot, directory);
            if (!chain->parent || directory->error)
                touched |= only(slot);
            if (chain->parent || directory->error)
                failed |= only(slot);
        }
    }
    note_write(cluster->pmp, touched & ~failed, touched);
    remove_failed(cluster, failed);
    resolve(cparent, focus_of(cparent));
    return end_write(cluster, granted);
}

/* Return the nodes that are writable in all three clusters, if they are enough. */
static slots_t movable(const hammer2_cluster_t *source, const hammer2_cluster_t *target,
                       const hammer2_cluster_t *cluster) {
    slots_t slots = writable_under(source, cluster) & usable(target, HAMMER2_CLUSTER_WROK);

    return is_enough(cluster, slots) ? slots : 0;
}

/* Detach one node's chain, unless it is detached already. Return whether that has left no error. */
static bool detach(hammer2_trans_t *trans, hammer2_cluster_t *cparent, int slot, hammer2_chain_t *chain) {
    hammer2_chain_t *table = member(cparent, slot);

    if (chain->parent == table && !table->error) {
        hammer2_chain_delete(trans, table, chain, 0);
        note_damage(cparent, slot, table);
    }
    return !chain->parent && !chain->error && !table->error;
}

/* Attach one node's chain. Return whether that has left no error. */
static bool attach(hammer2_trans_t *trans, hammer2_cluster_t *cparent, int slot, hammer2_chain_t *chain, int flags,
                   const hammer2_blockref_t *new_key) {
    hammer2_chain_t *table = member(cparent, slot);
    hammer2_blockref_t own = with_key(chain, new_key);

    if (table->error)
        return false;
    hammer2_chain_rename(trans, &own, &cparent->array[slot].chain, chain, flags);
    note_damage(cparent, slot, member(cparent, slot));
    carry_references(cparent, slot, table);
    return chain->parent == member(cparent, slot) && !chain->error && !member(cparent, slot)->error;
}

/* Undo one node's part of a move. Return whether the node is as it was before. */
static bool put_back(hammer2_trans_t *trans, hammer2_cluster_t *source, hammer2_cluster_t *target, int slot,
                     hammer2_chain_t *chain, int flags, const hammer2_blockref_t *old) {
    hammer2_cluster_item_t *above = &source->array[slot];
    hammer2_chain_t *table = above->chain;
    hammer2_key_t key_next = 0;

    if (!detach(trans, target, slot, chain) || table->error)
        return false;
    /* The insertion may have added an indirect block for the old key, so go down to its table again. */
    hammer2_chain_t *found =
        hammer2_chain_lookup(&above->chain, &key_next, old->key, old->key, &above->cache_index, HAMMER2_LOOKUP_NOLOCK);

    carry_references(source, slot, table);
    if (found) { /* the node has disconnected, and shows its disk */
        hammer2_chain_drop(found);
        return false;
    }
    return attach(trans, source, slot, chain, flags, old);
}

/*
 * Give an element the free key new_key in target, as one write. Return an error or 0.
 *
 * The original has no such operation: its callers delete and then rename, and lose the element if the rename is
 * refused. After a refusal of this call, each unmarked node has the element at its old key.
 */
int hammer2_cluster_move(hammer2_trans_t *trans, hammer2_blockref_t *new_key, hammer2_cluster_t *source,
                         hammer2_cluster_t *target, hammer2_cluster_t *cluster, int flags) {
    uint32_t granted = cluster->flags & source->flags & target->flags & HAMMER2_CLUSTER_WROK;

    if (!begin_insertion(trans, target, movable(source, target, cluster)))
        return HAMMER2_ERROR_NO_ROOM;
    slots_t slots = movable(source, target, cluster), took = 0;
    hammer2_blockref_t old[HAMMER2_MAXCLUSTER];

    FOR_EACH_SLOT(slot, slots) {
        hammer2_chain_t *chain = member(cluster, slot);

        old[slot] = chain->bref;
        if (detach(trans, source, slot, chain) && attach(trans, target, slot, chain, flags, new_key))
            took |= only(slot);
    }

    slots_t lacking = slots & ~took;
    bool is_refused = !is_enough(cluster, took & trusted(cluster));

    if (lacking & having(cluster, HAMMER2_PFSTYPE_SUPROOT))
        is_refused = true; /* no resync would repair that node */
    if (is_refused) {
        took = 0; /* now the undo is the write that counts */
        FOR_EACH_SLOT(slot, slots) {
            if (put_back(trans, source, target, slot, member(cluster, slot), flags, &old[slot]))
                took |= only(slot);
        }
    }
    note_write(cluster->pmp, took, slots);
    resolve(source, focus_of(source));
    resolve(target, focus_of(target));
    int error = end_write(cluster, granted);

    return is_refused ? HAMMER2_ERROR_INCOMPLETE : error;
}
