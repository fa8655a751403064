/*
 * A part of hammer2_operations.h: the names of the operations. H2O_LOCK selects hammer2_cluster_lock, and so on.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#ifndef H2O_NAMES_H
#define H2O_NAMES_H

#include <string.h>

#define H2O_NEED_RESIZE (1ULL << 0)
#define H2O_TYPE (1ULL << 1)
#define H2O_MODIFIED (1ULL << 2)
#define H2O_BREF (1ULL << 3)
#define H2O_ISUNLINKED (1ULL << 4)
#define H2O_SET_CHAINFLAGS (1ULL << 5)
#define H2O_CLR_CHAINFLAGS (1ULL << 6)
#define H2O_SETFLUSH (1ULL << 7)
#define H2O_SETMETHOD_CHECK (1ULL << 8)
#define H2O_FROM_CHAIN (1ULL << 9)
#define H2O_REF (1ULL << 10)
#define H2O_DROP (1ULL << 11)
#define H2O_WAIT (1ULL << 12)
#define H2O_COPY (1ULL << 13)
#define H2O_LOCK (1ULL << 14)
#define H2O_UNLOCK (1ULL << 15)
#define H2O_RESOLVE (1ULL << 16)
#define H2O_RESIZE (1ULL << 17)
#define H2O_MODIFY (1ULL << 18)
#define H2O_MODIFY_IP (1ULL << 19)
#define H2O_MODSYNC (1ULL << 20)
#define H2O_LOOKUP_INIT (1ULL << 21)
#define H2O_LOOKUP_DONE (1ULL << 22)
#define H2O_LOOKUP (1ULL << 23)
#define H2O_NEXT (1ULL << 24)
#define H2O_PARENT (1ULL << 25)
#define H2O_CREATE (1ULL << 26)
#define H2O_RENAME (1ULL << 27)
#define H2O_DELETE (1ULL << 28)
#define H2O_SNAPSHOT (1ULL << 29)
#define H2O_RDATA (1ULL << 30)
#define H2O_WDATA (1ULL << 31)
#define H2O_LOAD_ASYNC (1ULL << 32)
#define H2O_ALL ((1ULL << 33) - 1)
#define H2O_MOVE_REQUEST (1ULL << 33) /* the original has no move, so H2O_WITH_MOVE selects it */

#ifndef H2O_OPERATIONS
#define H2O_OPERATIONS H2O_ALL
#endif
#define H2O_HAS(bit) (((H2O_OPERATIONS) & (bit)) != 0)

struct h2o_operation {
    const char *name;
    unsigned long long bit;
};

/* The preprocessor takes a misspelled name in H2O_OPERATIONS for 0. Here the compiler refuses it. */
static const unsigned long long h2o_ported = H2O_OPERATIONS;

static const struct h2o_operation h2o_operations[] = {
    {"need_resize", H2O_NEED_RESIZE},
    {"type", H2O_TYPE},
    {"modified", H2O_MODIFIED},
    {"bref", H2O_BREF},
    {"isunlinked", H2O_ISUNLINKED},
    {"set_chainflags", H2O_SET_CHAINFLAGS},
    {"clr_chainflags", H2O_CLR_CHAINFLAGS},
    {"setflush", H2O_SETFLUSH},
    {"setmethod_check", H2O_SETMETHOD_CHECK},
    {"from_chain", H2O_FROM_CHAIN},
    {"ref", H2O_REF},
    {"drop", H2O_DROP},
    {"wait", H2O_WAIT},
    {"copy", H2O_COPY},
    {"lock", H2O_LOCK},
    {"unlock", H2O_UNLOCK},
    {"resolve", H2O_RESOLVE},
    {"resize", H2O_RESIZE},
    {"modify", H2O_MODIFY},
    {"modify_ip", H2O_MODIFY_IP},
    {"modsync", H2O_MODSYNC},
    {"lookup_init", H2O_LOOKUP_INIT},
    {"lookup_done", H2O_LOOKUP_DONE},
    {"lookup", H2O_LOOKUP},
    {"next", H2O_NEXT},
    {"parent", H2O_PARENT},
    {"create", H2O_CREATE},
    {"rename", H2O_RENAME},
    {"delete", H2O_DELETE},
    {"snapshot", H2O_SNAPSHOT},
    {"rdata", H2O_RDATA},
    {"wdata", H2O_WDATA},
    {"load_async", H2O_LOAD_ASYNC},
    {NULL, 0},
};

/* Return one of the port's operations, or NULL. */
static inline const struct h2o_operation *h2o_operation_named(const char *name) {
#ifdef H2O_WITH_MOVE
    static const struct h2o_operation move = {"move", H2O_MOVE_REQUEST};

    if (strcmp(name, move.name) == 0)
        return &move;
#endif
    for (const struct h2o_operation *operation = h2o_operations; operation->name; operation++) {
        if ((h2o_ported & operation->bit) && strcmp(operation->name, name) == 0)
            return operation;
    }
    return NULL;
}

#endif
