/*
 * An example port of seven operations, with the behaviour of 2015. Its last lines connect it to the oracle:
 *
 *     cc -o port operations_example.c && hammer2-cluster conform -- ./port
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#include "sample_hammer2.h"

/* Return the first occupied slot from `slot` on, or nchains. */
static int occupied_from(const hammer2_cluster_t *cluster, int slot) {
    while (slot < cluster->nchains && cluster->array[slot].chain == NULL)
        slot++;
    return slot;
}

#define FOR_EACH_MEMBER(slot, cluster) \
    for (int slot = occupied_from(cluster, 0); slot < (cluster)->nchains; slot = occupied_from(cluster, slot + 1))

static void hold_members(hammer2_cluster_t *cluster) {
    FOR_EACH_MEMBER(slot, cluster) {
        hammer2_chain_ref(cluster->array[slot].chain);
    }
}

int hammer2_cluster_need_resize(hammer2_cluster_t *cluster, int bytes) {
    int misfits = 0;

    FOR_EACH_MEMBER(slot, cluster) {
        misfits += cluster->array[slot].chain->bytes != (uint32_t)bytes;
    }
    return misfits > 0;
}

void hammer2_cluster_set_chainflags(hammer2_cluster_t *cluster, uint32_t flags) {
    FOR_EACH_MEMBER(slot, cluster) {
        cluster->array[slot].chain->flags |= flags;
    }
}

void hammer2_cluster_setflush(hammer2_trans_t *trans, hammer2_cluster_t *cluster) {
    FOR_EACH_MEMBER(slot, cluster) {
        hammer2_chain_setflush(trans, cluster->array[slot].chain);
    }
}

/* Each reference to a cluster holds one on every member. */
void hammer2_cluster_ref(hammer2_cluster_t *cluster) {
    cluster->refs++;
    hold_members(cluster);
}

void hammer2_cluster_drop(hammer2_cluster_t *cluster) {
    KKASSERT(cluster->refs >= 1);
    FOR_EACH_MEMBER(slot, cluster) {
        hammer2_chain_drop(cluster->array[slot].chain);
    }
    if (--cluster->refs == 0)
        kfree(cluster, M_EXAMPLE);
}

/* A copy has the same members. It is unlocked, and so has no focus. */
hammer2_cluster_t *hammer2_cluster_copy(hammer2_cluster_t *cluster) {
    hammer2_cluster_t *copy = kmalloc(sizeof *copy, M_EXAMPLE, M_WAITOK);

    *copy = (hammer2_cluster_t){.pmp = cluster->pmp, .nchains = cluster->nchains, .refs = 1};
    FOR_EACH_MEMBER(slot, cluster) {
        copy->array[slot].chain = cluster->array[slot].chain;
    }
    hold_members(copy);
    return copy;
}

void hammer2_cluster_delete(hammer2_trans_t *trans, hammer2_cluster_t *cparent, hammer2_cluster_t *cluster, int flags) {
    if (!cparent) {
        kprintf("delete: cparent is NULL\n");
        return;
    }
    FOR_EACH_MEMBER(slot, cluster) {
        hammer2_chain_t *member = cluster->array[slot].chain;
        hammer2_chain_t *given = slot < cparent->nchains ? cparent->array[slot].chain : NULL;

        if (given == member->parent)
            hammer2_chain_delete(trans, given, member, flags);
        else
            kprintf("delete: parent mismatch: %p is below %p, and not below %p\n", member, member->parent, given);
    }
}

#define H2O_OPERATIONS \
    (H2O_NEED_RESIZE | H2O_SET_CHAINFLAGS | H2O_SETFLUSH | H2O_REF | H2O_DROP | H2O_COPY | H2O_DELETE)
#include "hammer2_operations.h"

int main(void) {
    return h2o_serve("example", "1.0", "original");
}
