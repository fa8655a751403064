//! An example port: three operations of locking.py, and the recovery of failures.py. Add your own here.
//!
//! The recovery lacks what conform cannot test: heal, the report of dropped writes, and a first mount of blank disks.
//!
//! SPDX-License-Identifier: BSD-3-Clause

use std::rc::Rc;

use hammer2_conform::*;

fn main() {
    serve::<Example>("example", "1.0");
}

struct Example;

impl Port for Example {
    const OPERATIONS: &'static [&'static str] = &["copy", "ref", "drop"];
    const HAS_RECOVERY: bool = true;

    /// Return an unlocked cluster of the same members.
    fn copy(below: &dyn Below, cluster: &Cluster) -> Rc<Cluster> {
        let duplicate = below.kmalloc();
        duplicate.pmp.set(cluster.pmp.get());
        duplicate.nchains.set(cluster.nchains.get());
        duplicate.ddflag.set(cluster.ddflag.get());
        duplicate.refs.set(1);
        for (slot, chain) in cluster.members() {
            below.chain_ref(&chain);
            duplicate.array[slot].chain.set(Some(chain));
        }
        duplicate
    }

    fn r#ref(below: &dyn Below, cluster: &Cluster) {
        cluster.refs.set(cluster.refs.get() + 1);
        for (_, chain) in cluster.members() {
            below.chain_ref(&chain);
        }
    }

    fn drop(below: &dyn Below, cluster: &Cluster) {
        for (_, chain) in cluster.members() {
            below.chain_drop(&chain);
        }
        release(below, cluster);
    }

    /// A node that has gone may have lost what it had not flushed.
    fn disconnect(pfs: &Pfs, slot: usize) {
        mark(pfs, Slots::only(slot));
    }

    /// Make the accepted writes durable. Return 0 if a quorum has stored them.
    fn flush(disks: &dyn Disks, pfs: &Pfs, is_soft: bool) -> i32 {
        let masters = masters_of(pfs, is_soft);
        let tid = next_tid(disks, pfs, is_soft);
        for slot in masters.iter() {
            // Look only now, because a node can disconnect while an earlier one is flushed.
            if !pfs.behind.get().contains(slot) && disks.sync(slot, tid) != 0 {
                mark(pfs, Slots::only(slot));
            }
        }
        let quorum = if is_soft { 1 } else { majority(pfs) };
        if (masters - pfs.behind.get()).len() < quorum {
            return Error::INCOMPLETE;
        }
        0
    }

    /// Make a node a copy of an unmarked master, and clear its mark.
    fn resync(disks: &dyn Disks, pfs: &Pfs, slot: usize) -> i32 {
        let is_soft = nodes_of(pfs, true).contains(slot);
        Self::flush(disks, pfs, is_soft); // the copy reads a disk; go on without a quorum, which may need this node
        let sources = masters_of(pfs, is_soft) - pfs.behind.get();
        for source in (sources - Slots::only(slot)).iter() {
            if disks.copy(source, slot) != 0 {
                continue; // the source may have a bad block, and a failed read marks nobody
            }
            mark(pfs, Slots::only(slot)); // its memory no longer fits its disk
            let error = remount(disks, slot);
            if error == 0 {
                unmark(pfs, slot);
            }
            return error;
        }
        Error::INCOMPLETE
    }

    /// Start from the disks, and mark all nodes but the newest masters.
    fn mount(disks: &dyn Disks, pfs: &Pfs, is_soft: bool) -> i32 {
        mark(pfs, nodes_of(pfs, is_soft));
        let masters = masters_of(pfs, is_soft);
        let mut tids = Vec::new();
        for slot in masters.iter() {
            if remount(disks, slot) == 0 {
                tids.push((slot, disks.root_tid(slot)));
            }
        }
        if !is_soft {
            return recover(disks, pfs, tids);
        }
        if tids.len() < masters.len() {
            return Error::INCOMPLETE; // the missing one may have the only copy of a flush
        }
        if tids.is_empty() {
            return 0;
        }
        unmark_newest(disks, pfs, &tids, newest(&tids).0 + 1)
    }
}

