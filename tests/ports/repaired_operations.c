/*
 * All 33 cluster operations with all repairs, translated from the plain Python port.
 * A comment such as F13 names the finding that is repaired there.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#define H2O_RETURNS_ERRORS
#define H2O_ENDS_READS

#include <stdbool.h>

#include "sample_hammer2.h"

#define HARD_ACCESS (HAMMER2_CLUSTER_RDHARD | HAMMER2_CLUSTER_WRHARD)
#define ANY_ACCESS (HAMMER2_CLUSTER_RDOK | HAMMER2_CLUSTER_WROK)
#define ALL_SYNCED (HAMMER2_CLUSTER_MSYNCED | HAMMER2_CLUSTER_SSYNCED)

/* ---- Slots and members */

typedef unsigned slots_t; /* a set, with bit i for slot i */

#define NO_SLOT (-1)
#define ALL_SLOTS ((1u << HAMMER2_MAXCLUSTER) - 1)

/* The set is evaluated once, so the body may change it. */
#define FOR_EACH_SLOT(slot, slots) \
    for (int slot, slot##_rest = (slots); (slot = first_slot(slot##_rest)) != NO_SLOT; slot##_rest &= ~only(slot))

static slots_t only(int slot) {
    return slot == NO_SLOT ? 0 : 1u << slot;
}

static bool contains(slots_t slots, int slot) {
    return (slots & only(slot)) != 0;
}

static int first_slot(slots_t slots) {
    for (int slot = 0; slot < HAMMER2_MAXCLUSTER; slot++) {
        if (contains(slots, slot))
            return slot;
    }
    return NO_SLOT;
}

static int count_slots(slots_t slots) {
    int count = 0;

    FOR_EACH_SLOT(slot, slots) {
        count++;
    }
    return count;
}

static hammer2_chain_t *member(const hammer2_cluster_t *cluster, int slot) {
    return slot == NO_SLOT ? NULL : cluster->array[slot].chain;
}

static slots_t members(const hammer2_cluster_t *cluster) {
    slots_t slots = 0;

    for (int slot = 0; slot < cluster->nchains; slot++) {
        if (member(cluster, slot))
            slots |= only(slot);
    }
    return slots;
}

static int focus_slot(const hammer2_cluster_t *cluster) {
    FOR_EACH_SLOT(slot, members(cluster)) {
        if (member(cluster, slot) == cluster->focus)
            return slot;
    }
    return NO_SLOT;
}

/* F08: without a PFS, every member is a super-root. */
static int role_of(const hammer2_cluster_t *cluster, int slot) {
    return cluster->pmp ? cluster->pmp->pfs_types[slot] : HAMMER2_PFSTYPE_SUPROOT;
}

/* These include the nodes that have no member in the cluster. */
static slots_t nodes_with(const hammer2_cluster_t *cluster, int role) {
    slots_t slots = 0;

    FOR_EACH_SLOT(slot, ALL_SLOTS) {
        if (role_of(cluster, slot) == role)
            slots |= only(slot);
    }
    return slots;
}

static slots_t soft_masters(const hammer2_cluster_t *cluster) {
    return members(cluster) & nodes_with(cluster, HAMMER2_PFSTYPE_SOFT_MASTER);
}

static hammer2_chain_t *owner_of(hammer2_chain_t *chain) {
    while (chain->bref.type == HAMMER2_BREF_TYPE_INDIRECT && chain->parent)
        chain = chain->parent;
    return chain;
}

static int own_error(hammer2_chain_t *chain) {
    if (!chain->error && owner_of(chain)->flags & HAMMER2_CHAIN_DAMAGED)
        return HAMMER2_ERROR_INCOMPLETE;
    return chain->error;
}

/* F47: the mark of a member's node counts as an error. */
static int error_of(const hammer2_cluster_t *cluster, int slot) {
    int error = own_error(member(cluster, slot));

    if (!error && cluster->pmp && contains(cluster->pmp->behind, slot))
        return HAMMER2_ERROR_INCOMPLETE;
    return error;
}

static slots_t error_free_members(const hammer2_cluster_t *cluster) {
    slots_t slots = 0;

    FOR_EACH_SLOT(slot, members(cluster)) {
        if (!error_of(cluster, slot))
            slots |= only(slot);
    }
    return slots;
}

static slots_t with_chain_error(const hammer2_cluster_t *cluster, slots_t slots) {
    FOR_EACH_SLOT(slot, slots) {
        if (!member(cluster, slot)->error)
            slots &= ~only(slot);
    }
    return slots;
}

/* ---- The votes */

typedef bool agreement_t(hammer2_chain_t *one, hammer2_chain_t *other);

static bool decides_alone(const hammer2_cluster_t *cluster, int slot) {
    int role = slot == NO_SLOT ? HAMMER2_PFSTYPE_NONE : role_of(cluster, slot);

    return role == HAMMER2_PFSTYPE_SOFT_MASTER || role == HAMMER2_PFSTYPE_SOFT_SLAVE || role == HAMMER2_PFSTYPE_SUPROOT;
}

static uint32_t access_of(const hammer2_cluster_t *cluster, int slot) {
    switch (role_of(cluster, slot)) {
    case HAMMER2_PFSTYPE_SOFT_MASTER:
        return HAMMER2_CLUSTER_RDSOFT | HAMMER2_CLUSTER_WRSOFT;
    case HAMMER2_PFSTYPE_SOFT_SLAVE:
        return HAMMER2_CLUSTER_RDSOFT;
    case HAMMER2_PFSTYPE_SUPROOT:
    case HAMMER2_PFSTYPE_MASTER:
        return HARD_ACCESS;
    case HAMMER2_PFSTYPE_SLAVE:
        return HAMMER2_CLUSTER_RDHARD;
    default:
        return 0;
    }
}

/* F11: indirect blocks differ between nodes, so they vote with their inode's tid. */
static hammer2_tid_t tid_of(hammer2_chain_t *chain) {
    return owner_of(chain)->bref.mirror_tid;
}

static bool is_same_version(hammer2_chain_t *one, hammer2_chain_t *other) {
    return tid_of(one) == tid_of(other);
}

/* NULL is the answer "no such element". */
static bool is_same_element(hammer2_chain_t *one, hammer2_chain_t *other) {
    if (!one || !other)
        return one == other;
    return one->bref.type == other->bref.type && one->bref.key == other->bref.key &&
           one->bref.keybits == other->bref.keybits && one->bytes == other->bytes;
}

static bool is_same_directory(hammer2_chain_t *one, hammer2_chain_t *other) {
    bool one_is_root = owner_of(one)->bref.flags & HAMMER2_BREF_FLAG_PFSROOT;
    bool other_is_root = owner_of(other)->bref.flags & HAMMER2_BREF_FLAG_PFSROOT;

    if (one_is_root || other_is_root) /* the key of a root differs between nodes */
        return one_is_root == other_is_root;
    return is_same_element(owner_of(one), owner_of(other));
}

static bool is_quorum(const hammer2_cluster_t *cluster, slots_t slots) {
    slots_t masters = nodes_with(cluster, HAMMER2_PFSTYPE_MASTER);
    int votes = count_slots(slots & masters);

    /* F44: the stored count may be too low. */
    return cluster->pmp && votes > cluster->pmp->pfs_nmasters / 2 && votes > count_slots(masters) / 2;
}

static slots_t agreeing_with(int slot, const hammer2_cluster_t *answers, slots_t voters, agreement_t *agree) {
    FOR_EACH_SLOT(other, voters) {
        if (!agree(member(answers, slot), member(answers, other)))
            voters &= ~only(other);
    }
    return voters;
}

static slots_t with_the_quorum(const hammer2_cluster_t *answers, slots_t voters, agreement_t *agree) {
    FOR_EACH_SLOT(slot, voters) {
        slots_t agreeing = agreeing_with(slot, answers, voters, agree);

        if (is_quorum(answers, agreeing))
            return agreeing;
    }
    return 0;
}

/* Return the voters that have the answer of a quorum, or of a focus that needs none. */
static slots_t winners(int focus, const hammer2_cluster_t *answers, slots_t voters, agreement_t *agree) {
    if (!decides_alone(answers, focus))
        return with_the_quorum(answers, voters, agree);
    return contains(voters, focus) ? agreeing_with(focus, answers, voters, agree) : 0;
}

/* F02, F03: return the error-free members that have the version of a quorum, or need no quorum. */
static slots_t trusted(const hammer2_cluster_t *cluster) {
    slots_t voters = 0, independent = 0;

    FOR_EACH_SLOT(slot, error_free_members(cluster)) {
        if (decides_alone(cluster, slot))
            independent |= only(slot);
        else if (access_of(cluster, slot))
            voters |= only(slot);
    }
    return independent | with_the_quorum(cluster, voters, is_same_version);
}

/* F12, F20: return the trusted members to which the last vote gives this access. */
static slots_t usable(const hammer2_cluster_t *cluster, uint32_t access) {
    slots_t slots = 0;

    FOR_EACH_SLOT(slot, trusted(cluster)) {
        if (cluster->flags & access & access_of(cluster, slot))
            slots |= only(slot);
    }
    return slots;
}

static slots_t readable(const hammer2_cluster_t *cluster) {
    return usable(cluster, HAMMER2_CLUSTER_RDOK);
}

static slots_t writable(const hammer2_cluster_t *cluster) {
    return usable(cluster, HAMMER2_CLUSTER_WROK);
}

static bool outranks(const hammer2_cluster_t *cluster, int slot, int rival) {
    int error = error_of(cluster, slot), rival_error = error_of(cluster, rival);
    hammer2_tid_t tid = tid_of(member(cluster, slot)), rival_tid = tid_of(member(cluster, rival));

    if ((error == 0) != (rival_error == 0))
        return error == 0;
    if (tid != rival_tid)
        return tid > rival_tid;
    return error < rival_error;
}

/* F04, F05: return the best member that needs no quorum, or else the first trusted master. */
static int best_focus(const hammer2_cluster_t *cluster) {
    static const int roles[] = {HAMMER2_PFSTYPE_SOFT_MASTER, HAMMER2_PFSTYPE_SOFT_SLAVE, HAMMER2_PFSTYPE_SUPROOT};

    for (size_t rank = 0; rank < sizeof roles / sizeof *roles; rank++) {
        int best = NO_SLOT;

        FOR_EACH_SLOT(slot, members(cluster) & nodes_with(cluster, roles[rank])) {
            if (best == NO_SLOT || outranks(cluster, slot, best))
                best = slot;
        }
        if (best != NO_SLOT)
            return best;
    }
    return first_slot(trusted(cluster) & nodes_with(cluster, HAMMER2_PFSTYPE_MASTER));
}

static bool is_as_good(const hammer2_cluster_t *cluster, int slot, int best) {
    if (!contains(trusted(cluster), slot) || role_of(cluster, slot) != role_of(cluster, best))
        return false;
    if (role_of(cluster, slot) == HAMMER2_PFSTYPE_SUPROOT) /* the tids of different devices are unrelated */
        return true;
    return is_same_version(member(cluster, slot), member(cluster, best));
}

static void set_synced_flags(hammer2_cluster_t *cluster) {
    slots_t out_of_sync = members(cluster) & ~trusted(cluster);

    cluster->flags |= ALL_SYNCED;
    if (out_of_sync & nodes_with(cluster, HAMMER2_PFSTYPE_MASTER))
        cluster->flags &= ~HAMMER2_CLUSTER_MSYNCED;
    if (out_of_sync & nodes_with(cluster, HAMMER2_PFSTYPE_SLAVE))
        cluster->flags &= ~HAMMER2_CLUSTER_SSYNCED;
}

static void resolve_preferring(hammer2_cluster_t *cluster, int preferred) {
    int focus = best_focus(cluster);

    if (focus != NO_SLOT && is_as_good(cluster, preferred, focus))
        focus = preferred;
    cluster->focus = member(cluster, focus);
    cluster->error = focus == NO_SLOT ? HAMMER2_ERROR_INCOMPLETE : error_of(cluster, focus);
    cluster->flags &= ~HAMMER2_CLUSTER_ZFLAGS;
    if (!cluster->error)
        cluster->flags |= access_of(cluster, focus); /* F06: only the focus gives access */
    set_synced_flags(cluster);
}

void hammer2_cluster_resolve(hammer2_cluster_t *cluster) {
    resolve_preferring(cluster, NO_SLOT);
}

static void vote_again(hammer2_cluster_t *cluster) {
    resolve_preferring(cluster, focus_slot(cluster));
}

/* F47: a write through another cluster may have marked a member. A refused cluster stays refused. */
static void heed_marks(hammer2_cluster_t *cluster) {
    if (cluster->pmp && cluster->pmp->behind && !cluster->error)
        vote_again(cluster);
}

static void refuse(hammer2_cluster_t *cluster) {
    cluster->error = HAMMER2_ERROR_INCOMPLETE;
    cluster->flags &= ~ANY_ACCESS;
    set_synced_flags(cluster);
}

/* ---- Accessors. F45: a member with an error is neither consulted nor changed. */

uint8_t hammer2_cluster_type(hammer2_cluster_t *cluster) {
    return cluster->focus->bref.type;
}

int hammer2_cluster_modified(hammer2_cluster_t *cluster) {
    return (cluster->focus->flags & HAMMER2_CHAIN_MODIFIED) != 0;
}

void hammer2_cluster_bref(hammer2_cluster_t *cluster, hammer2_blockref_t *result) {
    *result = cluster->focus->bref;
    result->data_off &= HAMMER2_OFF_MASK_RADIX;
}

const hammer2_media_data_t *hammer2_cluster_rdata(hammer2_cluster_t *cluster) {
    return cluster->focus->data;
}

hammer2_media_data_t *hammer2_cluster_wdata(hammer2_cluster_t *cluster) {
    KKASSERT(hammer2_cluster_modified(cluster));
    return cluster->focus->data;
}

int hammer2_cluster_need_resize(hammer2_cluster_t *cluster, int bytes) {
    FOR_EACH_SLOT(slot, error_free_members(cluster)) {
        if (member(cluster, slot)->bytes != (uint32_t)bytes)
            return 1;
    }
    return 0;
}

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

void hammer2_cluster_setflush(hammer2_trans_t *trans, hammer2_cluster_t *cluster) {
    FOR_EACH_SLOT(slot, error_free_members(cluster)) {
        hammer2_chain_setflush(trans, member(cluster, slot));
    }
}

void hammer2_cluster_setmethod_check(hammer2_trans_t *trans, hammer2_cluster_t *cluster, int check_algo) {
    (void)trans;
    FOR_EACH_SLOT(slot, writable(cluster)) {
        hammer2_blockref_t *bref = &member(cluster, slot)->bref;

        bref->methods = HAMMER2_ENC_CHECK(check_algo) | (bref->methods & 0x0F);
    }
}

/* ---- References and locks. Each reference to a cluster holds one on every member. */

static bool is_locked(const hammer2_cluster_t *cluster) {
    return (cluster->flags & HAMMER2_CLUSTER_LOCKED) != 0;
}

static hammer2_cluster_t *allocate_cluster(hammer2_pfs_t *pmp, int nchains) {
    hammer2_cluster_t *cluster = kmalloc(sizeof *cluster, M_HAMMER2, M_WAITOK | M_ZERO);

    cluster->pmp = pmp;
    cluster->nchains = nchains;
    cluster->refs = 1;
    return cluster;
}

static void release_cluster(hammer2_cluster_t *cluster) {
    if (atomic_fetchadd_int(&cluster->refs, -1) == 1)
        kfree(cluster, M_HAMMER2);
}

hammer2_cluster_t *hammer2_cluster_from_chain(hammer2_chain_t *chain) {
    hammer2_cluster_t *cluster = allocate_cluster(chain->pmp, 1);

    cluster->array[0].chain = chain;
    cluster->focus = chain;
    cluster->ddflag = chain->bref.type == HAMMER2_BREF_TYPE_INODE;
    cluster->error = own_error(chain);
    cluster->flags = HAMMER2_CLUSTER_LOCKED | ALL_SYNCED | (cluster->error ? 0 : HARD_ACCESS);
    return cluster;
}

hammer2_cluster_t *hammer2_cluster_copy(hammer2_cluster_t *cluster) {
    hammer2_cluster_t *copy = allocate_cluster(cluster->pmp, cluster->nchains);

    copy->ddflag = cluster->ddflag;
    FOR_EACH_SLOT(slot, members(cluster)) {
        copy->array[slot].chain = member(cluster, slot);
        hammer2_chain_ref(member(cluster, slot));
    }
    return copy;
}

void hammer2_cluster_ref(hammer2_cluster_t *cluster) {
    atomic_add_int(&cluster->refs, 1);
    FOR_EACH_SLOT(slot, members(cluster)) {
        hammer2_chain_ref(member(cluster, slot));
    }
}

void hammer2_cluster_drop(hammer2_cluster_t *cluster) {
    FOR_EACH_SLOT(slot, members(cluster)) {
        hammer2_chain_drop(member(cluster, slot));
    }
    release_cluster(cluster);
}

void hammer2_cluster_wait(hammer2_cluster_t *cluster) {
    tsleep(cluster->focus, 0, "h2clcw", 1);
}

int hammer2_cluster_lock(hammer2_cluster_t *cluster, int how) {
    KKASSERT(!is_locked(cluster));
    if (!(how & HAMMER2_RESOLVE_NOREF))
        atomic_add_int(&cluster->refs, 1);
    cluster->flags |= HAMMER2_CLUSTER_LOCKED;
    FOR_EACH_SLOT(slot, members(cluster)) {
        hammer2_chain_lock(member(cluster, slot), how);
    }
    hammer2_cluster_resolve(cluster);

    int error = cluster->error;
    if (error) { /* F09: a failed lock holds nothing, and the caller keeps its reference */
        if (how & HAMMER2_RESOLVE_NOREF)
            hammer2_cluster_ref(cluster);
        hammer2_cluster_unlock(cluster);
    }
    return error;
}

void hammer2_cluster_unlock(hammer2_cluster_t *cluster) {
    FOR_EACH_SLOT(slot, members(cluster)) {
        hammer2_chain_unlock(member(cluster, slot));
    }
    cluster->focus = NULL;
    cluster->flags &= ~(HAMMER2_CLUSTER_LOCKED | HAMMER2_CLUSTER_ZFLAGS);
    release_cluster(cluster);
}

/* Release all that the cluster holds in these slots. The caller must vote again. */
static void remove_members(hammer2_cluster_t *cluster, slots_t slots) {
    FOR_EACH_SLOT(slot, slots & members(cluster)) {
        hammer2_chain_t *chain = member(cluster, slot);
        int references = cluster->refs;

        cluster->array[slot].chain = NULL;
        if (cluster->focus == chain)
            cluster->focus = NULL;
        if (is_locked(cluster)) {
            hammer2_chain_unlock(chain);
            references--;
        }
        for (; references > 0; references--)
            hammer2_chain_drop(chain);
    }
}

/* F17, F37: when the chain layer replaces a slot's chain, it moves one reference. Move the others, and the focus. */
static void follow_slot(hammer2_cluster_t *cluster, int slot, hammer2_chain_t *previous) {
    hammer2_chain_t *chain = member(cluster, slot);

    if (previous && cluster->focus == previous)
        cluster->focus = chain;
    for (int moved = 1; moved < cluster->refs; moved++) {
        if (chain)
            hammer2_chain_ref(chain);
        if (previous)
            hammer2_chain_drop(previous);
    }
}

/* ---- Writes. Each writes the members, marks the nodes that lack the write, removes failed members, and votes. */

static void mark_group(hammer2_cluster_t *cluster, int master_role, int slave_role, slots_t took, slots_t touched) {
    slots_t unmarked = (nodes_with(cluster, master_role) | nodes_with(cluster, slave_role)) & ~cluster->pmp->behind;

    cluster->pmp->behind |= unmarked & ((unmarked & took) ? ~took : touched);
}

/* F47: a super-root gets no mark, so a failed write there flags its element. */
static void note_damage(hammer2_cluster_t *cluster, int slot, hammer2_chain_t *written) {
    if (written->error && role_of(cluster, slot) == HAMMER2_PFSTYPE_SUPROOT)
        owner_of(written)->flags |= HAMMER2_CHAIN_DAMAGED;
}

/* F47: a write stands if any master took it. Otherwise it has only damaged the nodes that it touched. */
static void note_write(hammer2_cluster_t *cluster, slots_t took, slots_t touched) {
    if (!cluster->pmp)
        return;
    mark_group(cluster, HAMMER2_PFSTYPE_MASTER, HAMMER2_PFSTYPE_SLAVE, took, touched);
    mark_group(cluster, HAMMER2_PFSTYPE_SOFT_MASTER, HAMMER2_PFSTYPE_SOFT_SLAVE, took, touched);
}

/* F54: a write that too few members can take goes to none. It would be refused, and yet mark the other nodes. */
static slots_t writable_under(const hammer2_cluster_t *cparent, const hammer2_cluster_t *cluster) {
    slots_t slots = writable(cluster) & writable(cparent);

    FOR_EACH_SLOT(slot, slots) {
        if (decides_alone(cluster, slot))
            return slots;
    }
    return is_quorum(cluster, slots) ? slots : 0;
}

/* The skipped members had no writable parent. conform expects them to leave first. */
static void remove_failed(hammer2_cluster_t *cluster, slots_t skipped, slots_t failed) {
    bool had_soft_master = soft_masters(cluster) != 0;

    remove_members(cluster, skipped);
    remove_members(cluster, failed);
    if (had_soft_master && !soft_masters(cluster)) /* F50: the others lack its writes */
        remove_members(cluster, ALL_SLOTS);
}

static int refusal_of(const hammer2_cluster_t *cluster) {
    return cluster->error ? cluster->error : HAMMER2_ERROR_INCOMPLETE;
}

/* F21: a write fails if the cluster has lost the access that it had at the start. */
static int end_write(hammer2_cluster_t *cluster, uint32_t granted) {
    vote_again(cluster);
    return (cluster->flags & granted) ? 0 : refusal_of(cluster);
}

int hammer2_cluster_modify(hammer2_trans_t *trans, hammer2_cluster_t *cluster, int flags) {
    uint32_t granted = cluster->flags & HAMMER2_CLUSTER_WROK;
    slots_t slots = writable(cluster);

    KKASSERT(is_locked(cluster));
    FOR_EACH_SLOT(slot, slots) {
        hammer2_chain_modify(trans, member(cluster, slot), flags);
        note_damage(cluster, slot, member(cluster, slot));
    }
    note_write(cluster, slots & ~with_chain_error(cluster, slots), slots);
    return end_write(cluster, granted);
}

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

int hammer2_cluster_resize(hammer2_trans_t *trans, hammer2_inode_t *ip, hammer2_cluster_t *cparent,
                           hammer2_cluster_t *cluster, int nradix, int flags) {
    uint32_t granted = cluster->flags & cparent->flags & HAMMER2_CLUSTER_WROK;
    slots_t slots = writable_under(cparent, cluster);
    slots_t skipped = writable(cluster) & ~slots;
    slots_t touched = 0;

    FOR_EACH_SLOT(slot, slots) {
        if (member(cluster, slot)->parent == member(cparent, slot)) {
            hammer2_chain_resize(trans, ip, member(cparent, slot), member(cluster, slot), nradix, flags);
            note_damage(cluster, slot, member(cluster, slot));
            touched |= only(slot);
        }
    }
    note_write(cluster, touched & ~with_chain_error(cluster, touched), touched);
    remove_failed(cluster, skipped, slots & ~touched);
    vote_again(cparent);
    return end_write(cluster, granted);
}

/* The block table is not copied, because it holds the offsets of one disk. */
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

/* F22: return whether the member could take the edit. */
static bool copy_edit(const hammer2_chain_t *focus, hammer2_chain_t *chain) {
    bool is_alike = chain->bref.type == focus->bref.type && chain->bytes == focus->bytes;

    if (!chain->data) {
        chain->error = HAMMER2_ERROR_IO;
        return false;
    }
    if (!is_alike || !(chain->flags & HAMMER2_CHAIN_MODIFIED))
        return false;
    if (chain->bref.type == HAMMER2_BREF_TYPE_INODE)
        copy_inode(&focus->data->ipdata, &chain->data->ipdata);
    else
        memcpy(chain->data, focus->data, focus->bytes);
    return true;
}

int hammer2_cluster_modsync(hammer2_cluster_t *cluster) {
    uint32_t granted = cluster->flags & HAMMER2_CLUSTER_WROK;
    slots_t took = only(focus_slot(cluster)); /* the caller has written it */
    slots_t failed = 0;

    KKASSERT(hammer2_cluster_wdata(cluster) != NULL);
    FOR_EACH_SLOT(slot, writable(cluster) & ~took) {
        if (copy_edit(cluster->focus, member(cluster, slot)))
            took |= only(slot);
        else
            failed |= only(slot);
    }
    FOR_EACH_SLOT(slot, failed) {
        note_damage(cluster, slot, member(cluster, slot));
    }
    note_write(cluster, took, took | with_chain_error(cluster, failed));
    remove_failed(cluster, 0, failed);
    return end_write(cluster, granted);
}

/* ---- Going up. Every client locks a parent on all nodes before it locks a child on any. */

static int shared_mode(int flags) {
    return (flags & HAMMER2_LOOKUP_SHARED) ? HAMMER2_RESOLVE_SHARED : 0;
}

static hammer2_key_t last_key_of(const hammer2_chain_t *chain) {
    hammer2_key_t span = chain->bref.keybits >= 64 ? HAMMER2_KEY_MAX : (UINT64_C(1) << chain->bref.keybits) - 1;

    return span > HAMMER2_KEY_MAX - chain->bref.key ? HAMMER2_KEY_MAX : chain->bref.key + span;
}

/* Return whether an earlier search has left a slot at an indirect block that does not cover these keys. */
static bool must_ascend(const hammer2_cluster_t *cparent, hammer2_key_t key_beg, hammer2_key_t key_end) {
    if (cparent->error)
        return false;
    FOR_EACH_SLOT(slot, members(cparent)) {
        const hammer2_chain_t *chain = member(cparent, slot);
        bool covers = chain->bref.key <= key_beg && key_end <= last_key_of(chain);

        if (chain->bref.type == HAMMER2_BREF_TYPE_INDIRECT && !covers)
            return true;
    }
    return false;
}

/* F43: the chain layer would ascend on one node while the others stay locked, so ascend on all nodes first. */
static void restart_at_the_directory(hammer2_cluster_t *cparent, hammer2_cluster_t *element, int flags) {
    slots_t children = element && !(flags & HAMMER2_LOOKUP_NOLOCK) ? members(element) : 0;
    int how = HAMMER2_RESOLVE_NOREF | shared_mode(flags);

    FOR_EACH_SLOT(slot, children) {
        hammer2_chain_ref(member(element, slot));
        hammer2_chain_unlock(member(element, slot));
    }
    FOR_EACH_SLOT(slot, members(cparent)) {
        hammer2_chain_t *block = member(cparent, slot);

        cparent->array[slot].chain = owner_of(block);
        hammer2_chain_ref(member(cparent, slot));
        hammer2_chain_unlock(block);
        follow_slot(cparent, slot, block);
    }
    FOR_EACH_SLOT(slot, members(cparent)) {
        hammer2_chain_lock(member(cparent, slot), HAMMER2_RESOLVE_ALWAYS | how);
    }
    FOR_EACH_SLOT(slot, children) {
        hammer2_chain_lock(member(element, slot), HAMMER2_RESOLVE_NEVER | how);
    }
    vote_again(cparent);
}

/* Return the parent with a reference. A chain without a parent stays locked. */
static hammer2_chain_t *unlock_child(hammer2_chain_t *child) {
    hammer2_chain_t *above = child->parent;

    if (above) {
        hammer2_chain_ref(above);
        hammer2_chain_unlock(child);
    }
    return above;
}

/* Return the parent. Try again if another client has moved the child. */
static hammer2_chain_t *lock_parent_and_child(hammer2_chain_t *above, hammer2_chain_t *child) {
    while (above) {
        hammer2_chain_lock(above, HAMMER2_RESOLVE_ALWAYS);
        hammer2_chain_lock(child, HAMMER2_RESOLVE_ALWAYS);
        hammer2_chain_drop(above);
        if (child->parent == above)
            break;
        hammer2_chain_unlock(above);
        above = unlock_child(child);
    }
    return above;
}

/* F38: remove the nodes that have the child in another directory. Return whether any directory has won. */
static bool vote_on_the_directory(hammer2_cluster_t *cparent, hammer2_cluster_t *cluster) {
    slots_t voters = error_free_members(cparent);

    if (!contains(voters, focus_slot(cluster))) /* F51: another soft master can decide */
        resolve_preferring(cluster, first_slot(voters & trusted(cluster) & soft_masters(cluster)));

    slots_t agreeing = winners(focus_slot(cluster), cparent, voters, is_same_directory);

    if (!agreeing)
        return false;
    FOR_EACH_SLOT(slot, voters & ~agreeing) {
        remove_members(cparent, only(slot));
        remove_members(cluster, only(slot));
    }
    return true;
}

hammer2_cluster_t *hammer2_cluster_parent(hammer2_cluster_t *cluster) {
    hammer2_cluster_t *cparent = hammer2_cluster_copy(cluster); /* its references keep the unlocked children alive */

    heed_marks(cluster);
    cparent->flags |= HAMMER2_CLUSTER_LOCKED;
    cparent->ddflag = 0;
    FOR_EACH_SLOT(slot, members(cluster)) { /* F39: unlock all children before locking any parent */
        cparent->array[slot].chain = unlock_child(member(cluster, slot));
    }
    FOR_EACH_SLOT(slot, members(cluster)) {
        cparent->array[slot].chain = lock_parent_and_child(member(cparent, slot), member(cluster, slot));
        hammer2_chain_drop(member(cluster, slot));
    }

    bool is_agreed = vote_on_the_directory(cparent, cluster);
    FOR_EACH_SLOT(slot, members(cparent)) {
        if (member(cparent, slot)->pmp != cluster->pmp)
            cparent->pmp = NULL; /* F40: above the root of a PFS are super-roots */
    }
    resolve_preferring(cparent, focus_slot(cluster));
    if (!is_agreed && !cparent->error)
        refuse(cparent);
    vote_again(cluster); /* F29: a child may have failed when it was locked again */
    return cparent;
}

/* ---- Searches */

hammer2_cluster_t *hammer2_cluster_lookup_init(hammer2_cluster_t *cparent, int flags) {
    hammer2_cluster_t *cluster = allocate_cluster(cparent->pmp, cparent->nchains);

    cluster->refs = 0; /* the lock adds the only reference, so a failed lock frees the cluster */
    FOR_EACH_SLOT(slot, members(cparent)) {
        cluster->array[slot].chain = member(cparent, slot);
    }

    int error = hammer2_cluster_lock(cluster, HAMMER2_RESOLVE_ALWAYS | shared_mode(flags));
    if (error) {
        cparent->error = error;
        return NULL;
    }
    return cluster;
}

void hammer2_cluster_lookup_done(hammer2_cluster_t *cparent) {
    if (cparent)
        hammer2_cluster_unlock(cparent);
}

static hammer2_key_t least_key(const hammer2_key_t *keys, slots_t slots) {
    hammer2_key_t least = slots ? HAMMER2_KEY_MAX : 0;

    FOR_EACH_SLOT(slot, slots) {
        if (keys[slot] < least)
            least = keys[slot];
    }
    return least;
}

/* Return the element, or release it and return NULL. If the nodes do not agree, the parent gets an error. */
static hammer2_cluster_t *vote_on_the_element(hammer2_cluster_t *cparent, hammer2_cluster_t *cluster, slots_t asked,
                                              const hammer2_key_t *next_keys, hammer2_key_t *key_next) {
    int focus = focus_slot(cparent);
    slots_t unreadable = asked & ~error_free_members(cparent); /* F33, F51: these nodes abstain */

    if (unreadable)
        vote_again(cparent); /* F51: another soft master can decide */

    slots_t agreeing = winners(focus_slot(cparent), cluster, asked & ~unreadable, is_same_element);

    if (agreeing && agreeing != asked) {
        slots_t outvoted = asked & ~unreadable & ~agreeing;

        remove_members(cluster, outvoted);
        remove_members(cluster, unreadable);
        remove_members(cparent, outvoted); /* F48: an unreadable one stays, because other keys may be readable */
        vote_again(cparent);
    }
    *key_next = least_key(next_keys, members(cluster)); /* F14: after a failed vote, it is behind the dispute */
    if (!agreeing) {
        remove_members(cluster, ALL_SLOTS);
        refuse(cparent);
    }

    resolve_preferring(cluster, focus);
    if (!members(cluster)) {
        cluster->flags &= ~HAMMER2_CLUSTER_LOCKED;
        hammer2_cluster_drop(cluster);
        return NULL;
    }
    cluster->ddflag = member(cluster, first_slot(agreeing))->bref.type == HAMMER2_BREF_TYPE_INODE;
    return cluster;
}

hammer2_cluster_t *hammer2_cluster_lookup(hammer2_cluster_t *cparent, hammer2_key_t *key_next, hammer2_key_t key_beg,
                                          hammer2_key_t key_end, int flags) {
    heed_marks(cparent);
    if (must_ascend(cparent, key_beg, key_end))
        restart_at_the_directory(cparent, NULL, flags);

    hammer2_cluster_t *cluster = allocate_cluster(cparent->pmp, cparent->nchains);
    hammer2_key_t next_keys[HAMMER2_MAXCLUSTER] = {0};
    slots_t asked = readable(cparent);

    if (!(flags & HAMMER2_LOOKUP_NOLOCK))
        cluster->flags |= HAMMER2_CLUSTER_LOCKED;
    FOR_EACH_SLOT(slot, asked) {
        hammer2_cluster_item_t *above = &cparent->array[slot];
        hammer2_chain_t *directory = above->chain;

        next_keys[slot] = *key_next;
        cluster->array[slot].chain =
            hammer2_chain_lookup(&above->chain, &next_keys[slot], key_beg, key_end, &above->cache_index, flags);
        follow_slot(cparent, slot, directory);
    }
    return vote_on_the_element(cparent, cluster, asked, next_keys, key_next);
}

hammer2_cluster_t *hammer2_cluster_next(hammer2_cluster_t *cparent, hammer2_cluster_t *cluster, hammer2_key_t *key_next,
                                        hammer2_key_t key_beg, hammer2_key_t key_end, int flags) {
    hammer2_key_t last_key = HAMMER2_KEY_MAX;
    bool is_embedded = false; /* a file with embedded data is its own only element */

    FOR_EACH_SLOT(slot, members(cluster)) {
        if (last_key_of(member(cluster, slot)) < last_key)
            last_key = last_key_of(member(cluster, slot));
        is_embedded |= member(cluster, slot) == member(cparent, slot);
    }
    heed_marks(cparent);
    if (must_ascend(cparent, last_key == HAMMER2_KEY_MAX ? last_key : last_key + 1, key_end))
        restart_at_the_directory(cparent, cluster, flags);

    hammer2_key_t next_keys[HAMMER2_MAXCLUSTER] = {0};
    slots_t asked = readable(cparent);

    if (last_key >= key_end || is_embedded)
        asked &= members(cluster);
    FOR_EACH_SLOT(slot, asked | members(cluster)) {
        hammer2_cluster_item_t *above = &cparent->array[slot];
        hammer2_chain_t *directory = above->chain, *element = member(cluster, slot), *found;
        hammer2_key_t *next_key = &next_keys[slot];

        if (!contains(asked, slot)) {
            remove_members(cluster, only(slot));
            continue;
        }
        *next_key = *key_next;
        if (element)
            found = hammer2_chain_next(&above->chain, element, next_key, key_beg, key_end, &above->cache_index, flags);
        else /* F49: a node that lacks the element joins the scan again */
            found = hammer2_chain_lookup(&above->chain, next_key, last_key + 1, key_end, &above->cache_index, flags);
        cluster->array[slot].chain = found;
        follow_slot(cluster, slot, element);
        follow_slot(cparent, slot, directory);
    }
    cluster->nchains = cparent->nchains;
    return vote_on_the_element(cparent, cluster, asked, next_keys, key_next);
}

/* ---- Attaching and detaching. A node must be writable in both clusters. */

/* F52: give the directory a new tid on all unmarked nodes, and not only on those that need an indirect block. */
static void begin_insertion(hammer2_trans_t *trans, hammer2_cluster_t *cparent, const hammer2_cluster_t *cluster) {
    if (cluster ? writable_under(cparent, cluster) : writable(cparent))
        hammer2_cluster_modify(trans, cparent, 0);
}

/* F53: an insertion may also have failed to write the element. */
static slots_t damaged_by_insertion(hammer2_cluster_t *cparent, hammer2_cluster_t *cluster, slots_t slots) {
    FOR_EACH_SLOT(slot, slots & members(cluster)) {
        note_damage(cparent, slot, member(cluster, slot));
    }
    return with_chain_error(cparent, slots) | with_chain_error(cluster, slots & members(cluster));
}

/* A failed node's directory lacks the element, so that node leaves the parent too. */
static int end_insertion(hammer2_cluster_t *cparent, hammer2_cluster_t *cluster, slots_t skipped, slots_t failed,
                         uint32_t granted) {
    remove_failed(cluster, skipped, failed);
    remove_failed(cparent, skipped, failed);
    vote_again(cparent);
    return end_write(cluster, granted);
}

/* Return the slots whose node is as it was before. */
static slots_t undo_creation(hammer2_trans_t *trans, hammer2_cluster_t *cluster, slots_t slots, int flags) {
    slots_t undone = 0;

    FOR_EACH_SLOT(slot, slots & members(cluster)) {
        hammer2_chain_t *chain = member(cluster, slot), *above = chain->parent;

        if (!above)
            continue;
        hammer2_chain_delete(trans, above, chain, flags);
        note_damage(cluster, slot, above);
        if (!chain->parent && !above->error)
            undone |= only(slot);
    }
    return undone;
}

int hammer2_cluster_create(hammer2_trans_t *trans, hammer2_cluster_t *cparent, hammer2_cluster_t **element,
                           hammer2_key_t key, int keybits, int type, size_t bytes, int flags) {
    hammer2_cluster_t *cluster = *element;
    bool is_new = cluster == NULL;
    uint32_t granted = cparent->flags & HAMMER2_CLUSTER_WROK;

    begin_insertion(trans, cparent, cluster);

    slots_t slots = writable(cparent), skipped = 0, failed = 0;

    if (is_new) {
        cluster = allocate_cluster(cparent->pmp, cparent->nchains);
        cluster->flags |= HAMMER2_CLUSTER_LOCKED;
        cluster->ddflag = type == HAMMER2_BREF_TYPE_INODE;
    } else {
        granted &= cluster->flags;
        slots = writable_under(cparent, cluster);
        skipped = writable(cluster) & ~slots;
        if (cluster->nchains < cparent->nchains)
            cluster->nchains = cparent->nchains;
    }
    FOR_EACH_SLOT(slot, slots) {
        hammer2_chain_t *directory = member(cparent, slot);

        if (hammer2_chain_create(trans, &cparent->array[slot].chain, &cluster->array[slot].chain, cparent->pmp, key,
                                 keybits, type, bytes, flags))
            failed |= only(slot);
        note_damage(cparent, slot, member(cparent, slot));
        follow_slot(cparent, slot, directory);
    }
    cluster->focus = member(cluster, focus_slot(cparent));

    slots_t damaged = damaged_by_insertion(cparent, cluster, slots);
    slots_t took = slots & ~failed & ~damaged;

    note_write(cparent, 0, damaged); /* before their locks are released */

    int error = end_insertion(cparent, cluster, skipped, failed | damaged, granted);

    if (!error) { /* only now is it certain that the creation stands */
        note_write(cparent, took, took | damaged);
        vote_again(cparent);
        error = end_write(cluster, granted);
    }
    if (!error) {
        *element = cluster;
        return 0;
    }

    slots_t undone = undo_creation(trans, cluster, slots, is_new ? HAMMER2_DELETE_PERMANENT : 0); /* F25 */
    note_write(cparent, 0, (took | damaged) & ~undone);
    vote_again(cluster);
    vote_again(cparent);
    if (is_new)
        hammer2_cluster_unlock(cluster);
    return cparent->error ? cparent->error : error;
}

int hammer2_cluster_rename(hammer2_trans_t *trans, hammer2_blockref_t *new_key, hammer2_cluster_t *cparent,
                           hammer2_cluster_t *cluster, int flags) {
    uint32_t granted = cluster->flags & cparent->flags & HAMMER2_CLUSTER_WROK;

    begin_insertion(trans, cparent, cluster);

    slots_t slots = writable_under(cparent, cluster);
    slots_t skipped = writable(cluster) & ~slots;
    slots_t failed = 0;

    FOR_EACH_SLOT(slot, slots) {
        hammer2_chain_t *directory = member(cparent, slot), *chain = member(cluster, slot);
        hammer2_blockref_t own = chain->bref;

        if (new_key) {
            own.key = new_key->key;
            own.keybits = new_key->keybits;
        }
        hammer2_chain_rename(trans, new_key ? &own : NULL, &cparent->array[slot].chain, chain, flags);
        note_damage(cparent, slot, member(cparent, slot));
        if (chain->parent != member(cparent, slot)) /* F27: the chain layer reports nothing */
            failed |= only(slot);
        follow_slot(cparent, slot, directory);
    }

    slots_t damaged = damaged_by_insertion(cparent, cluster, slots);
    slots_t took = slots & ~failed & ~damaged;

    note_write(cluster, took, took | damaged);
    return end_insertion(cparent, cluster, skipped, failed | damaged, granted);
}

int hammer2_cluster_delete(hammer2_trans_t *trans, hammer2_cluster_t *cparent, hammer2_cluster_t *cluster, int flags) {
    if (!cparent) {
        kprintf("delete: cparent is NULL\n");
        return HAMMER2_ERROR_INCOMPLETE;
    }

    uint32_t granted = cluster->flags & cparent->flags & HAMMER2_CLUSTER_WROK;
    slots_t slots = writable(cluster), parents = writable_under(cparent, cluster);
    slots_t took = 0, damaged = 0;

    FOR_EACH_SLOT(slot, slots) {
        hammer2_chain_t *directory = member(cparent, slot), *chain = member(cluster, slot);

        if (chain->parent != directory) {
            kprintf("delete: parent mismatch: %p is below %p, and not below %p\n", (void *)chain,
                    (void *)chain->parent, (void *)directory);
        } else if (contains(parents, slot)) {
            hammer2_chain_delete(trans, directory, chain, flags);
            note_damage(cparent, slot, directory);
            if (directory->error)
                damaged |= only(slot);
            else if (!chain->parent)
                took |= only(slot);
        }
    }
    note_write(cluster, took, took | damaged);
    remove_failed(cluster, 0, slots & ~took);
    vote_again(cparent);
    return end_write(cluster, granted);
}

/* ---- Snapshots. F28: every writable node takes its own. */

struct snapshot_root {
    hammer2_inode_t *ip;
    hammer2_cluster_t *cluster;
};

/* Return whether the root is ready for an edit. It may exist even if it is not. */
static bool create_root(hammer2_trans_t *trans, hammer2_dev_t *device, const char *name, struct snapshot_root *root) {
    struct vattr attributes;
    int error;

    VATTR_NULL(&attributes);
    attributes.va_type = VDIR;
    attributes.va_mode = 0755;
    root->ip = hammer2_inode_create(trans, device->spmp->iroot, &attributes, proc0.p_ucred, name, strlen(name),
                                    &root->cluster, HAMMER2_INSERT_PFSROOT, &error);
    return root->ip && hammer2_cluster_modify_ip(trans, root->ip, root->cluster, 0);
}

/* All nodes use the ids of the first root. */
static void fill_root(hammer2_chain_t *root, const hammer2_chain_t *source, const hammer2_chain_t *first) {
    hammer2_inode_data_t *data = &root->data->ipdata;

    root->bref.flags |= HAMMER2_BREF_FLAG_PFSROOT;
    data->op_flags |= HAMMER2_OPFLAG_PFSROOT;
    data->pfs_type = HAMMER2_PFSTYPE_MASTER;
    data->pfs_subtype = HAMMER2_PFSSUBTYPE_SNAPSHOT;
    if (root == first) {
        kern_uuidgen(&data->pfs_fsid, 1);
        kern_uuidgen(&data->pfs_clid, 1);
    } else {
        data->pfs_fsid = first->data->ipdata.pfs_fsid;
        data->pfs_clid = first->data->ipdata.pfs_clid;
    }
    data->u.blockset = source->data->ipdata.u.blockset;
    root->bref.mirror_tid = source->bref.mirror_tid; /* F42: with tid 0, it would look like an empty PFS */
}

static void destroy_root(hammer2_trans_t *trans, hammer2_cluster_t *root) {
    hammer2_cluster_t *above = hammer2_cluster_parent(root);

    FOR_EACH_SLOT(slot, trusted(above)) {
        hammer2_chain_delete(trans, member(above, slot), member(root, slot), HAMMER2_DELETE_PERMANENT);
        note_damage(above, slot, member(above, slot));
    }
    hammer2_cluster_unlock(above);
}

int hammer2_cluster_snapshot(hammer2_trans_t *trans, hammer2_cluster_t *cluster, hammer2_ioc_pfs_t *request) {
    kprintf("snapshot %s\n", request->name);
    hammer2_dirhash(request->name, strlen(request->name)); /* the original does not use the hash either */

    uint32_t granted = cluster->flags & HAMMER2_CLUSTER_WROK;
    hammer2_cluster_t *super_roots = hammer2_cluster_parent(cluster); /* F41: they are locked before the source */
    slots_t slots = writable_under(super_roots, cluster);
    slots_t skipped = writable(cluster) & ~slots;
    slots_t failed = 0;
    struct snapshot_root roots[HAMMER2_MAXCLUSTER] = {{NULL, NULL}};
    const hammer2_chain_t *first = NULL;

    granted &= cluster->flags;
    FOR_EACH_SLOT(slot, slots) {
        const hammer2_chain_t *source = member(cluster, slot);

        if (!source->data || !create_root(trans, source->hmp, request->name, &roots[slot])) {
            failed |= only(slot);
            continue;
        }

        hammer2_chain_t *root = roots[slot].cluster->focus;
        if (!first)
            first = root;
        fill_root(root, source, first);
        hammer2_flush(trans, root);
    }
    remove_failed(cluster, skipped, failed); /* the source has not changed, so no node is marked */

    int error = end_write(cluster, granted);
    FOR_EACH_SLOT(slot, slots) {
        if (!roots[slot].ip)
            continue;
        if (error || contains(failed, slot))
            destroy_root(trans, roots[slot].cluster);
        hammer2_inode_unlock_ex(roots[slot].ip, roots[slot].cluster);
    }
    hammer2_cluster_unlock(super_roots);
    return error;
}

/* ---- Loading */

/* A kernel must keep these in each iocb. The sample's has no room for them, and the test runs one load at a time. */
static struct {
    void (*deliver)(hammer2_iocb_t *iocb);
    slots_t untried;
} load;

static uint8_t zero_block[65536]; /* stands for a buffer of the I/O layer */

/* F30: return the members whose data is valid. */
static slots_t sources(const hammer2_cluster_t *cluster) {
    int focus = focus_slot(cluster);
    slots_t valid = 0, written = 0;

    if (decides_alone(cluster, focus)) {
        FOR_EACH_SLOT(slot, agreeing_with(focus, cluster, readable(cluster), is_same_version)) {
            if (decides_alone(cluster, slot))
                valid |= only(slot);
        }
    } else if (focus == NO_SLOT && soft_masters(cluster)) { /* F50: the other members lack the soft writes */
        valid = trusted(cluster) & soft_masters(cluster);
    } else {
        valid = trusted(cluster);
    }
    /* Until the next flush, a slave has the right tid and the old data. */
    FOR_EACH_SLOT(slot, valid) {
        if (member(cluster, slot)->flags & HAMMER2_CHAIN_MODIFIED)
            written |= only(slot);
    }
    return written ? written : valid;
}

static int fastest_source(const hammer2_cluster_t *cluster, slots_t slots) {
    FOR_EACH_SLOT(slot, slots) {
        if (member(cluster, slot)->data || (member(cluster, slot)->flags & HAMMER2_CHAIN_INITIAL))
            return slot;
    }
    return first_slot(slots);
}

static void try_next_member(hammer2_iocb_t *iocb) {
    int slot = fastest_source(iocb->cluster, load.untried);
    hammer2_chain_t *chain = member(iocb->cluster, slot);

    load.untried &= ~only(slot);
    iocb->chain = chain;
    iocb->lbase = slot;
    iocb->error = 0;
    iocb->dio = NULL;
    if (chain->data) {
        iocb->callback(iocb);
    } else if (chain->flags & HAMMER2_CHAIN_INITIAL) {
        iocb->dio = zero_block; /* F36: the block was never written */
        iocb->callback(iocb);
    } else {
        hammer2_adjreadcounter(&chain->bref, chain->bytes);
        hammer2_io_getblk(chain->hmp, chain->bref.data_off, chain->bytes, iocb);
    }
}

static void end_attempt(hammer2_iocb_t *iocb) {
    if (iocb->error && load.untried) {
        try_next_member(iocb);
        return;
    }
    if (iocb->error)
        iocb->chain = NULL;
    load.deliver(iocb);
}

void hammer2_cluster_load_async(hammer2_cluster_t *cluster, void (*callback)(hammer2_iocb_t *iocb), void *ptr) {
    hammer2_iocb_t *iocb = &cluster->iocb;

    *iocb = (hammer2_iocb_t){.callback = callback, .cluster = cluster, .ptr = ptr};
    load.deliver = callback;
    load.untried = sources(cluster);
    if (load.untried) {
        iocb->callback = end_attempt;
        try_next_member(iocb);
    } else {
        iocb->error = refusal_of(cluster);
        callback(iocb);
    }
}

/* ---- The connection to the oracle */

#include "hammer2_operations.h"

int main(void) {
    return h2o_serve("the repaired example in C", "1", "repaired");
}
