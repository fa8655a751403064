/*
 * Take a snapshot: a new PFS under each node's super-root, which shares the flushed blocks of its source.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#include "port.h"

/* One node's new directory, and its locked cluster. */
typedef struct root {
    hammer2_inode_t *ip;
    hammer2_cluster_t *cluster;
} root_t;

/* Create a directory under a device's super-root. On failure, its ip is NULL. */
static root_t create_root(hammer2_trans_t *trans, hammer2_dev_t *device, const char *name) {
    root_t root = {NULL, NULL};
    struct vattr attributes;
    int error;

    VATTR_NULL(&attributes);
    attributes.va_type = VDIR;
    attributes.va_mode = 0755;
    root.ip = hammer2_inode_create(trans, device->spmp->iroot, &attributes, proc0.p_ucred, name, strlen(name),
                                   &root.cluster, HAMMER2_INSERT_PFSROOT, &error);
    return root;
}

/* Turn a new directory into the root of a PFS. All nodes use the ids in the inode of the first. */
static void mark_as_snapshot(hammer2_chain_t *chain, hammer2_inode_data_t *data, const hammer2_inode_data_t *first) {
    chain->bref.flags |= HAMMER2_BREF_FLAG_PFSROOT;
    data->op_flags |= HAMMER2_OPFLAG_PFSROOT;
    data->pfs_type = HAMMER2_PFSTYPE_MASTER;
    data->pfs_subtype = HAMMER2_PFSSUBTYPE_SNAPSHOT;
    if (!first) {
        kern_uuidgen(&data->pfs_fsid, 1);
        kern_uuidgen(&data->pfs_clid, 1);
    } else {
        data->pfs_fsid = first->pfs_fsid;
        data->pfs_clid = first->pfs_clid;
    }
}

/* Delete one node's root of a failed snapshot, unless its super-root cannot be read. */
static void destroy(hammer2_trans_t *trans, hammer2_cluster_t *root) {
    hammer2_cluster_t *above = hammer2_cluster_parent(root);

    FOR_EACH_SLOT(slot, trusted(above)) {
        hammer2_chain_delete(trans, member(above, slot), member(root, slot), HAMMER2_DELETE_PERMANENT);
        note_damage(above, slot, member(above, slot));
    }
    hammer2_cluster_unlock(above);
}

/*
 * Take a snapshot of a flushed root that is locked exclusively. Return an error or 0.
 * With several threads, the caller must have guarded the super-roots before it locked the root.
 */
int hammer2_cluster_snapshot(hammer2_trans_t *trans, hammer2_cluster_t *cluster, hammer2_ioc_pfs_t *request) {
    kprintf("snapshot %s\n", request->name);
    hammer2_dirhash(request->name, strlen(request->name)); /* the original does not use the hash either */
    uint32_t granted = cluster->flags & HAMMER2_CLUSTER_WROK;
    hammer2_cluster_t *super_roots = hammer2_cluster_parent(cluster); /* F41: they are locked before the source */
    slots_t slots = writable_under(super_roots, cluster), failed = usable(cluster, HAMMER2_CLUSTER_WROK) & ~slots;
    root_t roots[HAMMER2_MAXCLUSTER] = {{NULL, NULL}};
    const hammer2_inode_data_t *first = NULL; /* its root stays locked until the end */

    granted &= cluster->flags;
    FOR_EACH_SLOT(slot, slots) { /* F28: every writable node takes its own snapshot */
        const hammer2_chain_t *source = member(cluster, slot);
        root_t *root = &roots[slot];

        if (source->data)
            *root = create_root(trans, source->hmp, request->name);
        hammer2_inode_data_t *data = root->ip ? hammer2_cluster_modify_ip(trans, root->ip, root->cluster, 0) : NULL;

        if (!data) {
            failed |= only(slot);
            continue;
        }
        hammer2_chain_t *chain = root->cluster->focus;

        mark_as_snapshot(chain, data, first);
        if (!first)
            first = data;
        data->u.blockset = source->data->ipdata.u.blockset;
        chain->bref.mirror_tid = source->bref.mirror_tid; /* F42: with tid 0, it would look like an empty PFS */
        hammer2_flush(trans, chain);
    }

    remove_failed(cluster, failed); /* the source has not changed, so no node is marked */
    int error = end_write(cluster, granted);

    FOR_EACH_SLOT(slot, slots) {
        if (!roots[slot].ip)
            continue;
        if (error || contains(failed, slot))
            destroy(trans, roots[slot].cluster);
        hammer2_inode_unlock_ex(roots[slot].ip, roots[slot].cluster);
    }
    hammer2_cluster_unlock(super_roots);
    return error;
}
