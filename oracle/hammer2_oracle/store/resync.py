"""``hammer2-cluster store resync`` and ``store replace``."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from hammer2_cluster.api.repair import NodeReport
from hammer2_cluster.filesystem.directory import about, printable
from hammer2_cluster.replication import replacements
from hammer2_cluster.service import Service
from hammer2_oracle.store.directory import cluster_in
from hammer2_oracle.terminal.screen import Screen
from hammer2_proofs.support.progress import progress_display

SECONDS: Final = 0.5
"""The interval of checks whether a resync worker has given up."""


Node = NodeReport


def resynchronize(directory: Path, replace: int | None = None, size: int | None = None) -> list[Node]:
    """Resync a store, after giving node ``replace`` a new image of ``size`` bytes if asked. Raises StoreError."""
    done: list[Node] = []
    with cluster_in(directory) as cluster, progress_display("resync") as update:

        def tell(nodes: list[Node]) -> None:
            done[:] = nodes
            update(text="; ".join(_in_words(node) for node in nodes if not node.in_step))

        try:
            return (
                cluster.resync(progress=tell) if replace is None else cluster.replace(replace, size=size, progress=tell)
            )
        except KeyboardInterrupt:
            copied = "; ".join(_in_words(node) for node in done if node.passes)
            raise KeyboardInterrupt(f"{copied or 'nothing was copied'}; run resync to continue") from None


def wait_for_all(service: Service, tell: Callable[[], None]) -> None:
    """Wait until each node is in sync, or its worker has given up."""
    while not all(service.watchers[n].is_idle for n in service.wait_for_nodes(SECONDS, tell)):
        if replacements.is_pending(service.control, 0):
            service.run(0, service.clients[0].session.record_replacements)


def nodes_of(service: Service) -> list[Node]:
    """Return the state and the resync progress of every node."""
    nodes = []
    for n, watcher in enumerate(service.watchers):
        done, in_step = watcher.progress, service.is_in_sync(n)
        why = "" if in_step else about(f"node {n}", service.why(n))
        given_up = [printable(label) for label in watcher.removed_snapshots]
        nodes.append(Node(n, in_step, why, done.passes, done.copied, done.removed, done.skipped, given_up))
    return nodes


@contextmanager
def progress(service: Service) -> Iterator[Callable[[], None]]:
    """Show the blocks copied so far, on a terminal only."""
    with progress_display("resync") as update:
        yield lambda: update(text="; ".join(_in_words(node) for node in nodes_of(service) if not node.in_step))


def _in_words(node: Node) -> str:
    state = "in sync" if node.in_step else f"not in sync: {node.why}"
    room = f"; snapshots removed to make room: {', '.join(node.removed_snapshots)}" if node.removed_snapshots else ""
    counts = f"{node.copied} blocks copied, {node.removed} removed, {node.skipped} skipped"
    return f"node {node.node}: {state}, {counts}{room}"


def show(nodes: list[Node]) -> None:
    """Print a line for each node."""
    screen = Screen()
    for node in nodes:
        screen.line(_in_words(node), "" if node.in_step else "bold")
