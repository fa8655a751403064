/*
 * Change an element: modify prepares the members, the caller edits the focus, and modsync copies the edit.
 *
 * Every write has the same parts. It notes the access that it has, writes the members, marks the nodes that lack the
 * write, removes the failed members, and votes again. The marks come first, because a removal releases a lock.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#include "port.h"

/* Return those of the members whose call has not failed. */
static slots_t without_errors(const hammer2_cluster_t *cluster, slots_t slots) {
    FOR_EACH_SLOT(slot, slots) {
        if (member(cluster, slot)->error)
            slots &= ~only(slot);
    }
    return slots;
}

/* Remove the members on which a write has failed. */
void remove_failed(hammer2_cluster_t *cluster, slots_t failed) {
    bool had_soft_master = soft_masters(cluster) != 0;

    remove_members(cluster, failed);
    if (had_soft_master && !soft_masters(cluster)) /* F50: the others lack its writes, and must not take over */
        remove_members(cluster, slots_of(cluster));
}

/* F21: members may have failed, so vote again. Return an error if the cluster has lost the granted access. */
int end_write(hammer2_cluster_t *cluster, uint32_t granted) {
    resolve(cluster, focus_of(cluster));
    if (cluster->flags & granted)
        return 0;
    return cluster->error ? cluster->error : HAMMER2_ERROR_INCOMPLETE;
}

/* Reserve space for a write, and return the nodes that have none. */
slots_t full_nodes(const hammer2_cluster_t *cluster, slots_t slots, bool is_delete) {
    slots_t full = 0;

    FOR_EACH_SLOT(slot, slots) {
        if (!hammer2_chain_has_room(member(cluster, slot), is_delete))
            full |= only(slot);
    }
    return full;
}

/* Return whether a write must be refused before it begins. Replicas fill up together, so it would mark them all. */
bool lacks_room(const hammer2_cluster_t *cluster, slots_t slots, slots_t full) {
    if (full & having(cluster, HAMMER2_PFSTYPE_SUPROOT))
        return true; /* no resync would repair that node */
    return full && !is_enough(cluster, slots & ~full);
}

/* Prepare the members for an edit. Of the needed slots, which can take the write that follows, enough need space. */
int modify(hammer2_trans_t *trans, hammer2_cluster_t *cluster, int flags, slots_t needed) {
    uint32_t granted = cluster->flags & HAMMER2_CLUSTER_WROK;
    slots_t slots = usable(cluster, HAMMER2_CLUSTER_WROK); /* F20: a stale master or a slave would look current */
    slots_t full = full_nodes(cluster, slots, false);

    if (lacks_room(cluster, needed, full))
        return HAMMER2_ERROR_NO_ROOM;
    slots &= ~full;
    FOR_EACH_SLOT(slot, slots) {
        hammer2_chain_modify(trans, member(cluster, slot), flags);
        note_damage(cluster, slot, member(cluster, slot));
    }
    note_write(cluster->pmp, without_errors(cluster, slots), slots);
    int error = end_write(cluster, granted);

    if (full & trusted(cluster))
        return HAMMER2_ERROR_NO_ROOM; /* the others have failed, and only a full soft master still gives access */
    return error;
}

int hammer2_cluster_modify(hammer2_trans_t *trans, hammer2_cluster_t *cluster, int flags) {
    return modify(trans, cluster, flags, usable(cluster, HAMMER2_CLUSTER_WROK));
}

/* Modify an inode's cluster. Return the data to edit, or NULL on failure. */
hammer2_inode_data_t *hammer2_cluster_modify_ip(hammer2_trans_t *trans, hammer2_inode_t *ip, hammer2_cluster_t *cluster,
                                                int flags) {
    atomic_set_int(&ip->flags, HAMMER2_INODE_MODIFIED);
    if (hammer2_cluster_modify(trans, cluster, flags))
        return NULL;
    hammer2_inode_repoint(ip, NULL, cluster);
    if (ip->vp)
        vsetisdirty(ip->vp);
    hammer2_media_data_t *data = hammer2_cluster_wdata(cluster);

    return data ? &data->ipdata : NULL;
}

/* Return whether a write on these members would succeed. */
bool is_enough(const hammer2_cluster_t *cluster, slots_t slots) {
    FOR_EACH_SLOT(slot, slots) {
        if (decides_alone(cluster, slot))
            return true;
    }
    return is_quorum(cluster, slots);
}

