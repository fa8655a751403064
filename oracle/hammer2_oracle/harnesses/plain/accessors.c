/*
 * Read the focus, and read or set the flags of the members. F45: a member with an error is neither read nor changed.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#include "port.h"

uint8_t hammer2_cluster_type(hammer2_cluster_t *cluster) {
    return cluster->focus->bref.type;
}

int hammer2_cluster_modified(hammer2_cluster_t *cluster) {
    return (cluster->focus->flags & HAMMER2_CHAIN_MODIFIED) != 0;
}

/* Copy the focus's blockref, without the offset, which differs between nodes. */
void hammer2_cluster_bref(hammer2_cluster_t *cluster, hammer2_blockref_t *result) {
    *result = cluster->focus->bref;
    result->data_off &= HAMMER2_OFF_MASK_RADIX;
}

/* Return the data of the focus, for reading. */
const hammer2_media_data_t *hammer2_cluster_rdata(hammer2_cluster_t *cluster) {
    return cluster->focus->data;
}

/* Return the data of the focus, for an edit between modify and modsync. */
hammer2_media_data_t *hammer2_cluster_wdata(hammer2_cluster_t *cluster) {
    KKASSERT(hammer2_cluster_modified(cluster));
    return cluster->focus->data;
}

/* Return 1 if a member has another size, and otherwise 0. */
int hammer2_cluster_need_resize(hammer2_cluster_t *cluster, int bytes) {
    FOR_EACH_SLOT(slot, error_free_members(cluster)) {
        if (member(cluster, slot)->bytes != (uint32_t)bytes)
            return 1;
    }
    return 0;
}

/* Return CHAIN_UNLINKED if a member has that flag, and otherwise 0. */
int hammer2_cluster_isunlinked(hammer2_cluster_t *cluster) {
    uint32_t flags = 0;

    FOR_EACH_SLOT(slot, error_free_members(cluster)) {
        flags |= member(cluster, slot)->flags;
    }
    return flags & HAMMER2_CHAIN_UNLINKED;
}

void hammer2_cluster_set_chainflags(hammer2_cluster_t *cluster, uint32_t flags) {
    FOR_EACH_SLOT(slot, error_free_members(cluster)) {
        atomic_set_int(&member(cluster, slot)->flags, flags);
    }
}

void hammer2_cluster_clr_chainflags(hammer2_cluster_t *cluster, uint32_t flags) {
    FOR_EACH_SLOT(slot, error_free_members(cluster)) {
        atomic_clear_int(&member(cluster, slot)->flags, flags);
    }
}

/* Mark the members for the next flush. */
void hammer2_cluster_setflush(hammer2_trans_t *trans, hammer2_cluster_t *cluster) {
    FOR_EACH_SLOT(slot, error_free_members(cluster)) {
        hammer2_chain_setflush(trans, member(cluster, slot));
    }
}

/* Set the check algorithm of a modified cluster. It is the upper half of the methods byte. */
void hammer2_cluster_setmethod_check(hammer2_trans_t *trans, hammer2_cluster_t *cluster, int check_algo) {
    (void)trans;
    FOR_EACH_SLOT(slot, usable(cluster, HAMMER2_CLUSTER_WROK)) { /* F20: only writable members are written */
        hammer2_blockref_t *own = &member(cluster, slot)->bref;

        own->methods = HAMMER2_ENC_CHECK(check_algo) | (own->methods & 0x0F);
    }
}
