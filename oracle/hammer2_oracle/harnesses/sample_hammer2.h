/*
 * Sample types, constants and prototypes for a port of the cluster operations of 2015.
 *
 * They have only what the operations and hammer2_operations.h use, with the values of section 3 of FORMAT.md.
 * Use this file as it is, or as a list of what your own header must declare.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#ifndef SAMPLE_HAMMER2_H
#define SAMPLE_HAMMER2_H

#include <sys/types.h>

#include "h2o_kernel.h"

#ifndef u_int
typedef unsigned int u_int; /* strict C99 hides it */
#endif

/* ---- Constants */

#define HAMMER2_MAXCLUSTER 8
#define HAMMER2_KEY_MAX UINT64_MAX
#define HAMMER2_TID_MAX UINT64_MAX
#define HAMMER2_OFF_MASK_RADIX UINT64_C(0x3F)
#define HAMMER2_ENC_CHECK(algorithm) (((algorithm) & 0x0F) << 4)

#define HAMMER2_PFSTYPE_NONE 0
#define HAMMER2_PFSTYPE_CACHE 1
#define HAMMER2_PFSTYPE_COPY 2
#define HAMMER2_PFSTYPE_SLAVE 3
#define HAMMER2_PFSTYPE_SOFT_SLAVE 4
#define HAMMER2_PFSTYPE_SOFT_MASTER 5
#define HAMMER2_PFSTYPE_MASTER 6
#define HAMMER2_PFSTYPE_SUPROOT 8
#define HAMMER2_PFSSUBTYPE_SNAPSHOT 1

#define HAMMER2_BREF_TYPE_EMPTY 0
#define HAMMER2_BREF_TYPE_INODE 1
#define HAMMER2_BREF_TYPE_INDIRECT 2
#define HAMMER2_BREF_TYPE_DATA 3
#define HAMMER2_BREF_TYPE_FREEMAP_NODE 5
#define HAMMER2_BREF_TYPE_FREEMAP_LEAF 6
#define HAMMER2_BREF_TYPE_FREEMAP 254
#define HAMMER2_BREF_TYPE_VOLUME 255
#define HAMMER2_BREF_FLAG_PFSROOT 0x01

#define HAMMER2_CLUSTER_INODE 0x0001
#define HAMMER2_CLUSTER_NOSYNC 0x0002
#define HAMMER2_CLUSTER_LOCKED 0x0004
#define HAMMER2_CLUSTER_WRHARD 0x0100
#define HAMMER2_CLUSTER_RDHARD 0x0200
#define HAMMER2_CLUSTER_WRSOFT 0x0400
#define HAMMER2_CLUSTER_RDSOFT 0x0800
#define HAMMER2_CLUSTER_MSYNCED 0x1000
#define HAMMER2_CLUSTER_SSYNCED 0x2000
#define HAMMER2_CLUSTER_ZFLAGS 0x3F00
#define HAMMER2_CLUSTER_RDOK (HAMMER2_CLUSTER_RDHARD | HAMMER2_CLUSTER_RDSOFT)
#define HAMMER2_CLUSTER_WROK (HAMMER2_CLUSTER_WRHARD | HAMMER2_CLUSTER_WRSOFT)

#define HAMMER2_CHAIN_MODIFIED 0x000001
#define HAMMER2_CHAIN_UNLINKED 0x000008
#define HAMMER2_CHAIN_DELETED 0x000010
#define HAMMER2_CHAIN_INITIAL 0x000020
#define HAMMER2_CHAIN_PFSBOUNDARY 0x400000
#define HAMMER2_CHAIN_DAMAGED 0x40000000 /* only with the repair marked_nodes */

#define HAMMER2_ERROR_NONE 0
#define HAMMER2_ERROR_IO 1
#define HAMMER2_ERROR_CHECK 2
#define HAMMER2_ERROR_INCOMPLETE 3
#define HAMMER2_ERROR_NO_ROOM 4 /* the original lacks these two */
#define HAMMER2_ERROR_WRITES_LOST 5

