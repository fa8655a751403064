/*
 * A part of hammer2_operations.h: stand-ins for the kernel and for the layers below the cluster.
 *
 * Each sends its call to the oracle, and applies the effects that come back. References and locks are counted here,
 * in the order of section 2.4 of FORMAT.md.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#ifndef H2O_BELOW_H
#define H2O_BELOW_H

#include "h2o_names.h"
#include "h2o_world.h"

/* The protocol's values, so that a wrong constant in the port cannot cancel out here. */
enum { H2O_RESOLVE_NOREF = 0x20, H2O_LOOKUP_NOLOCK = 0x01 };

/* ---- The arguments that the protocol leaves out */

static hammer2_trans_t h2o_transaction;
static const char *h2o_snapshot_name;

static inline void h2o_check_transaction(const char *function, const hammer2_trans_t *trans) {
    if (trans != &h2o_transaction)
        h2o_fail(function, "did not get the transaction of the operation");
}

/* A copy is as good as the name itself. The oracle compares the length. */
static inline void h2o_check_name(const char *function, const char *name, size_t length) {
    if (name == NULL || (length == strlen(h2o_snapshot_name) && strncmp(name, h2o_snapshot_name, length) != 0))
        h2o_fail(function, "did not get the name of the snapshot");
}

/* ---- A call */

static inline void h2o_begin_call(const char *function) {
    h2o_check_protected();
    h2o_print("{\"run\":%" PRIu64 ",\"call\":{\"f\":\"%s\"", h2o_run, function);
}

/* Tell the port of the nodes that have disconnected during a call. */
static inline void h2o_disconnect(const struct h2o_json *effects) {
#ifdef H2O_RECOVERY
    H2O_FOR_EACH(slot, h2o_find(effects, "disconnects")) {
        hammer2_recovery_disconnect(h2o_pfss.objects[0], h2o_index(slot, H2O_SLOTS));
    }
#else
    (void)effects;
#endif
}

/* Send the call, and apply its effects on chains. Return all effects, for the caller to take its results. */
static inline const struct h2o_json *h2o_end_call(void) {
    h2o_print("}");
    h2o_print_marks(H2O_MARKED_PFSS);
    h2o_print("}");
    h2o_send();
    const struct h2o_json *effects = h2o_get(h2o_receive(), "fx");

    h2o_add_chains(h2o_find(effects, "new"));
    H2O_FOR_EACH(change, h2o_find(effects, "set")) {
        h2o_set_field(h2o_object(&h2o_chains, h2o_at(change, 0)), h2o_text(h2o_at(change, 1)), h2o_at(change, 2));
    }
    H2O_FOR_EACH(change, h2o_find(effects, "data")) {
        h2o_set_data(h2o_object(&h2o_chains, h2o_at(change, 0)), h2o_at(change, 1));
    }
    h2o_disconnect(effects);
    return effects;
}

/* ---- Assertions */

static jmp_buf h2o_on_assertion;
static char h2o_outcome[32];

void h2o_assertion_failed(int line) {
    snprintf(h2o_outcome, sizeof h2o_outcome, "kkassert:L%d", line);
    longjmp(h2o_on_assertion, 1);
}

void h2o_panic(const char *format, ...) {
    if (strstr(format, "illegal node type"))
        strcpy(h2o_outcome, "panic:illegal_node_type");
    else if (strstr(format, "unknown node type"))
        strcpy(h2o_outcome, "panic:unknown_node_type");
    else
        strcpy(h2o_outcome, "panic");
    longjmp(h2o_on_assertion, 1);
}

/* ---- The kernel */

void *h2o_kmalloc(size_t size, int flags) {
    int is_cluster = size == sizeof(hammer2_cluster_t);
    /* A port that asks for too little for a cluster must not overwrite the memory of the harness. */
    void *memory = h2o_allocate(size < sizeof(struct h2o_cluster) ? sizeof(struct h2o_cluster) : size);

    h2o_last_block->may_be_freed = 1;
    if (!(flags & M_ZERO))
        memset(memory, H2O_GARBAGE, size);
    if (is_cluster) {
        h2o_begin_call("kmalloc");
        h2o_print_pointer("cluster", &h2o_clusters, h2o_add(&h2o_clusters, memory));
        h2o_end_call();
    }
    return memory;
}

static inline void h2o_free_own_memory(const void *memory) {
    struct h2o_block *block = h2o_last_block;

    while (block && (const void *)block->content != memory)
        block = block->previous;
    if (block == NULL || !block->may_be_freed)
        h2o_fail("kfree", "got memory that is not from kmalloc, or is already free");
    block->may_be_freed = 0;
}

