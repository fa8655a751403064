/*
 * A part of hammer2_operations.h: call each operation with its arguments, and write its result.
 *
 * Only the operations in H2O_OPERATIONS are compiled, so a partial port need not declare the others.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#ifndef H2O_DISPATCH_H
#define H2O_DISPATCH_H

#include "h2o_below.h"

/* ---- Arguments */

static const struct h2o_json *h2o_arguments;

static inline void *h2o_argument(const struct h2o_table *table, const char *name) {
    return h2o_object(table, h2o_get(h2o_arguments, name));
}

static inline hammer2_cluster_t *h2o_cluster_argument(const char *name) {
    return h2o_argument(&h2o_clusters, name);
}

static inline int h2o_int_argument(const char *name) {
    return h2o_int(h2o_get(h2o_arguments, name));
}

static inline uint64_t h2o_u64_argument(const char *name) {
    return h2o_unsigned(h2o_get(h2o_arguments, name));
}

/* ---- Results. The reply begins only after the operation's last call. */

static inline void h2o_begin_reply(void) {
    h2o_print("{\"run\":%" PRIu64 ",\"result\":{\"outcome\":\"%s\"", h2o_run, h2o_outcome);
}

static inline void h2o_begin_result(void) {
    h2o_begin_reply();
    h2o_print_key("result");
}

static inline void h2o_return_number(int number) {
    h2o_begin_result();
    h2o_print("%d", number);
}

static inline void h2o_return_cluster(const hammer2_cluster_t *cluster) {
    h2o_begin_result();
    h2o_print_number_of("the result", &h2o_clusters, cluster);
}

/* A pointer to data is written as the number of its chain. */
static inline void h2o_return_data(const void *data) {
    const struct h2o_chain *owner = h2o_owner_of_data(data);

    if (data != (owner ? (const void *)owner->chain.data : NULL))
        h2o_fail("the result", "is not the data of a chain");
    h2o_begin_result();
    h2o_print_number_of("the result", &h2o_chains, owner);
}

static inline void h2o_return_found(const hammer2_cluster_t *cluster, hammer2_key_t key_next) {
    h2o_begin_result();
    h2o_print("{");
    h2o_print_pointer("cluster", &h2o_clusters, cluster);
    h2o_print_unsigned("key_next", key_next);
    h2o_print("}");
}

static inline void h2o_return_error(int error) {
    h2o_begin_call("returned");
    h2o_print_signed("error", error);
    h2o_end_call();
}

/* For the six operations that are void in the original, and return an error when repaired. */
#ifdef H2O_RETURNS_ERRORS
#define H2O_CALL_VOID(call) h2o_return_error(call)
#else
#define H2O_CALL_VOID(call) call
#endif

/* ---- The operations that take more than one statement */

#if H2O_HAS(H2O_BREF)
static inline void h2o_perform_bref(void) {
    hammer2_blockref_t bref;

    memset(&bref, H2O_GARBAGE, sizeof bref);
    hammer2_cluster_bref(h2o_cluster_argument("cluster"), &bref);
    h2o_begin_result();
    h2o_print_blockref(&bref);
}
#endif

#if H2O_HAS(H2O_LOOKUP)
static inline void h2o_perform_lookup(void) {
    hammer2_key_t key_next = h2o_u64_argument("key_next");
    hammer2_cluster_t *found =
        hammer2_cluster_lookup(h2o_cluster_argument("cparent"), &key_next, h2o_u64_argument("key_beg"),
                               h2o_u64_argument("key_end"), h2o_int_argument("flags"));

    h2o_return_found(found, key_next);
}
#endif

#if H2O_HAS(H2O_NEXT)
static inline void h2o_perform_next(void) {
    hammer2_key_t key_next = h2o_u64_argument("key_next");
    hammer2_cluster_t *found =
        hammer2_cluster_next(h2o_cluster_argument("cparent"), h2o_cluster_argument("cluster"), &key_next,
                             h2o_u64_argument("key_beg"), h2o_u64_argument("key_end"), h2o_int_argument("flags"));

    h2o_return_found(found, key_next);
}
#endif

