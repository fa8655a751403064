/*
 * Load an element's data without waiting for it. With several threads, the caller keeps it locked meanwhile.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#include "port.h"

/* The largest block. A kernel takes a zeroed buffer from its I/O layer in place of this one. */
static uint8_t zeros[65536];

/* F30: return only the members whose data is valid. */
static slots_t sources(const hammer2_cluster_t *cluster) {
    int focus = focus_of(cluster);
    slots_t valid = 0, written = 0;

    if (decides_alone(cluster, focus)) {
        FOR_EACH_SLOT(slot, usable(cluster, HAMMER2_CLUSTER_RDOK)) {
            if (decides_alone(cluster, slot) && tid_at(cluster, slot) == tid_at(cluster, focus))
                valid |= only(slot);
        }
    } else if (focus == NO_SLOT && soft_masters(cluster)) { /* F50: the other members lack the soft writes */
        valid = trusted(cluster) & soft_masters(cluster);
    } else {
        valid = trusted(cluster);
    }
    /* A write changes the tid only at the next flush. Until then, a slave has the right tid and the old data. */
    FOR_EACH_SLOT(slot, valid) {
        if (member(cluster, slot)->flags & HAMMER2_CHAIN_MODIFIED)
            written |= only(slot);
    }
    return written ? written : valid;
}

/* Deliver a member's data at once if it is in memory, and otherwise start a read. */
static void try_next_member(hammer2_iocb_t *iocb) {
    slots_t fastest = iocb->untried & iocb->in_memory;
    int slot = first_slot(fastest ? fastest : iocb->untried);
    hammer2_chain_t *chain = member(iocb->cluster, slot);

    iocb->untried &= ~only(slot);
    iocb->chain = chain;
    iocb->lbase = slot;
    iocb->error = 0;
    iocb->dio = NULL;
    if (chain->data) {
        iocb->callback(iocb);
    } else if (chain->flags & HAMMER2_CHAIN_INITIAL) {
        iocb->dio = zeros; /* F36: a block that was never written has zeros, and not the disk's old content */
        iocb->callback(iocb);
    } else {
        hammer2_adjreadcounter(&chain->bref, chain->bytes);
        hammer2_io_getblk(chain->hmp, (int64_t)chain->bref.data_off, (int)chain->bytes, iocb);
    }
}

/* F30: after a failed read, try the next member. The caller gets an error only if all have failed. */
static void end_attempt(hammer2_iocb_t *iocb) {
    /* F47: any node may have been marked since the load began, even during its own read. */
    if (!iocb->error)
        iocb->error = error_of(iocb->cluster, (int)iocb->lbase);
    iocb->untried &= error_free_members(iocb->cluster);
    if (iocb->error && iocb->untried) {
        try_next_member(iocb);
        return;
    }
    if (iocb->error) {
        iocb->chain = NULL;
        iocb->dio = NULL;
    }
    iocb->deliver(iocb);
}

/* Pass the data or an error to the callback, exactly once. */
void hammer2_cluster_load_async(hammer2_cluster_t *cluster, void (*callback)(hammer2_iocb_t *iocb), void *ptr) {
    hammer2_iocb_t *iocb = &cluster->iocb;

    *iocb = (hammer2_iocb_t){.cluster = cluster, .callback = callback, .deliver = callback, .ptr = ptr};
    iocb->untried = sources(cluster);
    FOR_EACH_SLOT(slot, iocb->untried) {
        if (member(cluster, slot)->data || member(cluster, slot)->flags & HAMMER2_CHAIN_INITIAL)
            iocb->in_memory |= only(slot);
    }
    if (iocb->untried) {
        iocb->callback = end_attempt;
        try_next_member(iocb);
    } else {
        iocb->error = cluster->error ? cluster->error : HAMMER2_ERROR_INCOMPLETE;
        iocb->deliver(iocb);
    }
}
