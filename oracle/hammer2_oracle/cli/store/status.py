"""The output of ``hammer2-cluster store status``."""

import json
from pathlib import Path

import click

from hammer2_cluster.api.errors import StoreError
from hammer2_cluster.api.monitoring.health import Status, assess, look_at
from hammer2_cluster.api.storage import notes
from hammer2_cluster.api.storage.notes import How
from hammer2_cluster.core import timing
from hammer2_cluster.filesystem.directory import printable
from hammer2_cluster.local import NodeStatus, Store
from hammer2_cluster.store.members import in_one_line
from hammer2_oracle.cli.store.directory import media_in, name_in_json
from hammer2_oracle.decision.explanation import access_in_words, explain, quorum_tid, without_source
from hammer2_oracle.terminal.options import complain
from hammer2_oracle.terminal.screen import Screen
from hammer2_spec.decision.configuration import ABSENT, Configuration, Slot
from hammer2_spec.decision.notation import format_focus
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import CLUSTER_RDOK, CLUSTER_WROK, PfsType


def configuration_of(nodes: list[NodeStatus]) -> Configuration:
    """Return the input of resolve for the PFS root."""
    slots = tuple(
        ABSENT if node.root is None else Slot(True, node.root.inode.pfs_type, node.root.mirror_tid, 0) for node in nodes
    )
    known = [node.root for node in nodes if node.root is not None]
    newest = max(known, key=lambda root: root.mirror_tid, default=None)
    return Configuration(slots, newest.inode.pfs_nmasters if newest else 0, None, 0)


def show(directory: Path, semantics: Semantics, as_json: bool) -> bool:
    """Print the status of a store, and return whether it is healthy. Raises StoreError if no node opens."""
    media = media_in(directory)
    health, findings = look_at(media, semantics, timing.COMMIT_SECONDS)
    unopened = {n: node.trouble for n, node in enumerate(findings.nodes) if node.trouble and not node.size}
    if len(unopened) == len(findings.nodes):
        raise StoreError(f"{directory}: {in_one_line([node.problem for node in health.nodes])}")
    for node, trouble in unopened.items():
        complain(f"node {node} takes no part: {trouble}")
    for node in sorted(findings.outrun):
        complain(f"node {node} is written faster than it can be read; only its tid is certain")
    missed = media.notes(notes.CAUSES)
    unreadable = media.notes(notes.UNREADABLE)
    failing = notes.injected_failures(directory)
    _print(findings.nodes, findings.snapshots, health, semantics, as_json, failing, missed, unreadable)
    return health.healthy


def report(
    store: Store,
    semantics: Semantics,
    as_json: bool,
    failing: dict[int, How],
    missed: dict[int, str],
    unreadable: dict[int, str],
    health: Status | None = None,
) -> None:
    """Print the state of all nodes, and the decision for the root.

    failing: the injected failures. missed: why each node has missed a write. unreadable: each node's read error.
    """
    health = health or assess(store, {n: f"told to fail: {how.value}" for n, how in failing.items()}, unreadable)
    _print(store.status(), store.snapshots(), health, semantics, as_json, failing, missed, unreadable)


def _print(
    nodes: list[NodeStatus],
    snapshots: list[bytes],
    health: Status,
    semantics: Semantics,
    as_json: bool,
    failing: dict[int, How],
    missed: dict[int, str],
    unreadable: dict[int, str],
) -> None:
    configuration = configuration_of(nodes)
    explanation = explain(configuration, semantics)
    verdict, agreed, needed, parts, focus_why = explanation[:5]
    rows = [
        {
            "node": n,
            "type": PfsType(node.root.inode.pfs_type).name.lower() if node.root else None,
            "tid": node.root.mirror_tid if node.root else None,
            "counted": parts[n].counted,
            "state": node.trouble or parts[n].why,
            "failing": failing[n].value if n in failing else None,
            "generation": node.generation,
            "size": node.size,
            "free": node.free,
            "problem": health.nodes[n].problem or None,
        }
        for n, node in enumerate(nodes)
    ]
    newest = max((row["tid"] or 0 for row in rows), default=0)
    queue = [
        {"node": n, "point": "/", "why": missed.get(n) or unreadable.get(n) or row["state"]}
        for n, row in enumerate(rows)
        if nodes[n].root is None or row["tid"] != (agreed.tid if agreed.reached else newest) or n in unreadable
    ]
    if as_json:
        report = {
            "command": "store status",
            "nodes": rows,
            "snapshots": [name_in_json(label) for label in snapshots],
            "quorum": {
                "reached": agreed.reached,
                "tid": quorum_tid(agreed, semantics),
                "votes": agreed.nmasters,
                "needed": needed,
            },
            "focus": verdict.focus,
            "focus_why": focus_why,
            "error": verdict.error,
            "queue": queue,
            "readable": health.readable,
            "writable": health.writable,
            "healthy": health.healthy,
            "conflict": health.conflict or None,
        }
        click.echo(json.dumps(report))
        return
    screen = Screen()
    width = max(6, *(len(str(row["tid"])) for row in rows))
    for n, node in enumerate(nodes):
        kind, tid = (rows[n]["type"] or "-", "-" if node.root is None else str(node.root.mirror_tid))
        space = f"{node.free / 2**20:.1f} of {node.size / 2**20:.1f} MiB free" if node.size else ""
        told = f" (told to fail: {failing[n].value})" if n in failing else ""
        state = node.trouble or without_source(parts[n].why)
        line = f"node {n}  {kind:<8} tid {tid:<{width}} {space:<24} {state}{told}"
        screen.line(line, "" if parts[n].counted else "dim")
    screen.line(f"quorum    {explanation.quorum_why}")
    screen.line(f"focus     {format_focus(verdict.focus)}: {without_source(focus_why)}", "bold")
    access = access_in_words(explanation)
    if not health.readable:
        access = "none" if verdict.flags & CLUSTER_RDOK else access
    elif not health.writable:
        access = "read only: too few masters can write"
    elif not verdict.flags & CLUSTER_WROK:
        access = "read and write, after the next command has copied the last version to a majority"
    screen.line(f"access    {access}")
    waiting = ", ".join(f"node {entry['node']}" for entry in queue)
    screen.line(f"queue     {f'{waiting}, from the root' if waiting else 'nothing to resynchronize'}")
    for entry in queue:
        what = "has missed a write" if entry["node"] in missed else "could not read everything"
        if entry["node"] in missed | unreadable:
            screen.line(f"          node {entry['node']} {what}: {entry['why']}")
    if snapshots:
        screen.line(f"snapshots {', '.join(printable(label) for label in snapshots)}")
    problems = "; ".join(f"node {node.node}: {node.problem}" for node in health.nodes if node.problem)
    screen.line(f"health    {health.conflict or problems or 'ok'}")
    if unreadable:
        screen.line("          a read error is shown until 'store resync' has checked the node")
