"""Choose the snapshots that a pass copies to its target or removes from it. ``snapshot_copy`` does the writing."""

from contextlib import suppress
from functools import partial

from hammer2_cluster.core.errors import DamagedError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.replication.disks import tree_diff
from hammer2_cluster.replication.resynchronization.node_steps import Interrupted, NodeSteps
from hammer2_cluster.replication.resynchronization.reclaim import Reclaimer
from hammer2_cluster.replication.resynchronization.sameness import is_same_snapshot
from hammer2_cluster.replication.resynchronization.snapshot_copy import SnapshotCopy
from hammer2_cluster.replication.resynchronization.sources import Sources
from hammer2_cluster.storage.device.device import ReadError
from hammer2_cluster.storage.files.catalog import Catalog, Snapshot, read_catalog
from hammer2_cluster.storage.files.directory import shown
from hammer2_cluster.storage.files.kept import snapshots_for
from hammer2_cluster.storage.files.replicas import (
    Copies,
    Elements,
    Incomplete,
    gaps_in,
    leading,
    readable_part,
    with_lenders,
)
from hammer2_cluster.storage.tree import flush
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.lineage import Version, committed_tid, shared_tid
from hammer2_cluster.storage.tree.volume import entries_in


async def stage_snapshots(steps: NodeSteps, sources: Sources, reclaimer: Reclaimer, live: Copies) -> SnapshotCopy:
    """Stage the snapshots that the target lacks or holds damaged, after the live tree's copy. Raises Interrupted."""
    is_a_store = steps.chains.content is Content.FILES
    target = steps.target
    sources.outage = ""  # the copy of the live tree has got past any earlier one
    roots = await sources.pin_all()
    live = with_lenders(live, readable_part(roots).get(leading(live).key, {}))
    copy = SnapshotCopy(sources.replicas(), steps.root.volume, steps.at_target, steps.chains.content)
    catalog = await read_catalog(sources.replicas(), live, roots) if is_a_store else _snapshots_of(steps, live, roots)
    if sources.committed_tid or not is_a_store:
        copy.obsolete.extend(key for key, copies in catalog.obsolete.items() if target in copies)

    due = await snapshots_for(target, sources.replicas(), live, catalog)
    wanted = [snapshot for snapshot in due if await _is_needed(steps, snapshot, copy)]
    if wanted and reclaimer.may_drop_snapshots and not reclaimer.has_space:
        wanted = await reclaimer.indispensable(wanted)
    if wanted:
        flushed = await steps.at_target(partial(_flush_below, steps, sources, leading(live).mirror_tid))
        copy.has_renewed_tables = True
        held = {key: copies[target] for key, copies in readable_part(roots).items() if target in copies}
        if not is_a_store:
            unchanged = [held.pop(key) for key in catalog.snapshots if key not in catalog.obsolete]
            copy.share_on_demand(unchanged, steps.root.bref.mirror_tid)
        for entry in (*flushed, *held.values()):
            await copy.share(entry)
    for snapshot in wanted:
        with suppress(DamagedError):  # the loss stays local: the catalog goes on naming the snapshot
            if is_a_store:
                await copy.stage(
                    with_lenders(snapshot.copies, live), steps.pmp.pfs_types[target], is_held=_is_held(target, snapshot)
                )
            else:
                await copy.stage(snapshot.copies)

    if copy.losses and not is_a_store:  # no catalog names the snapshots that would be lost
        raise Interrupted("no node present can read a block of a snapshot")
    missing = [snapshot for snapshot in catalog.snapshots.values() if not snapshot.copies]
    if copy.losses or missing or catalog.unknown:
        sources.require_no_outage()
    if missing and steps.control.state.nodes[target].blank and not sources.include_a_majority():
        raise Interrupted(f"no node present has the snapshot {shown(missing[0].label)}; reconnect the masters")
    return copy


def _snapshots_of(steps: NodeSteps, live: Copies, roots: Elements | Incomplete) -> Catalog:
    """Return the snapshots of the copied version, without the store's records. Raises Interrupted.

    Each node with that version has exactly its snapshots, and any node with the same snapshot can supply its blocks.
    """
    target = steps.target
    unlisted = {gap.node for gap in gaps_in(roots)}
    if target in unlisted:
        raise Interrupted(f"node {target} cannot read its super-root")
    holders = [node for node, root in live.items() if root.mirror_tid == leading(live).mirror_tid]
    if (witness := next((node for node in holders if node not in unlisted), None)) is None:
        raise Interrupted("no node with the last version can read its super-root")
    catalog = Catalog({}, {}, set(), set())
    for key, copies in sorted(readable_part(roots).items()):
        if key == leading(live).key:
            continue
        wanted = {}
        if witness in copies:
            wanted = {witness: copies[witness]}
            wanted |= {node: root for node, root in copies.items() if is_same_snapshot(copies[witness], root)}
            catalog.snapshots[key] = Snapshot(b"%#x" % key, wanted)
        if target not in wanted:
            catalog.obsolete[key] = {target: copies[target]} if target in copies else {}
    return catalog


def _is_held(node: int, snapshot: Snapshot) -> bool:
    return node in snapshot.copies and snapshot.copies[node].mirror_tid == leading(snapshot.copies).mirror_tid


async def _is_needed(steps: NodeSteps, snapshot: Snapshot, copy: SnapshotCopy) -> bool:
    """Return whether the target lacks a snapshot that a source has, or holds it damaged."""
    if _is_held(steps.target, snapshot):
        return steps.target in steps.failures.unreadable and not await copy.share(snapshot.copies[steps.target])
    return bool(snapshot.copies)


async def renew_tables(root: StoredChain, sources: Sources, tid: int) -> None:
    """Let the next flush give its tid to the live tables that are newer than the history shared with the sources."""
    volume = root.volume
    old = Version(root.bref.mirror_tid, volume.header.lineage)
    shared = shared_tid(old, Version(tid, sources.lineage), [await committed_tid(volume)])
    await tree_diff.renew_tables(root, min(old.tid, shared))


async def _flush_below(steps: NodeSteps, sources: Sources, tid: int) -> list[Entry]:
    """Write the copied tree except for its root, and return the root's table. Runs at the target."""
    root = steps.root
    await renew_tables(root, sources, tid)
    await flush.flush(root, tid, only_below=True)
    if root.volume.failed is not None or root.error:
        raise root.volume.failed or ReadError("its root cannot be read")
    return entries_in(root.bref.type, deref(root.content))