void h2o_kfree(void *memory) {
    if (memory == NULL)
        return;
    if (h2o_number_of(&h2o_clusters, memory) < 0) {
        h2o_free_own_memory(memory);
        return;
    }
    h2o_begin_call("kfree");
    h2o_print_pointer("cluster", &h2o_clusters, memory);
    h2o_end_call();
    ((struct h2o_cluster *)memory)->is_freed = 1;
}

int h2o_tsleep(const void *ident, int ticks) {
    h2o_begin_call("tsleep");
    h2o_print_pointer("ident", &h2o_chains, ident);
    h2o_print_signed("ticks", ticks);
    h2o_end_call();
    return 0;
}

/* Return whether a format has some words, and no conversions other than so many pointers. */
static inline int h2o_is_message(const char *format, const char *words, int pointers) {
    for (const char *percent = strchr(format, '%'); percent; percent = strchr(percent + 1, '%')) {
        if (percent[1] != 'p')
            return 0;
        pointers--;
    }
    return pointers == 0 && strstr(format, words) != NULL;
}

static inline void h2o_begin_message(const char *name) {
    h2o_begin_call("kprintf");
    h2o_print(",\"msg\":\"%s\"", name);
}

/* Other conversions may precede the name, so look for it in the finished text. */
static inline void h2o_check_printed_name(const char *format, va_list arguments) {
    char printed[4096];
    char expected[sizeof printed];
    const char *rest = strstr(format, "snapshot %s") + strlen("snapshot %s");

    vsnprintf(printed, sizeof printed, format, arguments);
    snprintf(expected, sizeof expected, "snapshot %s%.*s", h2o_snapshot_name, (int)strcspn(rest, "%"), rest);
    if (strstr(printed, expected) == NULL)
        h2o_fail("kprintf", "did not get the name of the snapshot");
}

/* The five messages that the oracle expects are recognized by their words. Any other goes to standard error. */
void h2o_kprintf(const char *format, ...) {
    va_list arguments;

    va_start(arguments, format);
    if (h2o_is_message(format, "already locked", 1)) {
        h2o_begin_message("already_locked");
        h2o_print_pointer("cluster", &h2o_clusters, va_arg(arguments, void *));
    } else if (h2o_is_message(format, "not locked", 1)) {
        h2o_begin_message("not_locked");
        h2o_print_pointer("cluster", &h2o_clusters, va_arg(arguments, void *));
    } else if (h2o_is_message(format, "cparent is NULL", 0)) {
        h2o_begin_message("cparent_null");
    } else if (h2o_is_message(format, "parent mismatch", 3)) {
        h2o_begin_message("parent_mismatch");
        h2o_print_pointer("chain", &h2o_chains, va_arg(arguments, void *));
        h2o_print_pointer("parent", &h2o_chains, va_arg(arguments, void *));
        h2o_print_pointer("against", &h2o_chains, va_arg(arguments, void *));
    } else if (strstr(format, "snapshot %s")) {
        h2o_check_printed_name(format, arguments);
        h2o_begin_message("snapshot");
    } else {
        vfprintf(stderr, format, arguments);
        va_end(arguments);
        return;
    }
    va_end(arguments);
    h2o_end_call();
}

/* ---- References and locks */

static inline void h2o_count(hammer2_chain_t *chain, int references, int locks) {
    if (chain) {
        chain->refs += references;
        ((struct h2o_chain *)chain)->locks += locks;
    }
}

static inline void h2o_begin_call_on(const char *function, const hammer2_chain_t *chain) {
    h2o_begin_call(function);
    h2o_print_pointer("chain", &h2o_chains, chain);
}

void hammer2_chain_ref(hammer2_chain_t *chain) {
    h2o_begin_call_on("chain_ref", chain);
    h2o_count(chain, +1, 0);
    h2o_end_call();
}

void hammer2_chain_drop(hammer2_chain_t *chain) {
    h2o_begin_call_on("chain_drop", chain);
    h2o_count(chain, -1, 0);
    h2o_end_call();
}

void hammer2_chain_lock(hammer2_chain_t *chain, int how) {
    h2o_begin_call_on("chain_lock", chain);
    h2o_print_signed("how", how);
    h2o_count(chain, how & H2O_RESOLVE_NOREF ? 0 : +1, +1);
    h2o_end_call();
}

void hammer2_chain_unlock(hammer2_chain_t *chain) {
    h2o_begin_call_on("chain_unlock", chain);
    h2o_count(chain, -1, -1);
    h2o_end_call();
}

/* ---- Searches */

