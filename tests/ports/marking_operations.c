/* The modify of repaired-3, for hammer2_operations.h. It reads and sets marks. A set of slots is a mask. */
#include "sample_hammer2.h"

#define EACH_SLOT(slot, set)                                                                                           \
    for (int slot = 0; slot < HAMMER2_MAXCLUSTER; slot++)                                                              \
        if ((set) & (1u << slot))

enum {
    HARD = HAMMER2_CLUSTER_RDHARD | HAMMER2_CLUSTER_WRHARD,
    SOFT = HAMMER2_CLUSTER_RDSOFT | HAMMER2_CLUSTER_WRSOFT,
    SYNCED = HAMMER2_CLUSTER_MSYNCED | HAMMER2_CLUSTER_SSYNCED,
};

static int count(unsigned set) {
    return set ? 1 + count(set & (set - 1)) : 0;
}

static unsigned nodes(const hammer2_pfs_t *pfs, int role) {
    unsigned found = 0;

    EACH_SLOT(slot, ~0u) {
        found |= (unsigned)((pfs ? pfs->pfs_types[slot] : HAMMER2_PFSTYPE_SUPROOT) == role) << slot;
    }
    return found;
}

static unsigned members(const hammer2_cluster_t *cluster, int role) {
    unsigned found = 0;

    EACH_SLOT(slot, nodes(cluster->pmp, role)) {
        found |= (unsigned)(cluster->array[slot].chain != NULL) << slot;
    }
    return found;
}

static hammer2_tid_t tid(const hammer2_cluster_t *cluster, int slot) {
    return cluster->array[slot].chain->bref.mirror_tid;
}

static int error(const hammer2_cluster_t *cluster, int slot) {
    int own = cluster->array[slot].chain->error;

    return !own && cluster->pmp && (cluster->pmp->behind & (1u << slot)) ? HAMMER2_ERROR_INCOMPLETE : own;
}

static int has_quorum(const hammer2_cluster_t *cluster, hammer2_tid_t wanted) {
    int votes = 0;

    EACH_SLOT(slot, members(cluster, HAMMER2_PFSTYPE_MASTER)) {
        votes += !error(cluster, slot) && tid(cluster, slot) == wanted;
    }
    return 2 * votes > cluster->pmp->pfs_nmasters && 2 * votes > count(nodes(cluster->pmp, HAMMER2_PFSTYPE_MASTER));
}

static unsigned trusted(const hammer2_cluster_t *cluster, int role) {
    int needs_quorum = role == HAMMER2_PFSTYPE_MASTER || role == HAMMER2_PFSTYPE_SLAVE;
    unsigned found = 0;

    EACH_SLOT(slot, members(cluster, role)) {
        if (!error(cluster, slot) && (!needs_quorum || has_quorum(cluster, tid(cluster, slot))))
            found |= 1u << slot;
    }
    return found;
}

static int outranks(const hammer2_cluster_t *cluster, int slot, int rival) {
    if ((error(cluster, slot) == 0) != (error(cluster, rival) == 0))
        return error(cluster, slot) == 0;
    if (tid(cluster, slot) != tid(cluster, rival))
        return tid(cluster, slot) > tid(cluster, rival);
    return error(cluster, slot) < error(cluster, rival);
}

/* Return whether a member with this role has become the focus. The previous focus wins a tie. */
static int focus_on(hammer2_cluster_t *cluster, int role, unsigned access) {
    int best = -1;

    EACH_SLOT(slot, role == HAMMER2_PFSTYPE_MASTER ? trusted(cluster, role) : members(cluster, role)) {
        if (best < 0 || outranks(cluster, slot, best))
            best = slot;
    }
    if (best < 0)
        return 0;
    EACH_SLOT(slot, trusted(cluster, role)) {
        int is_as_good = role == HAMMER2_PFSTYPE_SUPROOT || tid(cluster, slot) == tid(cluster, best);

        if (is_as_good && cluster->array[slot].chain == cluster->focus)
            best = slot;
    }
    cluster->focus = cluster->array[best].chain;
    cluster->error = error(cluster, best);
    cluster->flags |= cluster->error ? 0 : access;
    return 1;
}

static void vote(hammer2_cluster_t *cluster) {
    cluster->flags &= ~(unsigned)(HARD | SOFT | SYNCED);
    if (trusted(cluster, HAMMER2_PFSTYPE_MASTER) == members(cluster, HAMMER2_PFSTYPE_MASTER))
        cluster->flags |= HAMMER2_CLUSTER_MSYNCED;
    if (trusted(cluster, HAMMER2_PFSTYPE_SLAVE) == members(cluster, HAMMER2_PFSTYPE_SLAVE))
        cluster->flags |= HAMMER2_CLUSTER_SSYNCED;
    if (focus_on(cluster, HAMMER2_PFSTYPE_SOFT_MASTER, SOFT) ||
        focus_on(cluster, HAMMER2_PFSTYPE_SOFT_SLAVE, HAMMER2_CLUSTER_RDSOFT) ||
        focus_on(cluster, HAMMER2_PFSTYPE_SUPROOT, HARD) || focus_on(cluster, HAMMER2_PFSTYPE_MASTER, HARD))
        return;
    cluster->focus = NULL;
    cluster->error = HAMMER2_ERROR_INCOMPLETE;
}

static void mark(hammer2_pfs_t *pfs, int master, int slave, unsigned took, unsigned touched) {
    unsigned group = nodes(pfs, master) | nodes(pfs, slave);

    if (pfs)
        pfs->behind |= group & (took & group ? ~took : touched);
}

void hammer2_cluster_modify(hammer2_trans_t *trans, hammer2_cluster_t *cluster, int flags) {
    unsigned touched = 0, took = 0;

    if (cluster->flags & HAMMER2_CLUSTER_WRHARD)
        touched |= trusted(cluster, HAMMER2_PFSTYPE_MASTER) | trusted(cluster, HAMMER2_PFSTYPE_SUPROOT);
    if (cluster->flags & HAMMER2_CLUSTER_WRSOFT)
        touched |= trusted(cluster, HAMMER2_PFSTYPE_SOFT_MASTER);
    EACH_SLOT(slot, touched) {
        hammer2_chain_modify(trans, cluster->array[slot].chain, flags);
        took |= (unsigned)!error(cluster, slot) << slot;
    }
    mark(cluster->pmp, HAMMER2_PFSTYPE_MASTER, HAMMER2_PFSTYPE_SLAVE, took, touched);
    mark(cluster->pmp, HAMMER2_PFSTYPE_SOFT_MASTER, HAMMER2_PFSTYPE_SOFT_SLAVE, took, touched);
    vote(cluster);
}

#define H2O_OPERATIONS H2O_MODIFY
#include "hammer2_operations.h"

int main(void) {
    return h2o_serve("marking", "1", "repaired-3");
}
