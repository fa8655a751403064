/*
 * Test a port's own hammer2_cluster_check, hammer2_xop_feed and hammer2_xop_collect, without an adapter. C99.
 *
 *     #include "hammer2.h"        your structures and prototypes, compiled in userland
 *     #include "hammer2_port.h"
 *
 *     int main(void) { return h2p_serve("my port", "1.0", "upstream"); }
 *
 * Link this with your functions, and run `hammer2-cluster conform -- ./port`. Define these before the include:
 *
 *     H2P_ONE_NODE         There is no pfs_nmasters, cluster flags, ddflag or focus_index. Test with --profile one-node.
 *     H2P_GROWING_QUEUES   A queue's array and errors are pointers to fifo_size elements, which feed may realloc().
 *                          conform then makes the queue of every node grow.
 *     H2P_CHK_MASK         The operation has upstream's chk_mask. It gets the bit of each started node, as run_mask does.
 *     H2P_CHECK_ONLY       There is no feed or collect.
 *     H2P_REFS(chain)      A chain's reference count. Without it, leaks go unseen, and a run is undecided.
 *
 * The members that are used:
 *
 *     hammer2_chain_t      bref.key, bref.keybits, bref.type, bref.modify_tid, bytes, error, flags
 *     hammer2_pfs_t        pfs_types, pfs_nmasters
 *     hammer2_cluster_t    pmp, nchains, array (chain, flags, error), focus, focus_index, error, flags, ddflag
 *     hammer2_xop_head_t   cluster, run_mask, collect_key, collect (ri, wi)
 *
 * All other members are zero. This file owns the chains, so the port's release function must not free them.
 * `hammer2-cluster harness c-port-example` writes a complete port.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#ifndef HAMMER2_PORT_H
#define HAMMER2_PORT_H

#include "hammer2_vote.h"

/* ---- A narrow or signed stand-in type stops the build. The compiler's message has the name of the typedef. */

#define H2P_REQUIRE(name, condition) typedef char name[(condition) ? 1 : -1]
#define H2P_IS_U64(type) (sizeof(type) == 8 && (type)-1 > 0)
#ifdef __GNUC__
#define H2P_HAS_U64(type, member) H2P_IS_U64(__typeof__(((type *)0)->member))
#else
#define H2P_HAS_U64(type, member) (sizeof(((type *)0)->member) == 8)
#endif

H2P_REQUIRE(hammer2_key_t_must_be_unsigned_and_64_bits_wide, H2P_IS_U64(hammer2_key_t));
H2P_REQUIRE(hammer2_tid_t_must_be_unsigned_and_64_bits_wide, H2P_IS_U64(hammer2_tid_t));
H2P_REQUIRE(bref_key_must_be_unsigned_and_64_bits_wide, H2P_HAS_U64(hammer2_chain_t, bref.key));
H2P_REQUIRE(bref_modify_tid_must_be_unsigned_and_64_bits_wide, H2P_HAS_U64(hammer2_chain_t, bref.modify_tid));

#ifdef H2P_ONE_NODE
#define H2P_FULL(statement) ((void)0)
#else
#define H2P_FULL(statement) ((void)(statement))
#endif

/* ---- Chains */

/* A chain with its origin, by which the focus is traced to a slot. */
struct h2p_chain {
    hammer2_chain_t chain;
    int slot;
};

static inline void *h2p_allocate(size_t count, size_t size) {
    void *memory = calloc(count ? count : 1, size);

    if (memory == NULL) {
        fputs("hammer2_port.h: out of memory\n", stderr);
        exit(2);
    }
    return memory;
}

static inline hammer2_chain_t *h2p_make_chain(struct h2p_chain *made, const struct h2v_chain *from, int slot) {
    if (!from->present)
        return NULL;
    made->slot = slot;
    made->chain.bref.key = from->key;
    made->chain.bref.keybits = (uint8_t)from->keybits;
    made->chain.bref.type = (uint8_t)from->type;
    made->chain.bref.modify_tid = from->modify_tid;
    made->chain.bytes = from->bytes;
    made->chain.error = from->error;
    made->chain.flags = from->flags;
    return &made->chain;
}

static inline int h2p_slot_of(const hammer2_chain_t *focus, const struct h2p_chain *chains, int count) {
    if (focus == NULL)
        return H2V_NONE;
    for (int i = 0; i < count; i++)
        if (focus == &chains[i].chain)
            return chains[i].slot;
    fputs("hammer2_port.h: the focus is none of the chains that the port was given\n", stderr);
    exit(1);
}

/* conform sends a one-node port only one slot. Without --profile one-node, say so before an array overflows. */
static inline void h2p_require_slots(const hammer2_cluster_t *cluster, int nchains) {
    if ((size_t)nchains > sizeof cluster->array / sizeof cluster->array[0]) {
        fprintf(stderr, "hammer2_port.h: the port's cluster has no room for %d slots\n", nchains);
        exit(1);
    }
}

/* ---- check */

