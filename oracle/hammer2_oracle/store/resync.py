"""What ``hammer2-cluster store resync`` does."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final, NamedTuple

from hammer2_cluster.core.retry import Patience
from hammer2_cluster.filesystem.directory import FilesystemError, about, printable, with_name
from hammer2_cluster.replication import replacements
from hammer2_cluster.replication.failures import ROOT
from hammer2_cluster.service import Service
from hammer2_oracle.store.directory import StoreError, members_in
from hammer2_oracle.store.failures import UNREADABLE, remembered
from hammer2_oracle.terminal.screen import Screen
from hammer2_proofs.support.progress import progress_display

SECONDS: Final = 0.5
"""Between two looks whether somebody has given up."""


class Node(NamedTuple):
    """What became of a node."""

    node: int
    in_step: bool
    why: str
    """Why it is not, or nothing."""
    passes: int
    copied: int
    """Blocks."""
    removed: int
    """Elements."""
    skipped: int
    """Elements that were the same, with all that is below them."""
    removed_snapshots: list[str]
    """Those that it has given up to make room."""


def resynchronize(directory: Path) -> list[Node]:
    """Open a session, which starts the synchronization threads of all nodes that need it, and wait for them.

    Raises StoreError without a quorum; KeyboardInterrupt says what has been done.
    """
    with members_in(directory, must_write=True) as members:
        devices = [None if why else device for device, why in zip(members.devices, members.trouble, strict=True)]
        try:
            service = Service(devices, trouble=members.trouble)
        except FilesystemError as error:
            raise StoreError(f"{directory}: {error}") from None
        try:
            service.run(0, service.clients[0].session.open, Patience(again=False, ticks=20 * service.grace))
            with progress(service) as tell:
                wait_for_all(service, tell)
                for node in remembered(directory, UNREADABLE):  # one by one: each may have what another cannot read
                    service.failures.cannot_be_read(node, ROOT)
                    wait_for_all(service, tell)
            return nodes_of(service)
        except FilesystemError as error:
            causes = {n: cause.value for n, cause in service.failures.causes.copy().items()}
            causes |= {n: trouble for n, trouble in enumerate(service.trouble) if trouble}
            failed = [with_name(f"node {n}", cause) for n, cause in sorted(causes.items())]
            raise StoreError("; ".join([f"{directory}: {error}", *failed])) from None
        except KeyboardInterrupt:
            done = "; ".join(_in_words(node) for node in nodes_of(service) if node.passes)
            raise KeyboardInterrupt(f"{done or 'nothing was copied'}; it can be taken up again") from None
        finally:
            service.close()


def wait_for_all(service: Service, tell: Callable[[], None]) -> None:
    """Until each node is in step, or nothing more can be done for it."""
    while not all(service.watchers[n].is_idle for n in service.wait_for_nodes(SECONDS, tell)):
        if replacements.is_pending(service.control, 0):
            service.run(0, service.clients[0].session.record_replacements)


def nodes_of(service: Service) -> list[Node]:
    """Every node, and what was copied to it."""
    nodes = []
    for n, watcher in enumerate(service.watchers):
        done, in_step = watcher.progress, service.in_step(n)
        why = "" if in_step else about(f"node {n}", service.why(n))
        given_up = [printable(label) for label in watcher.removed_snapshots]
        nodes.append(Node(n, in_step, why, done.passes, done.copied, done.removed, done.skipped, given_up))
    return nodes


@contextmanager
def progress(service: Service) -> Iterator[Callable[[], None]]:
    """Show what has been copied so far; on a terminal only."""
    with progress_display("resync") as update:
        yield lambda: update(text="; ".join(_in_words(node) for node in nodes_of(service) if not node.in_step))


def _in_words(node: Node) -> str:
    state = "in step" if node.in_step else f"not in step: {node.why}"
    room = f"; snapshots removed to make room: {', '.join(node.removed_snapshots)}" if node.removed_snapshots else ""
    counts = f"{node.copied} blocks copied, {node.removed} removed, {node.skipped} skipped"
    return f"node {node.node}: {state}, {counts}{room}"


def show(nodes: list[Node]) -> None:
    """A line for each node."""
    screen = Screen()
    for node in nodes:
        screen.line(_in_words(node), "" if node.in_step else "bold")
