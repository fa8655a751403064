/*
 * F47: remember the nodes that lack a write. A tid changes only at a flush, so no vote can show them.
 *
 * All nodes without a mark hold the same content, which includes every accepted write. A marked node has no vote, and
 * is neither read nor written until its resync. Soft members have a content of their own, and the same rule.
 *
 * A node can disconnect during any call of another layer, so never keep a copy of pfs->behind across such a call.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#include "port.h"

slots_t hard_nodes(const hammer2_pfs_t *pfs) {
    return nodes_with(pfs, HAMMER2_PFSTYPE_MASTER) | nodes_with(pfs, HAMMER2_PFSTYPE_SLAVE);
}

slots_t soft_nodes(const hammer2_pfs_t *pfs) {
    return nodes_with(pfs, HAMMER2_PFSTYPE_SOFT_MASTER) | nodes_with(pfs, HAMMER2_PFSTYPE_SOFT_SLAVE);
}

/* A write stands if any master took it. Otherwise it has only damaged the nodes that it touched. */
static slots_t to_mark(slots_t nodes, slots_t took, slots_t touched) {
    return nodes & took ? nodes & ~took : nodes & touched;
}

/* Return the nodes to mark. A write reaches only one of the two groups, and marks no node of the other. */
static slots_t new_marks(const hammer2_pfs_t *pfs, slots_t took, slots_t touched) {
    slots_t hard = hard_nodes(pfs) & ~pfs->behind, soft = soft_nodes(pfs) & ~pfs->behind;

    return to_mark(hard, took, touched) | to_mark(soft, took, touched);
}

/* End a write, whether it is accepted or refused. It is whole on took, and may have changed touched. */
void note_write(hammer2_pfs_t *pfs, slots_t took, slots_t touched) {
    if (!pfs)
        return;
    pfs->behind |= new_marks(pfs, took, touched);
    pfs->unflushed |= took;
}

/* A super-root has no other copy, and may have no PFS to hold a mark. So a failed write there flags its element. */
void note_damage(const hammer2_cluster_t *cluster, int slot, hammer2_chain_t *written) {
    if (written->error && role_of(cluster, slot) == HAMMER2_PFSTYPE_SUPROOT)
        atomic_set_int(&owner_of(written)->flags, HAMMER2_CHAIN_DAMAGED);
}
