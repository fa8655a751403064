//! An example port: three operations of locking.py, and all of failures.py and healing.py. Add your own here.
//!
//! SPDX-License-Identifier: BSD-3-Clause

use std::rc::Rc;

use hammer2_conform::*;

fn main() {
    serve::<Example>("example", "1.0");
}

struct Example;

/// Some slots, each with the tid of its root.
type Roots = Vec<(usize, u64)>;

impl Port for Example {
    const OPERATIONS: &'static [&'static str] = &["copy", "ref", "drop"];
    const HAS_RECOVERY: bool = true;
    const HAS_HEAL: bool = true;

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

    /// Make the accepted writes durable. Return 0 if a quorum has stored them all.
    fn flush(disks: &dyn Disks, pfs: &Pfs, is_soft: bool) -> i32 {
        let error = store(disks, pfs, is_soft);
        if !(pfs.dropped.get() & nodes_of(pfs, is_soft)).is_empty() {
            pfs.dropped.set(pfs.dropped.get() - nodes_of(pfs, is_soft));
            return ERROR_WRITES_LOST;
        }
        error
    }

    /// Make a node a copy of an unmarked master, and clear its mark.
    fn resync(disks: &dyn Disks, pfs: &Pfs, slot: usize) -> i32 {
        let is_soft = nodes_of(pfs, true).contains(slot);
        store(disks, pfs, is_soft); // the copy reads a disk; go on without a quorum, which may need this node
        for source in (unmarked_masters(pfs, is_soft) - Slots::only(slot)).iter() {
            if disks.copy(source, slot) != 0 {
                continue; // the source may have a bad block, and a failed read marks nobody
            }
            mark(pfs, Slots::only(slot)); // its memory no longer fits its disk
            if filled(&read_roots(disks, Slots::only(slot))).is_empty() {
                return Error::INCOMPLETE;
            }
            unmark(pfs, slot);
            note_stored(pfs, is_soft);
            return 0;
        }
        Error::INCOMPLETE
    }

    /// Start from the disks, and mark all nodes but the newest masters.
    fn mount(disks: &dyn Disks, pfs: &Pfs, is_soft: bool) -> i32 {
        mount_without(disks, pfs, is_soft, Slots::NONE)
    }

    /// Restore a quorum, and unmark the nodes that work. Return 0 if none is left marked.
    fn heal(disks: &dyn Disks, pfs: &Pfs, is_soft: bool) -> i32 {
        if !is_soft {
            renew_epoch(disks, pfs);
        }
        let mut voters = Slots::NONE;
        if !has_quorum(pfs, is_soft) {
            // Ask first, so that a node which returns after its failed copy costs no write.
            voters = slots_of(&filled(&read_roots(disks, masters_of(pfs, is_soft) & pfs.behind.get())));
        }
        refill(disks, pfs, is_soft);
        while !has_quorum(pfs, is_soft) && !voters.is_empty() && can_mount(pfs, is_soft, voters.len()) {
            mount_without(disks, pfs, is_soft, masters_of(pfs, is_soft) - voters);
            // The mount relies on the newest voter, so that one is broken if no quorum follows.
            let roots: Roots = voters.iter().map(|slot| (slot, disks.root_tid(slot))).collect();
            voters = voters - newest(&roots).1.iter().take(1).collect();
            refill(disks, pfs, is_soft);
        }
        if !(nodes_of(pfs, is_soft) & pfs.behind.get()).is_empty() {
            return Error::INCOMPLETE;
        }
        0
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

fn unmarked_masters(pfs: &Pfs, is_soft: bool) -> Slots {
    masters_of(pfs, is_soft) - pfs.behind.get()
}

/// The stored count may be too low, and a master may have no slot.
fn count_masters(pfs: &Pfs, is_soft: bool) -> usize {
    masters_of(pfs, is_soft).len().max(if is_soft { 0 } else { pfs.nmasters })
}

fn has_quorum(pfs: &Pfs, is_soft: bool) -> bool {
    unmarked_masters(pfs, is_soft).len() > if is_soft { 0 } else { count_masters(pfs, false) / 2 }
}

/// Return whether so many masters must include one of each quorum. For soft masters, that takes all of them.
fn can_mount(pfs: &Pfs, is_soft: bool, voters: usize) -> bool {
    voters >= if is_soft { count_masters(pfs, true) } else { count_masters(pfs, false) / 2 + 1 }
}

/// Soft masters need no epoch, because a mount reads them all.
fn next_tid(disks: &dyn Disks, pfs: &Pfs, is_soft: bool) -> u64 {
    let unmarked = unmarked_masters(pfs, is_soft);
    if unmarked.is_empty() {
        return pfs.tid.get(); // no disk will get it
    }
    if is_soft {
        return unmarked.iter().map(|slot| disks.root_tid(slot)).fold(0, u64::max) + 1;
    }
    pfs.tid.set(pfs.tid.get() + 1);
    pfs.tid.get()
}

/// All unmarked masters have stored every write. Return 0 if they are a quorum, so that no mount can drop one.
fn note_stored(pfs: &Pfs, is_soft: bool) -> i32 {
    if !has_quorum(pfs, is_soft) {
        return Error::INCOMPLETE;
    }
    pfs.unflushed.set(pfs.unflushed.get() - nodes_of(pfs, is_soft));
    0
}

/// Flush the unmarked masters.
fn store(disks: &dyn Disks, pfs: &Pfs, is_soft: bool) -> i32 {
    let tid = next_tid(disks, pfs, is_soft);
    for slot in masters_of(pfs, is_soft).iter() {
        // Look only now, because a node can disconnect while an earlier one is flushed.
        if !pfs.behind.get().contains(slot) && disks.sync(slot, tid) != 0 {
            mark(pfs, Slots::only(slot));
        }
    }
    note_stored(pfs, is_soft)
}

/// Remount marked nodes, and return those that answer. Other clusters may still refer to their old chains.
fn read_roots(disks: &dyn Disks, slots: Slots) -> Roots {
    let mut roots = Roots::new();
    for slot in slots.iter() {
        if disks.remount(slot) == 0 {
            disks.retire(slot);
            roots.push((slot, disks.root_tid(slot)));
        }
    }
    roots
}

/// Leave out the blank disks. Each may have forgotten a flush, and a promise.
fn filled(roots: &Roots) -> Roots {
    roots.iter().copied().filter(|&(_, tid)| tid != BLANK).collect()
}

fn slots_of(roots: &Roots) -> Slots {
    roots.iter().map(|&(slot, _)| slot).collect()
}

/// Return whether every node answers and is blank, and nothing shows that they have had data.
fn is_new(disks: &dyn Disks, pfs: &Pfs, is_soft: bool, roots: &Roots) -> bool {
    let has_had_data = match is_soft {
        true => !masters_of(pfs, false).is_empty() && !pfs.is_new.get(),
        false => pfs.tid.get() >= EPOCH,
    };
    if has_had_data || !filled(roots).is_empty() || roots.len() < count_masters(pfs, is_soft) {
        return false;
    }
    let slaves = nodes_of(pfs, is_soft) - masters_of(pfs, is_soft); // one may have the last copy of the data
    let of_the_slaves = read_roots(disks, slaves);
    of_the_slaves.len() == slaves.len() && filled(&of_the_slaves).is_empty()
}

/// Mount from the disks of all but the absent nodes. Unflushed writes are lost.
fn mount_without(disks: &dyn Disks, pfs: &Pfs, is_soft: bool, absent: Slots) -> i32 {
    let nodes = nodes_of(pfs, is_soft);
    mark(pfs, nodes);
    pfs.dropped.set(pfs.dropped.get() | (pfs.unflushed.get() & nodes));
    pfs.unflushed.set(pfs.unflushed.get() - nodes);
    let mut roots = read_roots(disks, masters_of(pfs, is_soft) - absent);
    if is_new(disks, pfs, is_soft, &roots) {
        pfs.is_new.set(pfs.is_new.get() || !is_soft);
    } else {
        roots = filled(&roots);
    }
    if !is_soft {
        return recover(disks, pfs, roots);
    }
    if !can_mount(pfs, is_soft, roots.len()) {
        return Error::INCOMPLETE; // the missing one may have the only copy of a flush
    }
    if roots.is_empty() {
        return 0;
    }
    unmark_newest(disks, pfs, &roots, newest(&roots).0 + 1)
}

/// Mount if there is no epoch yet, or no tid is left. In its second half, do so as soon as that loses nothing.
fn renew_epoch(disks: &dyn Disks, pfs: &Pfs) {
    let tids_left = || EPOCH - 1 - pfs.tid.get() % EPOCH;
    if pfs.tid.get() == 0 || tids_left() == 0 {
        mount_without(disks, pfs, false, Slots::NONE);
    } else if tids_left() < EPOCH / 2 {
        let error = store(disks, pfs, false);
        // Each resync takes a tid, even one that fails.
        if error == 0 || tids_left() <= MAXCLUSTER as u64 {
            mount_without(disks, pfs, false, Slots::NONE);
        }
    }
}

/// Try to resync each marked node.
fn refill(disks: &dyn Disks, pfs: &Pfs, is_soft: bool) {
    for slot in nodes_of(pfs, is_soft).iter() {
        if pfs.behind.get().contains(slot) && !unmarked_masters(pfs, is_soft).is_empty() {
            Example::resync(disks, pfs, slot);
        }
    }
}

/// Return the highest tid, and the slots that have it.
fn newest(tids: &Roots) -> (u64, Slots) {
    let highest = tids.iter().map(|&(_, tid)| tid).max().unwrap_or(0);
    (highest, tids.iter().filter(|&&(_, tid)| tid == highest).map(|&(slot, _)| slot).collect())
}

/// Win a new epoch from a majority of the masters, whose roots have these tids, and unmark the newest of them.
fn recover(disks: &dyn Disks, pfs: &Pfs, mut voters: Roots) -> i32 {
    let highest = voters.iter().map(|&(slot, _)| disks.volume_tid(slot)).fold(pfs.tid.get(), u64::max);
    let first = (highest / EPOCH + 1) * EPOCH; // above all tids of the absent masters too
    voters.retain(|&(slot, _)| disks.promise(slot, first) == 0);
    if !can_mount(pfs, false, voters.len()) {
        return Error::INCOMPLETE;
    }
    let error = unmark_newest(disks, pfs, &voters, first);
    if error == 0 {
        pfs.tid.set(first);
    }
    error
}

/// Restamp the voters with the highest root, and unmark them.
fn unmark_newest(disks: &dyn Disks, pfs: &Pfs, voters: &Roots, first: u64) -> i32 {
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