/* F20, F35: return the writable members that have a writable parent. The others must miss the write. */
slots_t writable_under(const hammer2_cluster_t *cparent, const hammer2_cluster_t *cluster) {
    slots_t able = usable(cluster, HAMMER2_CLUSTER_WROK) & usable(cparent, HAMMER2_CLUSTER_WROK);

    return is_enough(cluster, able) ? able : 0; /* F54: the write would be refused, and yet mark the other nodes */
}

/* Give the members 2 ** nradix bytes. Return an error or 0. */
int hammer2_cluster_resize(hammer2_trans_t *trans, hammer2_inode_t *ip, hammer2_cluster_t *cparent,
                           hammer2_cluster_t *cluster, int nradix, int flags) {
    uint32_t granted = cluster->flags & cparent->flags & HAMMER2_CLUSTER_WROK;
    slots_t writable = usable(cluster, HAMMER2_CLUSTER_WROK), slots = writable_under(cparent, cluster);
    slots_t full = full_nodes(cluster, slots, false), touched = 0;

    if (lacks_room(cluster, slots, full))
        return HAMMER2_ERROR_NO_ROOM;
    FOR_EACH_SLOT(slot, slots & ~full) {
        if (member(cluster, slot)->parent == member(cparent, slot)) {
            hammer2_chain_resize(trans, ip, member(cparent, slot), member(cluster, slot), nradix, flags);
            note_damage(cluster, slot, member(cluster, slot));
            touched |= only(slot);
        }
    }
    note_write(cluster->pmp, without_errors(cluster, touched), touched);
    remove_failed(cluster, writable & ~touched);
    resolve(cparent, focus_of(cparent)); /* the marks count there too */
    return end_write(cluster, granted);
}

/* Copy an inode, except for its block table, which holds the offsets of one disk. */
static void copy_inode(const hammer2_inode_data_t *edited, hammer2_inode_data_t *own) {
    hammer2_inode_data_t before = *own;

    memcpy(own, edited, offsetof(hammer2_inode_data_t, u));
    if (edited->op_flags & HAMMER2_OPFLAG_DIRECTDATA)
        own->u = edited->u;
    else if (before.op_flags & HAMMER2_OPFLAG_DIRECTDATA)
        memset(&own->u, 0, sizeof own->u); /* F24: the old content must not pass for a block table */
    if (edited->op_flags & HAMMER2_OPFLAG_PFSROOT) { /* F23: each node keeps its own role and ids */
        own->pfs_type = before.pfs_type;
        own->pfs_subtype = before.pfs_subtype;
        own->pfs_clid = before.pfs_clid;
        own->pfs_fsid = before.pfs_fsid;
    }
}

/* Copy the edit of the focus, an inode or a data block, to the other members. Return an error or 0. */
int hammer2_cluster_modsync(hammer2_cluster_t *cluster) {
    uint32_t granted = cluster->flags & HAMMER2_CLUSTER_WROK;
    const hammer2_chain_t *focus = cluster->focus;
    const hammer2_media_data_t *edited = hammer2_cluster_wdata(cluster);
    slots_t written = only(focus_of(cluster)); /* by the caller */
    slots_t slots = usable(cluster, HAMMER2_CLUSTER_WROK) & ~written, failed = 0;

    KKASSERT(edited != NULL);
    FOR_EACH_SLOT(slot, slots) {
        hammer2_chain_t *chain = member(cluster, slot);
        bool is_alike = chain->bref.type == focus->bref.type && chain->bytes == focus->bytes;

        if (!chain->data) {
            chain->error = HAMMER2_ERROR_IO;
            note_damage(cluster, slot, chain);
            failed |= only(slot);
        } else if (!is_alike || !(chain->flags & HAMMER2_CHAIN_MODIFIED)) {
            failed |= only(slot);
        } else if (chain->bref.type == HAMMER2_BREF_TYPE_INODE) {
            copy_inode(&edited->ipdata, &chain->data->ipdata);
        } else {
            memcpy(chain->data, edited, focus->bytes);
        }
    }
    slots_t took = written | (slots & ~failed), damaged = failed & ~without_errors(cluster, failed);

    note_write(cluster->pmp, took, took | damaged);
    remove_failed(cluster, failed); /* F22: a member that cannot take the edit causes no panic */
    return end_write(cluster, granted);
}