#define HAMMER2_RESOLVE_NEVER 1
#define HAMMER2_RESOLVE_MAYBE 2
#define HAMMER2_RESOLVE_ALWAYS 3
#define HAMMER2_RESOLVE_MASK 0x0F
#define HAMMER2_RESOLVE_SHARED 0x10
#define HAMMER2_RESOLVE_NOREF 0x20
#define HAMMER2_RESOLVE_RDONLY 0x40

#define HAMMER2_LOOKUP_NOLOCK 0x001
#define HAMMER2_LOOKUP_NODATA 0x002
#define HAMMER2_LOOKUP_SHARED 0x100
#define HAMMER2_LOOKUP_MATCHIND 0x200
#define HAMMER2_LOOKUP_ALWAYS 0x800

#define HAMMER2_MODIFY_OPTDATA 0x02
#define HAMMER2_DELETE_PERMANENT 0x01
#define HAMMER2_INSERT_PFSROOT 0x04
#define HAMMER2_OPFLAG_DIRECTDATA 0x01
#define HAMMER2_OPFLAG_PFSROOT 0x02
#define HAMMER2_INODE_MODIFIED 0x01

/* ---- The kernel's types. Only snapshot needs those after the first. */

struct vnode;
struct ucred;

struct uuid {
    uint8_t bytes[16];
};

struct vattr {
    int va_type;
    int va_mode;
};

#define VDIR 2
#define VATTR_NULL(attributes) ((void)memset(attributes, 0xFF, sizeof(struct vattr)))

/* The process whose credentials create a snapshot. They are opaque, so any address can stand for them. */
#define H2O_CREDENTIALS ((struct ucred *)0x1000)
struct sample_process {
    struct ucred *p_ucred;
};
#define proc0 ((struct sample_process){H2O_CREDENTIALS})

/* ---- On disk. The oracle compares bytes, so the offsets in an inode matter. */

typedef uint64_t hammer2_key_t;
typedef uint64_t hammer2_tid_t;
typedef uint64_t hammer2_off_t;

typedef struct hammer2_blockref {
    uint8_t type;
    uint8_t methods;
    uint8_t copyid;
    uint8_t keybits;
    uint8_t vradix;
    uint8_t flags;
    hammer2_key_t key;
    hammer2_tid_t mirror_tid;
    hammer2_tid_t modify_tid;
    hammer2_off_t data_off;
} hammer2_blockref_t;

typedef struct hammer2_blockset {
    uint8_t bytes[512];
} hammer2_blockset_t;

typedef struct hammer2_inode_data {
    uint8_t unused_000[0x003];
    uint8_t pfs_subtype;
    uint8_t unused_004[0x051 - 0x004];
    uint8_t op_flags;
    uint8_t unused_052[0x087 - 0x052];
    uint8_t pfs_type;
    uint8_t unused_088[0x090 - 0x088];
    struct uuid pfs_clid;
    struct uuid pfs_fsid;
    uint8_t unused_0b0[0x200 - 0x0B0];
    union {
        hammer2_blockset_t blockset;
        uint8_t data[512];
    } u;
} hammer2_inode_data_t;

/* A chain's data has at least this size, and otherwise that of the chain. */
typedef union hammer2_media_data {
    hammer2_inode_data_t ipdata;
} hammer2_media_data_t;

/* ---- In memory */

typedef struct hammer2_inode {
    uint32_t flags;
    struct vnode *vp;
} hammer2_inode_t;

typedef struct hammer2_pfs {
    uint8_t pfs_types[HAMMER2_MAXCLUSTER];
    uint8_t pfs_nmasters;
    hammer2_inode_t *iroot;
    uint8_t behind; /* only for the repair marked_nodes: bit i is set if the node of slot i is marked */
    hammer2_tid_t tid; /* only for the recovery: the tid of the last flush */
    uint8_t unflushed; /* only for heal: the nodes that have taken a write which no quorum has stored yet */
    uint8_t dropped;   /* those of them that have been mounted since */
    uint8_t is_new;    /* this client has found all masters and slaves blank */
} hammer2_pfs_t;