static inline void h2p_check(const struct h2v_call *call, struct h2v_result *result) {
    static hammer2_pfs_t pfs;
    static hammer2_cluster_t cluster;
    static struct h2p_chain chains[H2V_MAXCLUSTER];

    memset(&pfs, 0, sizeof pfs);
    memset(&cluster, 0, sizeof cluster);
    memset(chains, 0, sizeof chains);
    h2p_require_slots(&cluster, call->nchains);
    cluster.pmp = call->pfs_nmasters == H2V_NONE ? NULL : &pfs;
    cluster.nchains = call->nchains;
    cluster.error = result->error;
    H2P_FULL(pfs.pfs_nmasters = (uint8_t)call->pfs_nmasters);
    H2P_FULL(cluster.flags = call->flags);
    H2P_FULL(cluster.ddflag = call->ddflag);
    H2P_FULL(cluster.focus_index = call->focus_index);
    for (int i = 0; i < call->nchains; i++) {
        pfs.pfs_types[i] = (uint8_t)call->slots[i].pfs_type;
        cluster.array[i].chain = h2p_make_chain(&chains[i], &call->slots[i].chain, i);
        cluster.array[i].flags = call->slots[i].flags;
        cluster.array[i].error = call->slots[i].error;
    }

    result->code = hammer2_cluster_check(&cluster, call->key, call->check_null ? HAMMER2_CHECK_NULL : 0);

    result->error = cluster.error;
    result->focus = h2p_slot_of(cluster.focus, chains, call->nchains);
    H2P_FULL(result->flags = cluster.flags);
    H2P_FULL(result->ddflag = cluster.ddflag);
    H2P_FULL(result->focus_index = cluster.focus_index);
    for (int i = 0; i < call->nchains; i++)
        result->slot_flags[i] = cluster.array[i].flags;
}

/* ---- feed and collect */

#ifdef H2P_CHECK_ONLY
#define H2P_COLLECT NULL
#else
#define H2P_COLLECT h2p_collect

H2P_REQUIRE(collect_key_must_be_unsigned_and_64_bits_wide, H2P_HAS_U64(hammer2_xop_head_t, collect_key));
#ifndef H2P_GROWING_QUEUES
H2P_REQUIRE(queues_that_are_pointers_need_H2P_GROWING_QUEUES,
            sizeof(((hammer2_xop_head_t *)0)->collect[0].array) > sizeof(void *));
#endif

struct h2p_operation {
    hammer2_pfs_t pfs;
    hammer2_xop_head_t xop;
    const struct h2v_run *run;
    struct h2p_chain *chains;  /* one for each event; they live until the run ends, as a stale focus needs */
    int next[H2V_MAXCLUSTER];  /* each node's first event that is not yet applied */
};

static inline void h2p_start(struct h2p_operation *op, const struct h2v_run *run) {
    hammer2_xop_head_t *xop = &op->xop;

    h2p_require_slots(&xop->cluster, run->nchains);
    op->run = run;
    op->chains = h2p_allocate((size_t)run->nevents, sizeof *op->chains);
    xop->cluster.pmp = &op->pfs;
    xop->cluster.nchains = run->nchains;
    xop->run_mask = HAMMER2_XOPMASK_VOP | ((1u << run->nchains) - 1);
#ifdef H2P_CHK_MASK
    xop->chk_mask = (1u << run->nchains) - 1;
#endif
    H2P_FULL(xop->cluster.flags = HAMMER2_CLUSTER_LOCKED);
    H2P_FULL(op->pfs.pfs_nmasters = (uint8_t)run->pfs_nmasters);
    for (int i = 0; i < run->nchains; i++) {
        op->pfs.pfs_types[i] = (uint8_t)run->pfs_types[i];
#ifdef H2P_GROWING_QUEUES
        xop->fifo_size = HAMMER2_XOPFIFO;
        xop->collect[i].array = h2p_allocate(HAMMER2_XOPFIFO, sizeof *xop->collect[i].array);
        xop->collect[i].errors = h2p_allocate(HAMMER2_XOPFIFO, sizeof *xop->collect[i].errors);
#endif
    }
}

/* Apply a node's events before `end`. At a full ring the node waits for the next collect, as its thread would. */
static inline void h2p_advance(struct h2p_operation *op, int slot, int end) {
    for (; op->next[slot] < end; op->next[slot]++) {
        const struct h2v_event *event = &op->run->events[op->next[slot]];

        if (event->kind == H2V_COLLECT || event->slot != slot)
            continue;
        if (event->kind == H2V_DONE) {
            op->xop.run_mask &= ~((uint64_t)1 << slot);
            continue;
        }
#ifndef H2P_GROWING_QUEUES
        if (op->xop.collect[slot].wi - op->xop.collect[slot].ri == HAMMER2_XOPFIFO)
            return;
#endif
        hammer2_chain_t *chain = h2p_make_chain(&op->chains[op->next[slot]], &event->chain, slot);
        int error = hammer2_xop_feed(&op->xop, chain, slot, event->error);

        if (error) {
            fprintf(stderr, "hammer2_port.h: hammer2_xop_feed refused event %d with error %#x\n", op->next[slot],
                    (unsigned)error);
            exit(1);
        }
    }
}

