/*
 * Test a port's cluster operations of 2015, all or some, and its recovery, without an adapter. C99; needs only libc.
 *
 *     #include "sample_hammer2.h"     or your own structures and prototypes, compiled in userland
 *
 *     #define H2O_OPERATIONS (H2O_REF | H2O_DROP | H2O_COPY)     leave this out for all 33; 0 is none
 *     #include "hammer2_operations.h"
 *
 *     int main(void) { return h2o_serve("my port", "1.0", "original"); }
 *
 * Link this with your functions, and run `hammer2-cluster conform -- ./port`. Include this header in one file only,
 * because it defines the chain layer. operations_example.c is a port of some operations of the original, and
 * `hammer2-cluster harness c-plain` writes a complete repaired port.
 *
 *     sample_hammer2.h   the members, constants and prototypes that are used
 *     h2o_kernel.h       the kernel's services, for your own header to include
 *     h2o_names.h        the names for H2O_OPERATIONS
 *     h2o_dispatch.h     the call of each operation
 *     h2o_below.h        stand-ins for the layers below, which ask the oracle for their effects
 *     h2o_recovery.h     the calls of the recovery, and stand-ins for the disks
 *     h2o_world.h        the chains, clusters and inodes of a test case
 *     h2o_wire.h         the messages
 *
 * The repaired operations keep marks in the PFS. With your own structures, define H2O_BEHIND as the sample does.
 * The recovery needs H2O_TID too, and heal the three macros after it. A port without marks needs none of these.
 *
 * The harness builds all objects anew for each call, and members that the sample lacks are zero. To set those, define
 * H2O_PREPARE_PFS(pfs), H2O_PREPARE_CHAIN(chain) or H2O_PREPARE_CLUSTER(cluster). Each gets a finished object.
 *
 * A repaired port defines these macros before it includes any of these files.
 *
 *     H2O_RETURNS_ERRORS   lock, resize, modify, modsync, rename and delete return an int, which is checked
 *     H2O_ENDS_READS       after load_async, the harness ends each read with data or an error, and calls iocb->callback
 *     H2O_RECOVERY         the port has disconnect, flush, resync and mount, as the end of the sample declares them
 *     H2O_WITH_HEAL        its recovery also has heal, reports dropped writes, and gives a blank disk no vote
 *     H2O_WITH_MOVE        it has hammer2_cluster_move
 *
 * The port may print: its standard output goes to standard error.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#ifndef HAMMER2_OPERATIONS_H
#define HAMMER2_OPERATIONS_H

#include "h2o_dispatch.h"
#ifdef H2O_RECOVERY
#include "h2o_recovery.h"
#elif defined(H2O_WITH_HEAL)
#error "H2O_WITH_HEAL needs H2O_RECOVERY"
#endif

/* ---- One operation */

static inline void h2o_perform_until_assertion(const struct h2o_operation *operation) {
    strcpy(h2o_outcome, "ok");
    if (setjmp(h2o_on_assertion) == 0)
        h2o_perform(operation->bit);
}

static inline void h2o_answer_operation(const struct h2o_json *request) {
    const struct h2o_operation *operation = h2o_operation_named(h2o_text(h2o_get(request, "op")));

    if (operation == NULL) {
        h2o_print("{\"run\":%" PRIu64 ",\"skipped\":\"the operation is not in H2O_OPERATIONS\"}", h2o_run);
        return;
    }
    h2o_read_world(h2o_get(request, "world"));
    h2o_arguments = h2o_get(request, "args");
    h2o_perform_until_assertion(operation);
    h2o_check_protected();

    if (h2o_message.length == 0) /* there is no return value */
        h2o_begin_reply();
    h2o_print_key("state");
    h2o_print_world();
#ifdef H2O_WITH_HEAL
    if (h2o_find(h2o_get(request, "world"), "unflushed"))
        h2o_print_slots_as("unflushed", H2O_UNFLUSHED((hammer2_pfs_t *)h2o_pfss.objects[0]));
#endif
    h2o_print("}}");
}

/* ---- resolve also gets the calls of the part "resolve", which cover every small cluster */

#if H2O_HAS(H2O_RESOLVE)
static struct {
    hammer2_pfs_t pfs;
    hammer2_cluster_t cluster;
    hammer2_chain_t members[H2O_SLOTS];
    hammer2_chain_t foreign; /* a focus that is no member */
} h2o_decision;