/* Store a chain that a call hands back, if it does. */
static inline void h2o_take_chain(const struct h2o_json *effects, const char *key, hammer2_chain_t **place) {
    if (h2o_find(effects, key))
        *place = h2o_object(&h2o_chains, h2o_get(effects, key));
}

/* Finish a call of lookup, or of next, which releases the previous chain. */
static inline hammer2_chain_t *h2o_search(hammer2_chain_t **parent, hammer2_chain_t *previous, hammer2_key_t *key_next,
                                          hammer2_key_t key_beg, hammer2_key_t key_end, int *cache_index, int flags) {
    int locks = flags & H2O_LOOKUP_NOLOCK ? 0 : 1;
    hammer2_chain_t *found = NULL;

    h2o_print_pointer("parent", &h2o_chains, *parent);
    h2o_print_unsigned("key_next", *key_next);
    h2o_print_unsigned("key_beg", key_beg);
    h2o_print_unsigned("key_end", key_end);
    h2o_print_signed("cache", *cache_index);
    h2o_print_signed("flags", flags);
    const struct h2o_json *effects = h2o_end_call();

    h2o_take_chain(effects, "ret", &found);
    h2o_take_chain(effects, "parent", parent);
    if (h2o_find(effects, "key_next"))
        *key_next = h2o_unsigned(h2o_get(effects, "key_next"));
    if (h2o_find(effects, "cache"))
        *cache_index = h2o_int(h2o_get(effects, "cache"));
    h2o_count(previous, -1, -locks);
    h2o_count(found, +1, +locks);
    return found;
}

hammer2_chain_t *hammer2_chain_lookup(hammer2_chain_t **parent, hammer2_key_t *key_next, hammer2_key_t key_beg,
                                      hammer2_key_t key_end, int *cache_index, int flags) {
    h2o_begin_call("chain_lookup");
    return h2o_search(parent, NULL, key_next, key_beg, key_end, cache_index, flags);
}

hammer2_chain_t *hammer2_chain_next(hammer2_chain_t **parent, hammer2_chain_t *chain, hammer2_key_t *key_next,
                                    hammer2_key_t key_beg, hammer2_key_t key_end, int *cache_index, int flags) {
    h2o_begin_call_on("chain_next", chain);
    return h2o_search(parent, chain, key_next, key_beg, key_end, cache_index, flags);
}

/* ---- Changes */

int hammer2_chain_has_room(hammer2_chain_t *chain, int is_delete) {
    h2o_begin_call_on("has_room", chain);
    h2o_print_bool("is_delete", is_delete);
    return h2o_int(h2o_get(h2o_end_call(), "ret"));
}

int hammer2_chain_create(hammer2_trans_t *trans, hammer2_chain_t **parent, hammer2_chain_t **chain, hammer2_pfs_t *pmp,
                         hammer2_key_t key, int keybits, int type, size_t bytes, int flags) {
    h2o_check_transaction(__func__, trans);
    h2o_begin_call_on("chain_create", *chain);
    h2o_print_pointer("parent", &h2o_chains, *parent);
    h2o_print_pointer("pmp", &h2o_pfss, pmp);
    h2o_print_unsigned("key", key);
    h2o_print_signed("keybits", keybits);
    h2o_print_signed("type", type);
    h2o_print_unsigned("bytes", bytes);
    h2o_print_signed("flags", flags);
    const struct h2o_json *effects = h2o_end_call();

    h2o_take_chain(effects, "parent", parent);
    h2o_take_chain(effects, "chain", chain);
    if (h2o_find(effects, "chain"))
        h2o_count(*chain, +1, +1);
    return h2o_int(h2o_get(effects, "ret"));
}

void hammer2_chain_rename(hammer2_trans_t *trans, hammer2_blockref_t *bref, hammer2_chain_t **parent,
                          hammer2_chain_t *chain, int flags) {
    h2o_check_transaction(__func__, trans);
    h2o_begin_call_on("chain_rename", chain);
    h2o_print_pointer("parent", &h2o_chains, *parent);
    h2o_print_signed("flags", flags);
    h2o_print_key("bref");
    h2o_print_blockref(bref);
    h2o_take_chain(h2o_end_call(), "parent", parent);
}

void hammer2_chain_delete(hammer2_trans_t *trans, hammer2_chain_t *parent, hammer2_chain_t *chain, int flags) {
    h2o_check_transaction(__func__, trans);
    h2o_begin_call_on("chain_delete", chain);
    h2o_print_pointer("parent", &h2o_chains, parent);
    h2o_print_signed("flags", flags);
    h2o_end_call();
}

