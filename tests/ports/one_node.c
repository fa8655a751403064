/* A port in the one-node form: one slot, no master count or cluster flags, and a queue that grows. */
#include <assert.h>
#include <stdint.h>
#include <stdlib.h>

enum { HAMMER2_CHECK_NULL = 1, HAMMER2_XOPFIFO = 16, HAMMER2_XOPMASK_VOP = 0x100, E_NOENT = 0x40 };

typedef uint64_t hammer2_key_t, hammer2_tid_t;
typedef struct {
    struct { hammer2_key_t key; hammer2_tid_t modify_tid; uint8_t type, keybits; } bref;
    unsigned bytes, flags, refs;
    int error;
} hammer2_chain_t;
typedef struct { uint8_t pfs_types[1]; } hammer2_pfs_t;
typedef struct {
    hammer2_pfs_t *pmp;
    struct { hammer2_chain_t *chain; uint32_t flags; int error; } array[1];
    hammer2_chain_t *focus;
    int nchains, error;
} hammer2_cluster_t;
typedef struct {
    hammer2_cluster_t cluster;
    struct { hammer2_chain_t **array; int *errors, ri, wi; } collect[1];
    uint32_t run_mask;
    hammer2_key_t collect_key;
    int fifo_size;
} hammer2_xop_head_t;

static int hammer2_cluster_check(hammer2_cluster_t *cluster, hammer2_key_t key, int flags) {
    assert(cluster->nchains == 1);
    (void)key;
    cluster->focus = cluster->array[0].chain;
    cluster->error = cluster->array[0].error;
    if (!cluster->error && (flags & HAMMER2_CHECK_NULL))
        cluster->error = E_NOENT;
    return cluster->error;
}

static int hammer2_xop_feed(hammer2_xop_head_t *xop, hammer2_chain_t *chain, int slot, int error) {
    if (xop->collect[slot].wi == xop->fifo_size) {
        xop->fifo_size *= 2;
        xop->collect[slot].array = realloc(xop->collect[slot].array, (size_t)xop->fifo_size * sizeof chain);
        xop->collect[slot].errors = realloc(xop->collect[slot].errors, (size_t)xop->fifo_size * sizeof error);
    }
    if (chain)
        chain->refs++;
    xop->collect[slot].errors[xop->collect[slot].wi] = error || !chain ? error : chain->error;
    xop->collect[slot].array[xop->collect[slot].wi++] = chain;
    return 0;
}

static int hammer2_xop_collect(hammer2_xop_head_t *xop, int flags) {
    hammer2_chain_t **held = &xop->cluster.array[0].chain;

    (void)flags;
    while (!*held || (*held)->bref.key < xop->collect_key) {
        if (*held)
            (*held)->refs--;
        *held = NULL;
        if (xop->collect[0].ri == xop->collect[0].wi)
            break;
        xop->cluster.array[0].error = xop->collect[0].errors[xop->collect[0].ri];
        *held = xop->collect[0].array[xop->collect[0].ri++];
    }
    hammer2_key_t key = *held ? (*held)->bref.key : UINT64_MAX;
    xop->collect_key = key + (key != UINT64_MAX);
    return hammer2_cluster_check(&xop->cluster, key, *held ? 0 : HAMMER2_CHECK_NULL);
}

#define H2P_ONE_NODE
#define H2P_GROWING_QUEUES
#define H2P_REFS(chain) ((chain)->refs)
#include "hammer2_port.h"

int main(void) { return h2p_serve("one node", "1", "upstream"); }
