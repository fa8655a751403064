/*
 * References and locks: of a whole cluster, and of a member that leaves it or is replaced.
 *
 * Each reference to a cluster holds one on each member. A locked cluster also holds the lock of each member.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#include "port.h"

static bool is_locked(const hammer2_cluster_t *cluster) {
    return (cluster->flags & HAMMER2_CLUSTER_LOCKED) != 0;
}

static hammer2_cluster_t *allocate(hammer2_pfs_t *pfs, int nchains) {
    hammer2_cluster_t *cluster = kmalloc(sizeof *cluster, M_HAMMER2, M_WAITOK | M_ZERO);

    cluster->pmp = pfs;
    cluster->nchains = nchains;
    cluster->refs = 1;
    return cluster;
}

/* Return a cluster of the same PFS, with one reference and as many empty slots. */
hammer2_cluster_t *allocate_like(const hammer2_cluster_t *model) {
    return allocate(model->pmp, model->nchains);
}

static void release(hammer2_cluster_t *cluster) {
    if (atomic_fetchadd_int(&cluster->refs, -1) == 1)
        kfree(cluster, M_HAMMER2);
}

/* Return a cluster of one locked chain, which takes over the caller's reference and lock. */
hammer2_cluster_t *hammer2_cluster_from_chain(hammer2_chain_t *chain) {
    hammer2_cluster_t *cluster = allocate(chain->pmp, 1);

    cluster->array[0].chain = chain;
    cluster->focus = chain;
    cluster->ddflag = chain->bref.type == HAMMER2_BREF_TYPE_INODE; /* F32: it knows whether it holds inodes */
    cluster->flags = HAMMER2_CLUSTER_LOCKED | HAMMER2_CLUSTER_MSYNCED | HAMMER2_CLUSTER_SSYNCED;
    cluster->error = own_error(chain); /* F31: a failed chain gives its error, and no access */
    if (!cluster->error)
        cluster->flags |= HAMMER2_CLUSTER_RDHARD | HAMMER2_CLUSTER_WRHARD;
    return cluster;
}

/* Return an unlocked cluster of the same members. */
hammer2_cluster_t *hammer2_cluster_copy(hammer2_cluster_t *cluster) {
    hammer2_cluster_t *duplicate = allocate_like(cluster);

    duplicate->ddflag = cluster->ddflag; /* F32: a copy knows whether it holds inodes */
    FOR_EACH_SLOT(slot, slots_of(cluster)) {
        duplicate->array[slot].chain = member(cluster, slot);
        hammer2_chain_ref(member(cluster, slot));
    }
    return duplicate;
}

void hammer2_cluster_ref(hammer2_cluster_t *cluster) {
    atomic_add_int(&cluster->refs, 1);
    FOR_EACH_SLOT(slot, slots_of(cluster)) {
        hammer2_chain_ref(member(cluster, slot));
    }
}

/* Release a reference, and free the cluster with its last one. */
void hammer2_cluster_drop(hammer2_cluster_t *cluster) {
    KKASSERT(cluster->refs > is_locked(cluster));
    FOR_EACH_SLOT(slot, slots_of(cluster)) {
        hammer2_chain_drop(member(cluster, slot));
    }
    release(cluster);
}

/* Sleep on the focus for one tick. */
void hammer2_cluster_wait(hammer2_cluster_t *cluster) {
    tsleep(cluster->focus, 0, "h2wait", 1);
}

/* Lock all members and vote. Add a reference, unless how has RESOLVE_NOREF. Return an error or 0. */
int hammer2_cluster_lock(hammer2_cluster_t *cluster, int how) {
    KKASSERT(!is_locked(cluster));
    if (!(how & HAMMER2_RESOLVE_NOREF))
        atomic_add_int(&cluster->refs, 1);
    cluster->flags |= HAMMER2_CLUSTER_LOCKED;
    FOR_EACH_SLOT(slot, slots_of(cluster)) {
        hammer2_chain_lock(member(cluster, slot), how);
    }
    resolve(cluster, NO_SLOT); /* F10: a lookup without locks has left a focus, which is simply replaced */
    int error = cluster->error;

    if (error) { /* F09: a failed lock holds nothing, and tells the caller */
        if (how & HAMMER2_RESOLVE_NOREF)
            hammer2_cluster_ref(cluster); /* the caller keeps its reference */
        hammer2_cluster_unlock(cluster);
    }
    return error;
}

/* Release the lock and one reference. */
void hammer2_cluster_unlock(hammer2_cluster_t *cluster) {
    KKASSERT(is_locked(cluster));
    FOR_EACH_SLOT(slot, slots_of(cluster)) {
        hammer2_chain_unlock(member(cluster, slot));
    }
    cluster->focus = NULL;
    cluster->flags &= ~(HAMMER2_CLUSTER_LOCKED | HAMMER2_CLUSTER_ZFLAGS); /* F46: the access ends with the focus */
    release(cluster);
}

/* Release all that the cluster holds in these slots. No disk changes, and the caller must vote again. */
void remove_members(hammer2_cluster_t *cluster, slots_t slots) {
    FOR_EACH_SLOT(slot, slots) {
        hammer2_chain_t *chain = member(cluster, slot);
        int references = cluster->refs;

        if (!chain)
            continue;
        if (cluster->focus == chain)
            cluster->focus = NULL;
        if (is_locked(cluster)) {
            hammer2_chain_unlock(chain);
            references--;
        }
        for (; references > 0; references--)
            hammer2_chain_drop(chain);
        cluster->array[slot].chain = NULL; /* F19: a released chain does not stay in its slot */
    }
}

/*
 * F17, F37: when the chain layer replaces a slot's chain, it moves only one reference. Move the others, and the focus.
 * If the chain is still the same, these calls cancel each other, but the exact mode of conform expects them.
 */
void carry_references(hammer2_cluster_t *cluster, int slot, hammer2_chain_t *previous) {
    hammer2_chain_t *chain = member(cluster, slot);

    if (previous && cluster->focus == previous)
        cluster->focus = chain;
    for (int moved = 1; moved < cluster->refs; moved++) {
        if (chain)
            hammer2_chain_ref(chain);
        if (previous)
            hammer2_chain_drop(previous);
    }
}