static inline void h2o_read_decision(const struct h2o_json *question) {
    const struct h2o_json *masters = h2o_get(question, "m");
    const struct h2o_json *focus = h2o_get(question, "p");
    hammer2_cluster_t *cluster = &h2o_decision.cluster;

    memset(&h2o_decision, 0, sizeof h2o_decision);
    cluster->refs = 1;
    cluster->error = 99; /* as in the vectors: resolve must overwrite it */
    cluster->flags = (uint32_t)h2o_unsigned(h2o_get(question, "f"));
    if (!h2o_is_null(masters)) {
        h2o_decision.pfs.pfs_nmasters = (uint8_t)h2o_int(masters);
        cluster->pmp = &h2o_decision.pfs;
    }
    H2O_FOR_EACH(member, h2o_get(question, "s")) {
        int slot = cluster->nchains++;

        h2o_require(slot < H2O_SLOTS);
        if (h2o_is_null(member))
            continue;
        h2o_decision.pfs.pfs_types[slot] = (uint8_t)h2o_int(h2o_at(member, 0));
        h2o_decision.members[slot].bref.mirror_tid = h2o_unsigned(h2o_at(member, 1));
        h2o_decision.members[slot].error = h2o_int(h2o_at(member, 2));
        h2o_decision.members[slot].pmp = cluster->pmp;
        cluster->array[slot].chain = &h2o_decision.members[slot];
    }
    if (focus->kind == H2O_STRING)
        cluster->focus = &h2o_decision.foreign;
    else if (!h2o_is_null(focus))
        cluster->focus = &h2o_decision.members[h2o_index(focus, H2O_SLOTS)];

    if (cluster->pmp)
        H2O_PREPARE_PFS(cluster->pmp);
    for (int slot = 0; slot < cluster->nchains; slot++) {
        if (cluster->array[slot].chain)
            H2O_PREPARE_CHAIN(cluster->array[slot].chain);
    }
    H2O_PREPARE_CLUSTER(cluster);
}

static inline void h2o_print_focus(const hammer2_chain_t *focus) {
    for (int slot = 0; slot < H2O_SLOTS; slot++) {
        if (focus == &h2o_decision.members[slot]) {
            h2o_print("%d", slot);
            return;
        }
    }
    h2o_print("%s", focus == NULL ? "null" : "\"foreign\"");
}

static inline void h2o_answer_decision(const struct h2o_json *question) {
    h2o_read_decision(question);
    strcpy(h2o_outcome, "ok");
    if (setjmp(h2o_on_assertion) == 0)
        hammer2_cluster_resolve(&h2o_decision.cluster);

    h2o_print("{\"o\":\"%s\",\"F\":", h2o_outcome);
    h2o_print_focus(h2o_decision.cluster.focus);
    h2o_print(",\"e\":%d,\"g\":%" PRIu32 "}", (int)h2o_decision.cluster.error, (uint32_t)h2o_decision.cluster.flags);
}

static inline void h2o_answer_decisions(const struct h2o_json *questions) {
    h2o_print("{\"run\":%" PRIu64 ",\"result\":[", h2o_run);
    H2O_FOR_EACH(question, questions) {
        h2o_print_comma();
        h2o_answer_decision(question);
    }
    h2o_print("]}");
}
#else
static inline void h2o_answer_decisions(const struct h2o_json *questions) {
    (void)questions;
    h2o_print("{\"run\":%" PRIu64 ",\"skipped\":\"resolve is not in H2O_OPERATIONS\"}", h2o_run);
}
#endif

/* ---- The conversation */

static inline void h2o_offer(const char *name, int is_offered) {
    if (is_offered) {
        h2o_print_comma();
        h2o_print_string(name);
    }
}

static inline void h2o_introduce(const char *name, const char *version, const char *semantics) {
    h2o_print("{\"started\":{\"protocol\":1,\"language\":\"C\",\"parts\":[");
    h2o_offer("resolve", H2O_HAS(H2O_RESOLVE));
    h2o_offer("operations", H2O_HAS(H2O_ALL));
#ifdef H2O_RECOVERY
    h2o_offer("recovery", 1);
#endif
    h2o_print("],\"capabilities\":[");
#ifdef H2O_WITH_MOVE
    h2o_offer("move", 1);
#endif
#ifdef H2O_WITH_HEAL
    h2o_offer("heal", 1);
#endif
    h2o_print("],\"name\":");
    h2o_print_string(name);
    h2o_print(",\"version\":");
    h2o_print_string(version);
    h2o_print(",\"semantics\":");
    h2o_print_string(semantics);
    if (H2O_HAS(H2O_ALL)) {
        h2o_print(",\"operations\":[");
        for (const struct h2o_operation *operation = h2o_operations; operation->name; operation++)
            h2o_offer(operation->name, H2O_HAS(operation->bit));
        h2o_print("]");
    }
    h2o_print("}}");
}

static inline void h2o_answer(const struct h2o_json *request) {
    h2o_run = h2o_unsigned(h2o_get(request, "run"));
    h2o_forget_world();
    h2o_snapshot_name = "";
    if (setjmp(h2o_on_error) != 0)
        return;
    if (h2o_find(request, "operation"))
        h2o_answer_operation(h2o_get(request, "operation"));
    else if (h2o_find(request, "resolve"))
        h2o_answer_decisions(h2o_get(request, "resolve"));
#ifdef H2O_RECOVERY
    else if (h2o_find(request, "recovery"))
        h2o_answer_recovery(h2o_get(request, "recovery"));
#endif
    else
        h2o_print("{\"run\":%" PRIu64 ",\"skipped\":\"this port has only the operations of 2015\"}", h2o_run);
}

/* Answer requests until the stop. semantics names the port's repairs: "original" (none), "repaired" or "+name,..". */
static inline int h2o_serve(const char *name, const char *version, const char *semantics) {
    h2o_take_stdout();
    for (;;) {
        const struct h2o_json *request = h2o_receive();

        if (h2o_find(request, "stop"))
            break;
        if (h2o_find(request, "start"))
            h2o_introduce(name, version, semantics);
        else
            h2o_answer(request);
        h2o_send();
        h2o_release_all();
    }
    h2o_release_all();
    return 0;
}

#endif
