"""``hammer2-cluster store fsck``: check each node, then compare the nodes.

Check codes show only that a disk is consistent in itself. The comparison also finds nodes that hold different files
under the same tid, which the vote cannot see, and nodes that hold two histories. Nothing is repaired. An unreadable
block is recorded in a note, so that ``status`` shows it until a resync has checked the node.
"""

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from hammer2_cluster.core import timing
from hammer2_cluster.core.deadline import check_deadline
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.replication.disks.comparison import Difference, differences, files_on
from hammer2_cluster.storage.device.device import Device, ReadError
from hammer2_cluster.storage.device.frozen_queue import lost_views
from hammer2_cluster.storage.files.directory import shown
from hammer2_cluster.storage.files.fsck import Kind, damaged_headers, fsck, used_bytes
from hammer2_cluster.storage.tree.volume_header import BadVolumeError
from hammer2_cluster.store.api.monitoring.health import look_at
from hammer2_cluster.store.api.monitoring.node_health import AWAY
from hammer2_cluster.store.api.monitoring.roles import away_members
from hammer2_cluster.store.api.opening import inspected
from hammer2_cluster.store.api.storage import notes
from hammer2_oracle.cli.store.directory import Counter, byte_progress, media_in, name_in_json
from hammer2_oracle.terminal.screen import Screen
from hammer2_proofs.support.words import counted
from hammer2_spec.semantics import Semantics

UNREADABLE_KINDS: Final = {Kind.UNREADABLE, Kind.CHECK, Kind.BAD_TABLE}


class Checked(NamedTuple):
    """The result for one node."""

    node: int
    blocks: int
    problems: list[str]
    damaged_headers: list[int]
    """Invalid volume headers, while others are valid."""


async def _check(node: int, device: Device, confirmed: int, counter: Counter) -> tuple[Checked, list[str]]:
    """Return a node's problems, and those of them that another node's copy could repair."""
    blocks = done = 0
    problems: list[str] = []
    unreadable: list[str] = []
    async for progress in fsck(device, confirmed):
        check_deadline()
        blocks = progress.blocks
        problems += map(str, progress.problems)
        unreadable += [str(problem) for problem in progress.problems if problem.kind in UNREADABLE_KINDS]
        counter.advance(progress.bytes - done)
        done = progress.bytes
    return Checked(node, blocks, problems, await damaged_headers(device)), unreadable


def two_histories(directory: Path, semantics: Semantics) -> str:
    """Return the evidence that an image was restored and then written to, as ``status`` finds it. Raises StoreError."""
    return look_at(media_in(directory, must_write=False), semantics, pause=timing.COMMIT_SECONDS).status.conflict


def check_nodes(directory: Path) -> tuple[list[Checked], list[Difference]]:
    """Check every node, and compare those at the same version. Unreadable blocks are noted. Raises StoreError."""
    disks = media_in(directory, must_write=False)
    with inspected(disks) as members:
        confirmed = members.confirmed_tid
        away = away_members(disks, members)
        nodes = []
        files = {}
        for node, (device, _, error) in enumerate(zip(*members, strict=True)):
            if device is None or error:
                nodes.append(Checked(node, 0, [] if node in away else [error], []))
                continue
            with byte_progress(f"fsck of node {node}", at_once(used_bytes(device, confirmed))) as counter:
                checked, unreadable = at_once(_check(node, device, confirmed, counter))
            with suppress(BadVolumeError, ReadError):  # the check reports it
                files[node] = at_once(files_on(device, confirmed))
            if lost := lost_views(members.devices).get(node):
                files.pop(node, None)  # the files that were not read would count as differences
                nodes.append(Checked(node, checked.blocks, [lost.cause], []))
                continue
            nodes.append(checked)
            if unreadable:
                disks.note(notes.UNREADABLE, {node: unreadable[0]})
        return nodes, list(differences(files))


def in_json(found: Difference) -> dict[str, object]:
    """Return a difference as a JSON object."""
    return {"pfs": name_in_json(found.of.label), "tid": found.of.mirror_tid, "groups": found.groups} | name_in_json(
        found.name
    )


def _format_nodes(nodes: Sequence[int]) -> str:
    noun = "nodes" if len(nodes) > 1 else "node"
    return f"{noun} {', '.join(map(str, nodes))}"


def show(nodes: list[Checked], differing: list[Difference], conflict: str) -> None:
    """Print the results as text."""
    screen = Screen()
    for node, blocks, problems, damaged in nodes:
        for problem in problems:
            screen.line(f"node {node}: {problem}")
        for slot in damaged:
            screen.line(f"node {node}: volume header {slot} is not valid; others are, no harm is done")
        result = f"{counted(blocks, 'block')}, {counted(len(problems), 'problem')}"
        screen.line(f"node {node}: {result if blocks or problems else f'not checked: {AWAY}'}")
    for found in differing:
        where = "; ".join(_format_nodes(group) for group in found.groups)
        version = f"{shown(found.of.label)}, tid {found.of.mirror_tid}"
        screen.line(f"{version}: {shown(found.name)} is not the same on {where}")
    if conflict:
        screen.line(conflict)
