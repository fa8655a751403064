/*
 * An example port of the 2015 hammer2_cluster_resolve. It has one bug, which the tutorial finds and fixes.
 *
 *     cc -o port resolve_example.c $(pkg-config --cflags --libs json-c) && hammer2-cluster conform -- ./port
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#include "hammer2_conform.h"

enum { SLAVE = 3, SOFT_SLAVE = 4, SOFT_MASTER = 5, MASTER = 6, SUPROOT = 8 };
enum { WRHARD = 0x100, RDHARD = 0x200, WRSOFT = 0x400, RDSOFT = 0x800, MSYNCED = 0x1000, SSYNCED = 0x2000 };

static void
decide(const struct conform_question *cluster, struct conform_answer *answer)
{
    uint64_t quorum_tid = 0;
    uint32_t nflags = 0;
    int type = 0, nquorum, nmasters = 0, ttlmasters = 0, nslaves = 0, ttlslaves = 0;

    answer->focus = cluster->focus;
    answer->flags = cluster->flags;
    if (cluster->pfs_nmasters == CONFORM_NO_PFS && cluster->nchains > 0) {
        answer->outcome = "kkassert:L408";
        return;
    }
    nquorum = cluster->pfs_nmasters == CONFORM_NO_PFS ? 0 : cluster->pfs_nmasters / 2 + 1;

    for (int i = 0; i < cluster->nchains; ++i) {
        const struct conform_slot *chain = &cluster->slots[i];

        if (!chain->present)
            continue;
        if (chain->pfs_type == MASTER) {
            ++ttlmasters;
            if (quorum_tid < chain->mirror_tid || nmasters == 0) {
                quorum_tid = chain->mirror_tid;
                nmasters = 1;
            } else if (quorum_tid == chain->mirror_tid)
                ++nmasters;
        } else if (chain->pfs_type == SLAVE) {
            ++ttlslaves;
        } else if (chain->pfs_type == SOFT_MASTER) {
            nflags |= WRSOFT | RDSOFT;
        } else if (chain->pfs_type == SOFT_SLAVE) {
            nflags |= RDSOFT;
        } else if (chain->pfs_type == SUPROOT) {
            nflags |= WRHARD | RDHARD;
            answer->focus = i;
            answer->error = chain->error;
        }
    }

    for (int i = 0; i < cluster->nchains; ++i) {
        const struct conform_slot *chain = &cluster->slots[i];
        int current = nmasters >= nquorum && chain->mirror_tid == quorum_tid;

        if (!chain->present)
            continue;
        if (chain->pfs_type == MASTER && current) {
            nflags |= WRHARD | RDHARD;
            if (answer->focus == CONFORM_NO_FOCUS || type == SLAVE) {
                answer->focus = i;
                answer->error = chain->error;
                type = MASTER;
            }
        } else if (chain->pfs_type == SLAVE && current && chain->error == 0) {
            ++nslaves;
            nflags |= RDHARD;
            if (answer->focus == CONFORM_NO_FOCUS) {
                answer->focus = i;
                answer->error = chain->error;
                type = SLAVE;
            }
        } else if (chain->pfs_type == SOFT_MASTER) {
            if (type == SOFT_MASTER) {
                answer->outcome = "kkassert:L510";
                return;
            }
            answer->focus = i;
            answer->error = chain->error;
            type = SOFT_MASTER;
        } else if (chain->pfs_type == SOFT_SLAVE) {
            if (type == SOFT_SLAVE) {
                answer->outcome = "kkassert:L520";
                return;
            }
            if (type != SOFT_MASTER) {
                answer->focus = i;
                answer->error = chain->error;
                type = SOFT_SLAVE;
            }
        }
    }

    if (nslaves == ttlslaves)
        nflags |= SSYNCED;
    if (nmasters == ttlmasters)
        nflags |= MSYNCED;
    answer->flags = (cluster->flags & ~0x3f00u) | nflags;
}

int
main(void)
{
    return conform_serve("my port", "0.1", "original", decide);
}