#if H2O_HAS(H2O_CREATE)
static inline void h2o_perform_create(void) {
    hammer2_cluster_t *cluster = h2o_cluster_argument("cluster");
    int error = hammer2_cluster_create(&h2o_transaction, h2o_cluster_argument("cparent"), &cluster,
                                       h2o_u64_argument("key"), h2o_int_argument("keybits"), h2o_int_argument("type"),
                                       (size_t)h2o_u64_argument("bytes"), h2o_int_argument("flags"));

    h2o_begin_result();
    h2o_print("{");
    h2o_print_signed("error", error);
    h2o_print_pointer("cluster", &h2o_clusters, cluster);
    h2o_print("}");
}
#endif

#if H2O_HAS(H2O_RENAME) || defined(H2O_WITH_MOVE)
static inline hammer2_blockref_t *h2o_key_argument(void) {
    const struct h2o_json *new_key = h2o_get(h2o_arguments, "bref");

    if (h2o_is_null(new_key))
        return NULL;
    hammer2_blockref_t *bref = h2o_allocate(sizeof *bref);

    memset(bref, H2O_GARBAGE, sizeof *bref);
    bref->key = h2o_unsigned(h2o_get(new_key, "key"));
    bref->keybits = (uint8_t)h2o_int(h2o_get(new_key, "keybits"));
    H2O_PROTECT("the blockref with the new key", *bref);
    return bref;
}
#endif

#if H2O_HAS(H2O_SNAPSHOT)
static inline void h2o_perform_snapshot(void) {
    const char *name = h2o_text(h2o_get(h2o_arguments, "name"));
    hammer2_ioc_pfs_t *request = h2o_allocate(sizeof *request);

    if (strlen(name) >= sizeof request->name)
        h2o_fail("the name", "does not fit into hammer2_ioc_pfs_t");
    memcpy(request->name, name, strlen(name));
    H2O_PROTECT("the name of the snapshot", request->name);
    h2o_snapshot_name = name;
    h2o_return_number(hammer2_cluster_snapshot(&h2o_transaction, h2o_cluster_argument("cluster"), request));
}
#endif

#if H2O_HAS(H2O_LOAD_ASYNC)
static inline void h2o_perform_load_async(void) {
    hammer2_cluster_t *cluster = h2o_cluster_argument("cluster");

    h2o_load.pending_reads = h2o_load.ended_reads = 0;
    h2o_load.token = (char)H2O_GARBAGE;
    H2O_PROTECT("the memory behind ptr", h2o_load.token);
    if (cluster) { /* an earlier read has left its values */
        cluster->iocb.dio = h2o_allocate(1);
        cluster->iocb.lbase = H2O_GARBAGE;
        cluster->iocb.flags = H2O_GARBAGE;
        cluster->iocb.error = H2O_GARBAGE;
    }
#ifdef H2O_ENDS_READS
    struct h2o_protected *before_the_load = h2o_last_protected;
#endif
    hammer2_cluster_load_async(cluster, h2o_callback, &h2o_load.token);
    hammer2_iocb_t on_return = cluster->iocb;

#ifdef H2O_ENDS_READS
    h2o_end_reads(&cluster->iocb, before_the_load);
#endif
    h2o_begin_result();
    h2o_print("{");
    h2o_print_pointer("chain", &h2o_chains, on_return.chain);
    h2o_print_signed("lbase", on_return.lbase);
    h2o_print_unsigned("flags", on_return.flags);
    h2o_print_signed("error", on_return.error);
    h2o_print_bool("dio_null", on_return.dio == NULL);
    h2o_print_pointer("cluster", &h2o_clusters, on_return.cluster);
    h2o_print_bool("ptr_ok", on_return.ptr == &h2o_load.token);
    h2o_print_bool("callback_ok", on_return.callback == h2o_callback);
    h2o_print("}");
}
#endif

/* ---- All operations */

