/* Operations that lock, search and change, for hammer2_operations.h. The test adds a resolve. */
#include "sample_hammer2.h"

static hammer2_chain_t *member(hammer2_cluster_t *cluster, int slot) {
    return slot < cluster->nchains ? cluster->array[slot].chain : NULL;
}

void hammer2_cluster_lock(hammer2_cluster_t *cluster, int how) {
    int was_locked = cluster->flags & HAMMER2_CLUSTER_LOCKED;

    KKASSERT(!(cluster->flags & HAMMER2_CLUSTER_INODE) && (was_locked || !cluster->focus));
    if (was_locked)
        kprintf("%p is already locked\n", cluster);
    cluster->flags |= HAMMER2_CLUSTER_LOCKED;
    cluster->refs += !(how & HAMMER2_RESOLVE_NOREF);
    for (int slot = 0; slot < HAMMER2_MAXCLUSTER; slot++) {
        if (member(cluster, slot))
            hammer2_chain_lock(member(cluster, slot), how);
    }
    hammer2_cluster_resolve(cluster);
}

void hammer2_cluster_modify(hammer2_trans_t *trans, hammer2_cluster_t *cluster, int flags) {
    int has_lost_focus = 0;

    for (int slot = 0; slot < HAMMER2_MAXCLUSTER; slot++) {
        hammer2_chain_t *chain = member(cluster, slot);

        if (chain) {
            hammer2_chain_modify(trans, chain, flags);
            has_lost_focus |= chain == cluster->focus && chain->error != 0;
        }
    }
    if (has_lost_focus)
        hammer2_cluster_resolve(cluster);
}

void hammer2_cluster_rename(hammer2_trans_t *trans, hammer2_blockref_t *new_key, hammer2_cluster_t *cparent,
                            hammer2_cluster_t *cluster, int flags) {
    cparent->focus = cluster->focus = NULL;
    for (int slot = 0; slot < HAMMER2_MAXCLUSTER; slot++) {
        hammer2_chain_t *chain = member(cluster, slot);

        if (chain == NULL)
            continue;
        hammer2_blockref_t moved = chain->bref;

        if (new_key) {
            moved.key = new_key->key;
            moved.keybits = new_key->keybits;
        }
        hammer2_chain_rename(trans, new_key ? &moved : NULL, &cparent->array[slot].chain, chain, flags);
    }
}

/* The members agree in every case that the original defines. */
hammer2_cluster_t *hammer2_cluster_lookup(hammer2_cluster_t *cparent, hammer2_key_t *key_next, hammer2_key_t key_beg,
                                          hammer2_key_t key_end, int flags) {
    hammer2_cluster_t *found = kmalloc(sizeof *found, M_TEST, M_WAITOK | M_ZERO);
    const hammer2_key_t given = *key_next;
    int hits = 0;

    for (int slot = 0; slot < HAMMER2_MAXCLUSTER; slot++) {
        hammer2_cluster_item_t *above = &cparent->array[slot];
        hammer2_key_t own = given;

        if (!member(cparent, slot))
            continue;
        hammer2_chain_t *hit = hammer2_chain_lookup(&above->chain, &own, key_beg, key_end, &above->cache_index, flags);

        *key_next = own < *key_next ? own : *key_next;
        found->array[slot].chain = hit;
        if (hit && (++hits == 1 || above->chain == cparent->focus)) {
            found->focus = hit;
            found->ddflag = hit->bref.type == HAMMER2_BREF_TYPE_INODE;
        }
    }
    if (hits == 0) {
        kfree(found, M_TEST);
        return NULL;
    }
    found->pmp = cparent->pmp;
    found->nchains = cparent->nchains;
    found->refs = 1;
    found->flags = flags & HAMMER2_LOOKUP_NOLOCK ? 0 : HAMMER2_CLUSTER_LOCKED;
    hammer2_cluster_resolve(found);
    return found;
}

#ifndef H2O_OPERATIONS
#define H2O_OPERATIONS (H2O_LOCK | H2O_MODIFY | H2O_RENAME | H2O_LOOKUP)
#endif
#include "hammer2_operations.h"

int main(void) {
    return h2o_serve("locking", "1", "seed");
}