void hammer2_chain_modify(hammer2_trans_t *trans, hammer2_chain_t *chain, int flags) {
    h2o_check_transaction(__func__, trans);
    h2o_begin_call_on("chain_modify", chain);
    h2o_print_signed("flags", flags);
    h2o_end_call();
}

void hammer2_chain_resize(hammer2_trans_t *trans, hammer2_inode_t *ip, hammer2_chain_t *parent, hammer2_chain_t *chain,
                          int nradix, int flags) {
    h2o_check_transaction(__func__, trans);
    h2o_begin_call_on("chain_resize", chain);
    h2o_print_pointer("ip", &h2o_inodes, ip);
    h2o_print_pointer("parent", &h2o_chains, parent);
    h2o_print_signed("nradix", nradix);
    h2o_print_signed("flags", flags);
    h2o_end_call();
}

void hammer2_chain_setflush(hammer2_trans_t *trans, hammer2_chain_t *chain) {
    h2o_check_transaction(__func__, trans);
    h2o_begin_call_on("chain_setflush", chain);
    h2o_end_call();
}

void hammer2_flush(hammer2_trans_t *trans, hammer2_chain_t *chain) {
    h2o_check_transaction(__func__, trans);
    if (chain) {
        h2o_begin_call_on("flushing", chain);
        h2o_print_key("bref");
        h2o_print_blockref(&chain->bref);
        h2o_print_key("data");
        h2o_print_data((const struct h2o_chain *)chain);
        h2o_end_call();
    }
    h2o_begin_call_on("flush", chain);
    h2o_end_call();
}

/* ---- Inodes */

void hammer2_inode_repoint(hammer2_inode_t *ip, hammer2_inode_t *pip, hammer2_cluster_t *cluster) {
    h2o_begin_call("inode_repoint");
    h2o_print_pointer("ip", &h2o_inodes, ip);
    h2o_print_pointer("pip", &h2o_inodes, pip);
    h2o_print_pointer("cluster", &h2o_clusters, cluster);
    h2o_end_call();
}

void vsetisdirty(struct vnode *vnode) {
    h2o_begin_call("vsetisdirty");
    h2o_print_key("ip");
    h2o_print_number_of("the argument of vsetisdirty", &h2o_vnodes, vnode);
    h2o_end_call();
}

/* ---- For snapshot alone, so that other ports need not declare these types */

#if H2O_HAS(H2O_SNAPSHOT) || defined(H2O_ALL_STAND_INS)
enum { H2O_UUID_BYTES = 16 };

static inline void h2o_print_super_root(const hammer2_inode_t *inode) {
    for (int number = 0; number < h2o_devices.count; number++) {
        const hammer2_dev_t *device = h2o_devices.objects[number];

        if (device->spmp->iroot == inode) {
            h2o_print("\"iroot:%d\"", number);
            return;
        }
    }
    h2o_print("null");
}

hammer2_inode_t *hammer2_inode_create(hammer2_trans_t *trans, hammer2_inode_t *directory, struct vattr *attributes,
                                      struct ucred *credentials, const char *name, size_t name_len,
                                      hammer2_cluster_t **cluster, int flags, int *error) {
    h2o_check_transaction(__func__, trans);
#ifdef H2O_CREDENTIALS
    if (credentials != H2O_CREDENTIALS)
        h2o_fail(__func__, "did not get the credentials of proc0");
#else
    (void)credentials;
#endif
    h2o_check_name(__func__, name, name_len);
    h2o_begin_call("inode_create");
    h2o_print_key("dip");
    h2o_print_super_root(directory);
    h2o_print_signed("va_type", attributes->va_type);
    h2o_print_signed("va_mode", attributes->va_mode);
    h2o_print_unsigned("name_len", name_len);
    h2o_print_pointer("cluster", &h2o_clusters, *cluster);
    h2o_print_signed("flags", flags);
    const struct h2o_json *effects = h2o_end_call();

    if (!h2o_is_null(h2o_get(effects, "cluster")))
        *cluster = h2o_add(&h2o_clusters, h2o_read_cluster(h2o_get(effects, "cluster")));
    *error = h2o_int(h2o_get(effects, "error"));
    return h2o_object(&h2o_inodes, h2o_get(effects, "ip"));
}

/* Like the kernel's function, this unlocks the cluster, so a port of snapshot also needs unlock. */
void hammer2_inode_unlock_ex(hammer2_inode_t *ip, hammer2_cluster_t *cluster) {
    h2o_begin_call("inode_unlock_ex");
    h2o_print_pointer("ip", &h2o_inodes, ip);
    h2o_print_pointer("cluster", &h2o_clusters, cluster);
    h2o_end_call();
#if H2O_HAS(H2O_SNAPSHOT)
    hammer2_cluster_unlock(cluster);
#endif
}