#define H2O_BEHIND(pfs) ((pfs)->behind) /* where the harness finds the marks */
#define H2O_TID(pfs) ((pfs)->tid)
#define H2O_UNFLUSHED(pfs) ((pfs)->unflushed)
#define H2O_DROPPED(pfs) ((pfs)->dropped)
#define H2O_IS_NEW(pfs) ((pfs)->is_new)

typedef struct hammer2_dev {
    hammer2_pfs_t *spmp;
} hammer2_dev_t;

typedef struct hammer2_trans {
    hammer2_pfs_t *pmp;
} hammer2_trans_t;

typedef struct hammer2_chain {
    hammer2_blockref_t bref;
    struct hammer2_chain *parent;
    hammer2_dev_t *hmp;
    hammer2_pfs_t *pmp;
    hammer2_media_data_t *data;
    uint32_t bytes;
    uint32_t flags;
    int refs;
    int error;
} hammer2_chain_t;

/* Only load_async needs this. */
typedef struct hammer2_iocb {
    void (*callback)(struct hammer2_iocb *iocb);
    struct hammer2_cluster *cluster;
    hammer2_chain_t *chain;
    void *dio;
    void *ptr;
    int64_t lbase;
    uint32_t flags;
    int error;
    /* The repaired load_async stores its own callback above, to try the next member after a failed read. */
    void (*deliver)(struct hammer2_iocb *iocb); /* the caller's callback */
    unsigned untried;                           /* bit i is set if slot i is still to be tried */
    unsigned in_memory;                         /* those that need no read, and are tried first */
} hammer2_iocb_t;

typedef struct hammer2_cluster_item {
    hammer2_chain_t *chain;
    int cache_index;
} hammer2_cluster_item_t;

typedef struct hammer2_cluster {
    hammer2_pfs_t *pmp;
    hammer2_chain_t *focus;
    hammer2_cluster_item_t array[HAMMER2_MAXCLUSTER];
    int nchains;
    int refs;
    uint32_t flags;
    int error;
    int ddflag;
    hammer2_iocb_t iocb;
} hammer2_cluster_t;

/* Only snapshot needs this. */
typedef struct hammer2_ioc_pfs {
    char name[256];
} hammer2_ioc_pfs_t;

/* ---- The layers below, which hammer2_operations.h defines */

/* All their types are declared, so snapshot and load_async link even if H2O_OPERATIONS leaves them out. */
#define H2O_ALL_STAND_INS 1

void hammer2_chain_ref(hammer2_chain_t *chain);
void hammer2_chain_drop(hammer2_chain_t *chain);
void hammer2_chain_lock(hammer2_chain_t *chain, int how);
void hammer2_chain_unlock(hammer2_chain_t *chain);
hammer2_chain_t *hammer2_chain_lookup(hammer2_chain_t **parent, hammer2_key_t *key_next, hammer2_key_t key_beg,
                                      hammer2_key_t key_end, int *cache_index, int flags);
hammer2_chain_t *hammer2_chain_next(hammer2_chain_t **parent, hammer2_chain_t *chain, hammer2_key_t *key_next,
                                    hammer2_key_t key_beg, hammer2_key_t key_end, int *cache_index, int flags);
int hammer2_chain_has_room(hammer2_chain_t *chain, int is_delete); /* only a repaired port reserves space */
int hammer2_chain_create(hammer2_trans_t *trans, hammer2_chain_t **parent, hammer2_chain_t **chain, hammer2_pfs_t *pmp,
                         hammer2_key_t key, int keybits, int type, size_t bytes, int flags);
void hammer2_chain_rename(hammer2_trans_t *trans, hammer2_blockref_t *bref, hammer2_chain_t **parent,
                          hammer2_chain_t *chain, int flags);
