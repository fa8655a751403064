/*
 * A part of hammer2_operations.h, with H2O_RECOVERY: the calls of the recovery, and stand-ins for the disks.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#ifndef H2O_RECOVERY_H
#define H2O_RECOVERY_H

#include "h2o_below.h"

#if !defined(H2O_BEHIND) || !defined(H2O_TID)
#error "the recovery needs H2O_BEHIND and H2O_TID; define them as sample_hammer2.h does"
#endif

/* ---- The disks */

static inline void h2o_begin_disk_call(const char *function, const hammer2_pfs_t *pfs, int slot) {
    if (pfs != h2o_pfss.objects[0])
        h2o_fail(function, "did not get the PFS of the recovery");
    h2o_begin_call(function);
    h2o_print_signed("slot", slot);
}

static inline uint64_t h2o_end_disk_call(hammer2_pfs_t *pfs) {
    h2o_print("},\"behind\":");
    h2o_print_slots(H2O_BEHIND(pfs));
    h2o_print("}");
    h2o_send();
    const struct h2o_json *effects = h2o_get(h2o_receive(), "fx");

    h2o_disconnect(effects);
    return h2o_unsigned(h2o_get(effects, "ret"));
}

static inline uint64_t h2o_ask_disk(const char *function, hammer2_pfs_t *pfs, int slot) {
    h2o_begin_disk_call(function, pfs, slot);
    return h2o_end_disk_call(pfs);
}

static inline int h2o_store_tid(const char *function, hammer2_pfs_t *pfs, int slot, hammer2_tid_t tid) {
    h2o_begin_disk_call(function, pfs, slot);
    h2o_print_unsigned("tid", tid);
    return (int)h2o_end_disk_call(pfs);
}

int hammer2_disk_sync(hammer2_pfs_t *pfs, int slot, hammer2_tid_t tid) {
    return h2o_store_tid("sync", pfs, slot, tid);
}

int hammer2_disk_copy(hammer2_pfs_t *pfs, int source, int slot) {
    h2o_begin_disk_call("copy", pfs, slot);
    h2o_print_signed("source", source);
    return (int)h2o_end_disk_call(pfs);
}

int hammer2_disk_remount(hammer2_pfs_t *pfs, int slot) {
    return (int)h2o_ask_disk("remount", pfs, slot);
}

void hammer2_disk_retire(hammer2_pfs_t *pfs, int slot) {
    h2o_ask_disk("retire", pfs, slot);
}

hammer2_tid_t hammer2_disk_root_tid(hammer2_pfs_t *pfs, int slot) {
    return h2o_ask_disk("root_tid", pfs, slot);
}

hammer2_tid_t hammer2_disk_volume_tid(hammer2_pfs_t *pfs, int slot) {
    return h2o_ask_disk("volume_tid", pfs, slot);
}

int hammer2_disk_promise(hammer2_pfs_t *pfs, int slot, hammer2_tid_t tid) {
    return h2o_store_tid("promise", pfs, slot, tid);
}

int hammer2_disk_restamp(hammer2_pfs_t *pfs, int slot, hammer2_tid_t tid) {
    return h2o_store_tid("restamp", pfs, slot, tid);
}

/* ---- One request */

static inline int h2o_recover(hammer2_pfs_t *pfs, const char *function, const struct h2o_json *arguments) {
    if (strcmp(function, "flush") == 0)
        return hammer2_recovery_flush(pfs, h2o_int(h2o_get(arguments, "is_soft")));
    if (strcmp(function, "resync") == 0)
        return hammer2_recovery_resync(pfs, h2o_int(h2o_get(arguments, "slot")));
    if (strcmp(function, "mount") == 0)
        return hammer2_recovery_mount(pfs, h2o_int(h2o_get(arguments, "is_soft")));
#ifdef H2O_WITH_HEAL
    if (strcmp(function, "heal") == 0)
        return hammer2_recovery_heal(pfs, h2o_int(h2o_get(arguments, "is_soft")));
#endif
    h2o_require(strcmp(function, "disconnect") == 0);
    hammer2_recovery_disconnect(pfs, h2o_int(h2o_get(arguments, "slot")));
    return 0;
}

static inline void h2o_answer_recovery(const struct h2o_json *request) {
    if (setjmp(h2o_on_assertion) != 0)
        h2o_fail("the recovery ended with", h2o_outcome);
    const struct h2o_json *record = h2o_get(request, "pfs");

    h2o_add_pfs(record, h2o_find(record, "unflushed"));
    hammer2_pfs_t *pfs = h2o_pfss.objects[0];
    int error = h2o_recover(pfs, h2o_text(h2o_get(request, "op")), h2o_get(request, "args"));

    h2o_check_protected();
    h2o_print("{\"run\":%" PRIu64 ",\"result\":{", h2o_run);
    h2o_print_signed("error", error);
    h2o_print_unsigned("tid", H2O_TID(pfs));
    h2o_print_slots_as("behind", H2O_BEHIND(pfs));
#ifdef H2O_WITH_HEAL
    h2o_print_slots_as("unflushed", H2O_UNFLUSHED(pfs));
    h2o_print_slots_as("dropped", H2O_DROPPED(pfs));
    h2o_print_bool("is_new", H2O_IS_NEW(pfs));
#endif
    h2o_print("}}");
}

#endif
