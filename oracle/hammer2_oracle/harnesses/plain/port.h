/*
 * The functions that the files of this port share. sample_hammer2.h declares the operations and the recovery.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#ifndef PORT_H
#define PORT_H

#include "structures.h"

/* ---- vote.c */

/* A node's answer in a vote. All zeros stand for "no such element". */
typedef struct answer {
    bool is_present;
    int type;
    hammer2_key_t key;
    int keybits;
    uint32_t bytes;
    hammer2_tid_t tid;
} answer_t;

bool decides_alone(const hammer2_cluster_t *cluster, int slot);
answer_t identity_of(const hammer2_chain_t *chain);
bool is_quorum(const hammer2_cluster_t *cluster, slots_t slots);
slots_t winners(const hammer2_cluster_t *cluster, slots_t voters, const answer_t *answers);
slots_t trusted(const hammer2_cluster_t *cluster);
void resolve(hammer2_cluster_t *cluster, int preferred);
slots_t usable(const hammer2_cluster_t *cluster, uint32_t access);
void heed_marks(hammer2_cluster_t *cluster);
void refuse(hammer2_cluster_t *cluster);

/* ---- marks.c */

slots_t hard_nodes(const hammer2_pfs_t *pfs);
slots_t soft_nodes(const hammer2_pfs_t *pfs);
void note_write(hammer2_pfs_t *pfs, slots_t took, slots_t touched);
void note_damage(const hammer2_cluster_t *cluster, int slot, hammer2_chain_t *written);

/* ---- locking.c */

hammer2_cluster_t *allocate_like(const hammer2_cluster_t *model);
void remove_members(hammer2_cluster_t *cluster, slots_t slots);
void carry_references(hammer2_cluster_t *cluster, int slot, hammer2_chain_t *previous);

/* ---- writes.c */

void remove_failed(hammer2_cluster_t *cluster, slots_t failed);
int end_write(hammer2_cluster_t *cluster, uint32_t granted);
slots_t full_nodes(const hammer2_cluster_t *cluster, slots_t slots, bool is_delete);
bool lacks_room(const hammer2_cluster_t *cluster, slots_t slots, slots_t full);
int modify(hammer2_trans_t *trans, hammer2_cluster_t *cluster, int flags, slots_t needed);
bool is_enough(const hammer2_cluster_t *cluster, slots_t slots);
slots_t writable_under(const hammer2_cluster_t *cparent, const hammer2_cluster_t *cluster);

/* ---- ascent.c */

int shared_mode(int flags);
bool must_ascend(const hammer2_cluster_t *cparent, hammer2_key_t key_beg, hammer2_key_t key_end);
void restart_at_the_directory(hammer2_cluster_t *cparent, hammer2_cluster_t *element, int flags);

/* ---- failures.c */

/* The tid of the root on each of some nodes. */
typedef struct roots {
    slots_t slots;
    hammer2_tid_t tids[HAMMER2_MAXCLUSTER];
} roots_t;

slots_t masters_of(const hammer2_pfs_t *pfs, bool is_soft);
slots_t nodes_of(const hammer2_pfs_t *pfs, bool is_soft);
bool has_quorum(const hammer2_pfs_t *pfs, bool is_soft);
bool can_mount(const hammer2_pfs_t *pfs, bool is_soft, int voters);
int store(hammer2_pfs_t *pfs, bool is_soft);
roots_t read_roots(hammer2_pfs_t *pfs, slots_t slots);
roots_t filled(roots_t roots);
int mount_without(hammer2_pfs_t *pfs, bool is_soft, slots_t absent);

#endif