void hammer2_chain_delete(hammer2_trans_t *trans, hammer2_chain_t *parent, hammer2_chain_t *chain, int flags);
void hammer2_chain_modify(hammer2_trans_t *trans, hammer2_chain_t *chain, int flags);
void hammer2_chain_resize(hammer2_trans_t *trans, hammer2_inode_t *ip, hammer2_chain_t *parent, hammer2_chain_t *chain,
                          int nradix, int flags);
void hammer2_chain_setflush(hammer2_trans_t *trans, hammer2_chain_t *chain);
void hammer2_flush(hammer2_trans_t *trans, hammer2_chain_t *chain);
void hammer2_inode_repoint(hammer2_inode_t *ip, hammer2_inode_t *pip, hammer2_cluster_t *cluster);
void vsetisdirty(struct vnode *vnode);
hammer2_inode_t *hammer2_inode_create(hammer2_trans_t *trans, hammer2_inode_t *directory, struct vattr *attributes,
                                      struct ucred *credentials, const char *name, size_t name_len,
                                      hammer2_cluster_t **cluster, int flags, int *error);
void hammer2_inode_unlock_ex(hammer2_inode_t *ip, hammer2_cluster_t *cluster);
hammer2_key_t hammer2_dirhash(const void *name, size_t name_len);
void kern_uuidgen(struct uuid *store, int count);
void hammer2_adjreadcounter(hammer2_blockref_t *bref, size_t bytes);
void hammer2_io_getblk(hammer2_dev_t *hmp, int64_t data_off, int bytes, hammer2_iocb_t *iocb);

/* ---- The operations, which the port defines */

int hammer2_cluster_need_resize(hammer2_cluster_t *cluster, int bytes);
uint8_t hammer2_cluster_type(hammer2_cluster_t *cluster);
int hammer2_cluster_modified(hammer2_cluster_t *cluster);
void hammer2_cluster_bref(hammer2_cluster_t *cluster, hammer2_blockref_t *result);
int hammer2_cluster_isunlinked(hammer2_cluster_t *cluster);
void hammer2_cluster_set_chainflags(hammer2_cluster_t *cluster, uint32_t flags);
void hammer2_cluster_clr_chainflags(hammer2_cluster_t *cluster, uint32_t flags);
void hammer2_cluster_setflush(hammer2_trans_t *trans, hammer2_cluster_t *cluster);
void hammer2_cluster_setmethod_check(hammer2_trans_t *trans, hammer2_cluster_t *cluster, int check_algo);

hammer2_cluster_t *hammer2_cluster_from_chain(hammer2_chain_t *chain);
void hammer2_cluster_ref(hammer2_cluster_t *cluster);
void hammer2_cluster_drop(hammer2_cluster_t *cluster);
void hammer2_cluster_wait(hammer2_cluster_t *cluster);
hammer2_cluster_t *hammer2_cluster_copy(hammer2_cluster_t *cluster);
#ifdef H2O_RETURNS_ERRORS
#define H2O_ERROR int
#else
#define H2O_ERROR void /* as in the original */
#endif

H2O_ERROR hammer2_cluster_lock(hammer2_cluster_t *cluster, int how);
void hammer2_cluster_unlock(hammer2_cluster_t *cluster);
void hammer2_cluster_resolve(hammer2_cluster_t *cluster);

H2O_ERROR hammer2_cluster_resize(hammer2_trans_t *trans, hammer2_inode_t *ip, hammer2_cluster_t *cparent,
                                 hammer2_cluster_t *cluster, int nradix, int flags);
H2O_ERROR hammer2_cluster_modify(hammer2_trans_t *trans, hammer2_cluster_t *cluster, int flags);
hammer2_inode_data_t *hammer2_cluster_modify_ip(hammer2_trans_t *trans, hammer2_inode_t *ip, hammer2_cluster_t *cluster,
                                                int flags);
H2O_ERROR hammer2_cluster_modsync(hammer2_cluster_t *cluster);