/// Count one reference less, and free the cluster with its last one.
fn release(below: &dyn Below, cluster: &Cluster) {
    cluster.refs.set(cluster.refs.get() - 1);
    if cluster.refs.get() == 0 {
        below.kfree(cluster);
    }
}

fn mark(pfs: &Pfs, slots: Slots) {
    pfs.behind.set(pfs.behind.get() | slots);
}

fn unmark(pfs: &Pfs, slot: usize) {
    pfs.behind.set(pfs.behind.get() - Slots::only(slot));
}

fn nodes_with(pfs: &Pfs, roles: &[u8]) -> Slots {
    (0..MAXCLUSTER).filter(|&slot| roles.contains(&pfs.types[slot])).collect()
}

fn masters_of(pfs: &Pfs, is_soft: bool) -> Slots {
    nodes_with(pfs, &[if is_soft { PfsType::SOFT_MASTER } else { PfsType::MASTER }])
}

/// Return those masters and their slaves. Without a soft master, a soft slave is a copy of the masters.
fn nodes_of(pfs: &Pfs, is_soft: bool) -> Slots {
    let hard = nodes_with(pfs, &[PfsType::MASTER, PfsType::SLAVE]);
    let soft = nodes_with(pfs, &[PfsType::SOFT_MASTER, PfsType::SOFT_SLAVE]);
    match (is_soft, pfs.types.contains(&PfsType::SOFT_MASTER)) {
        (true, true) => soft,
        (true, false) => Slots::NONE,
        (false, true) => hard,
        (false, false) => hard | soft,
    }
}

/// The stored count may be too low, and a master may have no slot.
fn majority(pfs: &Pfs) -> usize {
    masters_of(pfs, false).len().max(pfs.nmasters) / 2 + 1
}

/// Soft masters need no epoch, because a mount reads them all.
fn next_tid(disks: &dyn Disks, pfs: &Pfs, is_soft: bool) -> u64 {
    if is_soft {
        let unmarked = masters_of(pfs, is_soft) - pfs.behind.get();
        return unmarked.iter().map(|slot| disks.root_tid(slot)).fold(0, u64::max) + 1;
    }
    pfs.tid.set(pfs.tid.get() + 1);
    pfs.tid.get()
}

/// Other clusters may still refer to the node's old chains, so retire those. A blank disk has no vote.
fn remount(disks: &dyn Disks, slot: usize) -> i32 {
    let error = disks.remount(slot);
    if error != 0 {
        return error;
    }
    disks.retire(slot);
    if disks.root_tid(slot) == BLANK {
        return Error::INCOMPLETE;
    }
    0
}

/// Return the highest tid, and the slots that have it.
fn newest(tids: &[(usize, u64)]) -> (u64, Slots) {
    let highest = tids.iter().map(|&(_, tid)| tid).max().unwrap_or(0);
    (highest, tids.iter().filter(|&&(_, tid)| tid == highest).map(|&(slot, _)| slot).collect())
}

/// Win a new epoch from a majority of the masters, whose roots have these tids, and unmark the newest of them.
fn recover(disks: &dyn Disks, pfs: &Pfs, mut voters: Vec<(usize, u64)>) -> i32 {
    let highest = voters.iter().map(|&(slot, _)| disks.volume_tid(slot)).fold(pfs.tid.get(), u64::max);
    let first = (highest / EPOCH + 1) * EPOCH; // above all tids of the absent masters too
    voters.retain(|&(slot, _)| disks.promise(slot, first) == 0);
    if voters.len() < majority(pfs) {
        return Error::INCOMPLETE;
    }
    pfs.tid.set(first);
    unmark_newest(disks, pfs, &voters, first)
}

/// Restamp the voters with the highest root, and unmark them.
fn unmark_newest(disks: &dyn Disks, pfs: &Pfs, voters: &[(usize, u64)], first: u64) -> i32 {
    let (_, slots) = newest(voters);
    for slot in slots.iter() {
        // Without the restamp, a failed flush on an absent master could win later.
        if disks.restamp(slot, first) == 0 {
            unmark(pfs, slot);
        }
    }
    if slots.is_subset(pfs.behind.get()) {
        return Error::INCOMPLETE;
    }
    0
}