hammer2_key_t hammer2_dirhash(const void *name, size_t name_len) {
    h2o_check_name(__func__, name, name_len);
    h2o_begin_call("dirhash");
    h2o_print_unsigned("name_len", name_len);
    h2o_end_call();
    return 0;
}

void kern_uuidgen(struct uuid *store, int count) {
    const struct h2o_chain *owner = h2o_owner_of_data(store);

    h2o_begin_call("uuidgen");
    h2o_print_pointer("chain", &h2o_chains, owner);
    h2o_print_unsigned("offset", owner ? (uintptr_t)store - (uintptr_t)owner->chain.data : 0);
    h2o_print_signed("count", count);
    int first_byte = h2o_int(h2o_get(h2o_end_call(), "byte"));

    for (int number = 0; number < count; number++)
        memset((char *)store + number * H2O_UUID_BYTES, first_byte + number, H2O_UUID_BYTES);
}
#endif

/* ---- For load_async alone */

#if H2O_HAS(H2O_LOAD_ASYNC) || defined(H2O_ALL_STAND_INS)
void hammer2_adjreadcounter(hammer2_blockref_t *bref, size_t bytes) {
    const hammer2_chain_t *owner = NULL;

    for (int number = 0; number < h2o_chains.count; number++) {
        const hammer2_chain_t *chain = h2o_chains.objects[number];

        if (&chain->bref == bref)
            owner = chain;
    }
    h2o_begin_call_on("adjreadcounter", owner);
    h2o_print_unsigned("bytes", bytes);
    h2o_end_call();
}

static struct {
    char token; /* the caller's ptr points here */
    int pending_reads;
    int ended_reads;
} h2o_load;

/* The oracle compares the iocb when the operation ends. Its receiver must already have seen the same values. */
static inline void h2o_take_iocb(const char *receiver, const hammer2_iocb_t *iocb) {
    const char *name = "an iocb that was handed over";
    const hammer2_cluster_t *cluster = iocb ? iocb->cluster : NULL;

    if (h2o_number_of(&h2o_clusters, cluster) < 0 || iocb != &cluster->iocb)
        h2o_fail(receiver, "did not get the iocb of the cluster, or iocb->cluster is not set");
    H2O_PROTECT(name, iocb->callback);
    H2O_PROTECT(name, iocb->chain);
    H2O_PROTECT(name, iocb->dio);
    H2O_PROTECT(name, iocb->ptr);
    H2O_PROTECT(name, iocb->lbase);
    H2O_PROTECT(name, iocb->flags);
    H2O_PROTECT(name, iocb->error);
}

void hammer2_io_getblk(hammer2_dev_t *hmp, int64_t data_off, int bytes, hammer2_iocb_t *iocb) {
    h2o_take_iocb(__func__, iocb);
    h2o_begin_call("io_getblk");
    h2o_print_pointer("hmp", &h2o_devices, hmp);
    h2o_print_unsigned("data_off", (uint64_t)data_off);
    h2o_print_unsigned("bytes", (uint32_t)bytes);
    h2o_print_pointer("cluster", &h2o_clusters, iocb->cluster);
    h2o_end_call();
    h2o_load.pending_reads++;
}

static inline void h2o_callback(hammer2_iocb_t *iocb) {
    h2o_take_iocb("the callback", iocb);
    if (h2o_load.ended_reads) {
        h2o_begin_call_on("delivered", iocb->chain);
        h2o_print_signed("error", iocb->error);
        h2o_print_bool("ptr_ok", iocb->ptr == &h2o_load.token);
    } else {
        h2o_begin_call_on("callback", iocb->chain);
        h2o_print_pointer("cluster", &h2o_clusters, iocb->cluster);
    }
    h2o_print_signed("lbase", iocb->lbase);
    h2o_end_call();
}

/* End each read as the I/O layer does. The port then owns the iocb again, so only the earlier protections remain. */
static inline void h2o_end_reads(hammer2_iocb_t *iocb, struct h2o_protected *before_the_load) {
    for (; h2o_load.pending_reads > 0; h2o_load.pending_reads--) {
        h2o_begin_call("io_done");
        int error = h2o_int(h2o_get(h2o_end_call(), "error"));

        h2o_last_protected = before_the_load;
        h2o_load.ended_reads++;
        if (error)
            iocb->error = error;
        else
            iocb->dio = h2o_allocate(1);
        iocb->callback(iocb);
    }
}
#endif

#endif