/* Translate a mode of the protocol to the port's own flags, where it has macros for them. */
static inline int h2p_mode(int mode) {
#if defined(HAMMER2_XOP_COLLECT_NOWAIT) && defined(HAMMER2_XOP_COLLECT_WAITALL)
    return (mode & 1 ? HAMMER2_XOP_COLLECT_NOWAIT : 0) | (mode & 2 ? HAMMER2_XOP_COLLECT_WAITALL : 0);
#else
    return mode;
#endif
}

static inline void h2p_answer(struct h2p_operation *op, int now, struct h2v_answer *answer) {
    const hammer2_cluster_t *cluster = &op->xop.cluster;

    answer->code = hammer2_xop_collect(&op->xop, h2p_mode(op->run->events[now].mode));
    answer->focus = h2p_slot_of(cluster->focus, op->chains, now);
    answer->key = cluster->focus ? cluster->focus->bref.key : 0;
    answer->error = cluster->error;
    answer->collect_key = op->xop.collect_key;
    H2P_FULL(answer->flags = cluster->flags);
    H2P_FULL(answer->ddflag = cluster->ddflag);
    for (int i = 0; i < op->run->nchains; i++)
        answer->slot_flags[i] = cluster->array[i].flags;
#ifdef H2P_REFS
    int counts[H2V_MAXEVENTS], fed = 0;

    for (int i = 0; i < now; i++) {
        const struct h2v_event *event = &op->run->events[i];
        hammer2_chain_t *chain = &op->chains[i].chain;

        if (event->kind == H2V_FEED && event->chain.present) /* a waiting node still holds its chain */
            counts[fed++] = i < op->next[event->slot] ? (int)(H2P_REFS(chain)) : 1;
    }
    h2v_report_references(counts, fed);
#endif
}

#ifdef HAMMER2_ERROR_ABORTED
/* The caller leaves wherever the scan has got to. From then on, a feed must be refused, and must keep nothing. */
static inline void h2p_leave(struct h2p_operation *op) {
    static const struct h2v_chain late = {.present = 1, .key = UINT64_MAX, .modify_tid = 1};
    static struct h2p_chain made;

    op->xop.run_mask &= ~(uint64_t)HAMMER2_XOPMASK_VOP;
    for (int i = 0; i < 2 * op->run->nchains; i++) { /* each node feeds a chain, and then an end mark */
        int slot = i / 2;
        long long written = (long long)op->xop.collect[slot].wi;

        memset(&made, 0, sizeof made);
        hammer2_chain_t *chain = i % 2 ? NULL : h2p_make_chain(&made, &late, slot);
        int error = hammer2_xop_feed(&op->xop, chain, slot, 0);
        int kept = (long long)op->xop.collect[slot].wi != written;
#ifdef H2P_REFS
        kept |= chain != NULL && (H2P_REFS(chain)) != 0;
#endif
        if (error != HAMMER2_ERROR_ABORTED || kept) {
            fprintf(stderr, "hammer2_port.h: after the caller has left, hammer2_xop_feed must return ABORTED and keep "
                    "nothing; it returned %#x%s\n", (unsigned)error, kept ? ", and kept an entry or a reference" : "");
            exit(1);
        }
    }
}
#else
static inline void h2p_leave(struct h2p_operation *op) {
    static int has_said;

    (void)op;
    if (!has_said)
        fputs("hammer2_port.h: a caller that leaves is not tested, because HAMMER2_ERROR_ABORTED is no macro\n", stderr);
    has_said = 1;
}
#endif

static inline void h2p_collect(const struct h2v_run *run, struct h2v_answer *answers) {
    struct h2p_operation *op = h2p_allocate(1, sizeof *op);

    h2p_start(op, run);
    for (int now = 0; now < run->nevents; now++) {
        for (int slot = 0; slot < run->nchains; slot++)
            h2p_advance(op, slot, now + 1);
        if (run->events[now].kind == H2V_COLLECT)
            h2p_answer(op, now, answers++);
    }
    h2p_leave(op);
#ifdef H2P_GROWING_QUEUES
    for (size_t i = 0; i < sizeof op->xop.collect / sizeof op->xop.collect[0]; i++) { /* feed may grow unused ones too */
        free(op->xop.collect[i].array);
        free(op->xop.collect[i].errors);
    }
#endif
    free(op->chains);
    free(op);
}
#endif

/* Answer requests until told to stop. semantics: "upstream", "repaired" or "+repair,...". */
static inline int h2p_serve(const char *name, const char *version, const char *semantics) {
#ifdef H2P_GROWING_QUEUES
    return h2v_serve_with(name, version, semantics, h2p_check, H2P_COLLECT, H2V_GROWING_QUEUES);
#else
    return h2v_serve(name, version, semantics, h2p_check, H2P_COLLECT);
#endif
}

#endif