/* Only create may use the transaction's PFS. The others get one of its own, so that any use or change shows. */
static inline void h2o_begin_transaction(void) {
    memset(&h2o_transaction, 0, sizeof h2o_transaction);
#if H2O_HAS(H2O_CREATE) || defined(H2O_ALL_STAND_INS)
    if (h2o_find(h2o_arguments, "pmp")) {
        h2o_transaction.pmp = h2o_argument(&h2o_pfss, "pmp");
    } else {
        h2o_transaction.pmp = h2o_allocate(sizeof(hammer2_pfs_t));
        h2o_protect_pfs(h2o_transaction.pmp);
    }
    H2O_PROTECT("the pmp of the transaction", h2o_transaction.pmp);
#endif
}

static inline void h2o_perform(unsigned long long operation) {
    h2o_begin_transaction();
    switch (operation) {
#if H2O_HAS(H2O_NEED_RESIZE)
    case H2O_NEED_RESIZE:
        h2o_return_number(hammer2_cluster_need_resize(h2o_cluster_argument("cluster"), h2o_int_argument("bytes")));
        break;
#endif
#if H2O_HAS(H2O_TYPE)
    case H2O_TYPE:
        h2o_return_number(hammer2_cluster_type(h2o_cluster_argument("cluster")));
        break;
#endif
#if H2O_HAS(H2O_MODIFIED)
    case H2O_MODIFIED:
        h2o_return_number(hammer2_cluster_modified(h2o_cluster_argument("cluster")));
        break;
#endif
#if H2O_HAS(H2O_BREF)
    case H2O_BREF:
        h2o_perform_bref();
        break;
#endif
#if H2O_HAS(H2O_ISUNLINKED)
    case H2O_ISUNLINKED:
        h2o_return_number(hammer2_cluster_isunlinked(h2o_cluster_argument("cluster")));
        break;
#endif
#if H2O_HAS(H2O_SET_CHAINFLAGS)
    case H2O_SET_CHAINFLAGS:
        hammer2_cluster_set_chainflags(h2o_cluster_argument("cluster"), (uint32_t)h2o_int_argument("flags"));
        break;
#endif
#if H2O_HAS(H2O_CLR_CHAINFLAGS)
    case H2O_CLR_CHAINFLAGS:
        hammer2_cluster_clr_chainflags(h2o_cluster_argument("cluster"), (uint32_t)h2o_int_argument("flags"));
        break;
#endif
#if H2O_HAS(H2O_SETFLUSH)
    case H2O_SETFLUSH:
        hammer2_cluster_setflush(&h2o_transaction, h2o_cluster_argument("cluster"));
        break;
#endif
#if H2O_HAS(H2O_SETMETHOD_CHECK)
    case H2O_SETMETHOD_CHECK:
        hammer2_cluster_setmethod_check(&h2o_transaction, h2o_cluster_argument("cluster"),
                                        h2o_int_argument("check_algo"));
        break;
#endif
#if H2O_HAS(H2O_FROM_CHAIN)
    case H2O_FROM_CHAIN:
        h2o_return_cluster(hammer2_cluster_from_chain(h2o_argument(&h2o_chains, "chain")));
        break;
#endif
#if H2O_HAS(H2O_REF)
    case H2O_REF:
        hammer2_cluster_ref(h2o_cluster_argument("cluster"));
        break;
#endif
#if H2O_HAS(H2O_DROP)
    case H2O_DROP:
        hammer2_cluster_drop(h2o_cluster_argument("cluster"));
        break;
#endif
#if H2O_HAS(H2O_WAIT)
    case H2O_WAIT:
        hammer2_cluster_wait(h2o_cluster_argument("cluster"));
        break;
#endif
#if H2O_HAS(H2O_COPY)
    case H2O_COPY:
        h2o_return_cluster(hammer2_cluster_copy(h2o_cluster_argument("cluster")));
        break;
#endif
#if H2O_HAS(H2O_LOCK)
    case H2O_LOCK:
        H2O_CALL_VOID(hammer2_cluster_lock(h2o_cluster_argument("cluster"), h2o_int_argument("how")));
        break;
#endif
#if H2O_HAS(H2O_UNLOCK)
    case H2O_UNLOCK:
        hammer2_cluster_unlock(h2o_cluster_argument("cluster"));
        break;
#endif
#if H2O_HAS(H2O_RESOLVE)
    case H2O_RESOLVE:
        hammer2_cluster_resolve(h2o_cluster_argument("cluster"));
        break;
#endif
#if H2O_HAS(H2O_RESIZE)
    case H2O_RESIZE:
        H2O_CALL_VOID(hammer2_cluster_resize(&h2o_transaction, h2o_argument(&h2o_inodes, "ip"),
                                             h2o_cluster_argument("cparent"), h2o_cluster_argument("cluster"),
                                             h2o_int_argument("nradix"), h2o_int_argument("flags")));
        break;
#endif
#if H2O_HAS(H2O_MODIFY)
    case H2O_MODIFY:
        H2O_CALL_VOID(
            hammer2_cluster_modify(&h2o_transaction, h2o_cluster_argument("cluster"), h2o_int_argument("flags")));
        break;
#endif
#if H2O_HAS(H2O_MODIFY_IP)
    case H2O_MODIFY_IP:
        h2o_return_data(hammer2_cluster_modify_ip(&h2o_transaction, h2o_argument(&h2o_inodes, "ip"),
                                                  h2o_cluster_argument("cluster"), h2o_int_argument("flags")));
        break;
#endif
#if H2O_HAS(H2O_MODSYNC)
    case H2O_MODSYNC:
        H2O_CALL_VOID(hammer2_cluster_modsync(h2o_cluster_argument("cluster")));
        break;
#endif
#if H2O_HAS(H2O_LOOKUP_INIT)
    case H2O_LOOKUP_INIT:
        h2o_return_cluster(hammer2_cluster_lookup_init(h2o_cluster_argument("cparent"), h2o_int_argument("flags")));
        break;
#endif
#if H2O_HAS(H2O_LOOKUP_DONE)
    case H2O_LOOKUP_DONE:
        hammer2_cluster_lookup_done(h2o_cluster_argument("cparent"));
        break;
#endif
#if H2O_HAS(H2O_LOOKUP)
    case H2O_LOOKUP:
        h2o_perform_lookup();
        break;
#endif
#if H2O_HAS(H2O_NEXT)
    case H2O_NEXT:
        h2o_perform_next();
        break;
#endif
#if H2O_HAS(H2O_PARENT)
    case H2O_PARENT:
        h2o_return_cluster(hammer2_cluster_parent(h2o_cluster_argument("cluster")));
        break;
#endif
#if H2O_HAS(H2O_CREATE)
    case H2O_CREATE:
        h2o_perform_create();
        break;
#endif
#if H2O_HAS(H2O_RENAME)
    case H2O_RENAME:
        H2O_CALL_VOID(hammer2_cluster_rename(&h2o_transaction, h2o_key_argument(), h2o_cluster_argument("cparent"),
                                             h2o_cluster_argument("cluster"), h2o_int_argument("flags")));
        break;
#endif
#ifdef H2O_WITH_MOVE
    case H2O_MOVE_REQUEST:
        h2o_return_number(hammer2_cluster_move(&h2o_transaction, h2o_key_argument(), h2o_cluster_argument("source"),
                                               h2o_cluster_argument("target"), h2o_cluster_argument("cluster"),
                                               h2o_int_argument("flags")));
        break;
#endif
#if H2O_HAS(H2O_DELETE)
    case H2O_DELETE:
        H2O_CALL_VOID(hammer2_cluster_delete(&h2o_transaction, h2o_cluster_argument("cparent"),
                                             h2o_cluster_argument("cluster"), h2o_int_argument("flags")));
        break;
#endif
#if H2O_HAS(H2O_SNAPSHOT)
    case H2O_SNAPSHOT:
        h2o_perform_snapshot();
        break;
#endif
#if H2O_HAS(H2O_RDATA)
    case H2O_RDATA:
        h2o_return_data(hammer2_cluster_rdata(h2o_cluster_argument("cluster")));
        break;
#endif
#if H2O_HAS(H2O_WDATA)
    case H2O_WDATA:
        h2o_return_data(hammer2_cluster_wdata(h2o_cluster_argument("cluster")));
        break;
#endif
#if H2O_HAS(H2O_LOAD_ASYNC)
    case H2O_LOAD_ASYNC:
        h2o_perform_load_async();
        break;
#endif
    }
}

#endif