hammer2_cluster_t *hammer2_cluster_lookup_init(hammer2_cluster_t *cparent, int flags);
void hammer2_cluster_lookup_done(hammer2_cluster_t *cparent);
hammer2_cluster_t *hammer2_cluster_lookup(hammer2_cluster_t *cparent, hammer2_key_t *key_next, hammer2_key_t key_beg,
                                          hammer2_key_t key_end, int flags);
hammer2_cluster_t *hammer2_cluster_next(hammer2_cluster_t *cparent, hammer2_cluster_t *cluster, hammer2_key_t *key_next,
                                        hammer2_key_t key_beg, hammer2_key_t key_end, int flags);
hammer2_cluster_t *hammer2_cluster_parent(hammer2_cluster_t *cluster);

int hammer2_cluster_create(hammer2_trans_t *trans, hammer2_cluster_t *cparent, hammer2_cluster_t **cluster,
                           hammer2_key_t key, int keybits, int type, size_t bytes, int flags);
H2O_ERROR hammer2_cluster_rename(hammer2_trans_t *trans, hammer2_blockref_t *new_key, hammer2_cluster_t *cparent,
                                 hammer2_cluster_t *cluster, int flags);
H2O_ERROR hammer2_cluster_delete(hammer2_trans_t *trans, hammer2_cluster_t *cparent, hammer2_cluster_t *cluster,
                                 int flags);
#ifdef H2O_WITH_MOVE
int hammer2_cluster_move(hammer2_trans_t *trans, hammer2_blockref_t *new_key, hammer2_cluster_t *source,
                         hammer2_cluster_t *target, hammer2_cluster_t *cluster, int flags);
#endif
int hammer2_cluster_snapshot(hammer2_trans_t *trans, hammer2_cluster_t *cluster, hammer2_ioc_pfs_t *request);

const hammer2_media_data_t *hammer2_cluster_rdata(hammer2_cluster_t *cluster);
hammer2_media_data_t *hammer2_cluster_wdata(hammer2_cluster_t *cluster);
void hammer2_cluster_load_async(hammer2_cluster_t *cluster, void (*callback)(hammer2_iocb_t *iocb), void *ptr);

/* ---- The recovery. An int that is returned is an error or 0. */

#ifdef H2O_RECOVERY
#define HAMMER2_EPOCH (UINT64_C(1) << 32) /* the upper half of a tid counts mounts */
#define HAMMER2_BLANK 0                   /* the root's tid on a disk that is formatted, and not yet filled */

/* The harness defines these, which are Disks in the plain port. During each, it may report a disconnect. */
int hammer2_disk_sync(hammer2_pfs_t *pfs, int slot, hammer2_tid_t tid);
int hammer2_disk_copy(hammer2_pfs_t *pfs, int source, int slot);
int hammer2_disk_remount(hammer2_pfs_t *pfs, int slot);
void hammer2_disk_retire(hammer2_pfs_t *pfs, int slot);
hammer2_tid_t hammer2_disk_root_tid(hammer2_pfs_t *pfs, int slot);
hammer2_tid_t hammer2_disk_volume_tid(hammer2_pfs_t *pfs, int slot);
int hammer2_disk_promise(hammer2_pfs_t *pfs, int slot, hammer2_tid_t tid);
int hammer2_disk_restamp(hammer2_pfs_t *pfs, int slot, hammer2_tid_t tid);

/* The port defines these, which are failures.py and healing.py. */
void hammer2_recovery_disconnect(hammer2_pfs_t *pfs, int slot);
int hammer2_recovery_flush(hammer2_pfs_t *pfs, int is_soft);
int hammer2_recovery_resync(hammer2_pfs_t *pfs, int slot);
int hammer2_recovery_mount(hammer2_pfs_t *pfs, int is_soft);
#ifdef H2O_WITH_HEAL
int hammer2_recovery_heal(hammer2_pfs_t *pfs, int is_soft);
#endif
#endif

#endif
