/*
 * The structures of the example port, and userland stand-ins for the kernel services that it uses.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#ifndef EXAMPLE_HAMMER2_H
#define EXAMPLE_HAMMER2_H

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- Stand-ins. A failed assertion must stop the program, or conform cannot see it. */

#define panic(text)	(fprintf(stderr, "panic: %s\n", text), abort())
#define KKASSERT(x)	((x) ? (void)0 : panic(#x))
#define kprintf		printf
/* There is one thread, so a sleep would never end. */
#define tsleep(ident, flags, name, ticks)	panic("sleeping in " name)
#define wakeup(ident)	((void)(ident))

/* ---- Constants */

#define HAMMER2_MAXCLUSTER		8
#define HAMMER2_KEY_MAX			0xFFFFFFFFFFFFFFFFULL
#define HAMMER2_TID_MAX			0xFFFFFFFFFFFFFFFFULL

#define HAMMER2_PFSTYPE_SLAVE		0x03
#define HAMMER2_PFSTYPE_SOFT_SLAVE	0x04
#define HAMMER2_PFSTYPE_SOFT_MASTER	0x05
#define HAMMER2_PFSTYPE_MASTER		0x06
#define HAMMER2_PFSTYPE_SUPROOT		0x08

#define HAMMER2_ERROR_EIO		0x00000001
#define HAMMER2_ERROR_ENOENT		0x00000040
#define HAMMER2_ERROR_EINPROGRESS	0x00000800
#define HAMMER2_ERROR_ABORTED		0x00001000
#define HAMMER2_ERROR_EDEADLK		0x00010000
#define HAMMER2_ERROR_ESRCH		0x00020000

#define HAMMER2_CITEM_INVALID		0x00000001
#define HAMMER2_CITEM_FEMOD		0x00000002
#define HAMMER2_CITEM_NULL		0x00000004

#define HAMMER2_CLUSTER_LOCKED		0x00000004
#define HAMMER2_CLUSTER_WRHARD		0x00000100
#define HAMMER2_CLUSTER_RDHARD		0x00000200
#define HAMMER2_CLUSTER_WRSOFT		0x00001000
#define HAMMER2_CLUSTER_RDSOFT		0x00002000
#define HAMMER2_CLUSTER_NOSOFT		0x00008000
#define HAMMER2_CLUSTER_MSYNCED		0x00010000
#define HAMMER2_CLUSTER_SSYNCED		0x00020000
#define HAMMER2_CLUSTER_ZFLAGS		0x00033300

#define HAMMER2_BREF_TYPE_INODE		1
#define HAMMER2_CHAIN_PFSBOUNDARY	0x00400000
#define HAMMER2_CHECK_NULL		0x00000001

#define HAMMER2_XOPFIFO			16
#define HAMMER2_XOPFIFO_MASK		(HAMMER2_XOPFIFO - 1)
#define HAMMER2_XOPMASK_CLUSTER		0x000000FFU
#define HAMMER2_XOPMASK_VOP		0x80000000U
#define HAMMER2_XOP_COLLECT_NOWAIT	0x00000001
#define HAMMER2_XOP_COLLECT_WAITALL	0x00000002

/* ---- Structures */

typedef uint64_t hammer2_key_t;
typedef uint64_t hammer2_tid_t;

typedef struct hammer2_blockref {
	uint8_t			type;
	uint8_t			keybits;
	hammer2_key_t		key;
	hammer2_tid_t		modify_tid;
} hammer2_blockref_t;

typedef struct hammer2_chain {
	hammer2_blockref_t	bref;
	unsigned int		bytes;
	unsigned int		flags;
	unsigned int		refs;
	int			error;
} hammer2_chain_t;

typedef struct hammer2_pfs {
	uint8_t			pfs_types[HAMMER2_MAXCLUSTER];
	uint8_t			pfs_nmasters;
} hammer2_pfs_t;

typedef struct hammer2_cluster_item {
	hammer2_chain_t		*chain;
	int			error;
	uint32_t		flags;
} hammer2_cluster_item_t;

typedef struct hammer2_cluster {
	hammer2_pfs_t		*pmp;
	int			nchains;
	hammer2_cluster_item_t	array[HAMMER2_MAXCLUSTER];
	hammer2_chain_t		*focus;
	int			focus_index;
	int			error;
	uint32_t		flags;
	int			ddflag;
} hammer2_cluster_t;

typedef struct hammer2_xop_fifo {
	hammer2_chain_t		*array[HAMMER2_XOPFIFO];
	int			errors[HAMMER2_XOPFIFO];
	int			ri, wi;		/* entries read and written so far */
} hammer2_xop_fifo_t;

typedef struct hammer2_xop_head {
	hammer2_cluster_t	cluster;
	uint64_t		run_mask;	/* the caller and the nodes that have not left */
	uint64_t		chk_mask;	/* the nodes that were started */
	hammer2_key_t		collect_key;
	int			past_max;	/* with REPAIRED: the largest key is decided */
	hammer2_xop_fifo_t	collect[HAMMER2_MAXCLUSTER];
} hammer2_xop_head_t;

#define hammer2_chain_ref_hold(chain)		((void)++(chain)->refs)
#define hammer2_chain_drop_unhold(chain)	((void)--(chain)->refs)

int hammer2_cluster_check(hammer2_cluster_t *cluster, hammer2_key_t key, int flags);
int hammer2_xop_feed(hammer2_xop_head_t *xop, hammer2_chain_t *chain, int clindex, int error);
int hammer2_xop_collect(hammer2_xop_head_t *xop, int flags);

#endif
