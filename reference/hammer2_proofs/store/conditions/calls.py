"""The calls that are tried in each state."""

from collections.abc import Callable
from contextlib import suppress
from enum import Enum, auto
from typing import Final, NamedTuple

from hammer2_cluster.replication.errors import NotFoundError
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_cluster.store.api.maintenance.repair import NodeReport
from hammer2_proofs.store.conditions.ledger import Files
from hammer2_proofs.store.conditions.sight import Answers
from hammer2_proofs.store.conditions.states import MASTERS, Site, State

NEW_NAME: Final = "another"


class Kind(Enum):
    """The kinds of call."""

    READ = auto()
    CHANGE = auto()
    REPAIR = auto()


class Result(NamedTuple):
    """What a call has returned."""

    answers: Answers | None = None
    sizes: dict[str, int | None] | None = None
    """For a listing: the size of each readable file, and None for other names."""
    is_complete: bool = False
    """Whether the listing claims to have all names."""
    reports: tuple[NodeReport, ...] = ()


class Call(NamedTuple):
    """One call of the API."""

    title: str
    kind: Kind
    perform: Callable[[Cluster], Result]
    name: str | None = None
    """The file that it concerns."""
    effect: Callable[[Files], Files] = Files.copy
    replaces: int | None = None
    """The node that it gives a new image."""


def get(name: str) -> Call:
    """Return the call that reads a file. That there is none is an answer, too."""

    def perform(cluster: Cluster) -> Result:
        try:
            return Result({name: cluster.get(name)})
        except NotFoundError:
            return Result({name: None})

    return Call(f"get {name}", Kind.READ, perform, name)


def listing() -> Call:
    """Return the call that lists the files."""

    def perform(cluster: Cluster) -> Result:
        found = cluster.listing()
        sizes: dict[str, int | None] = {name.decode(): None for name in found.damaged}
        sizes |= {name.decode(): size for name, size in found.sizes.items()}
        return Result(sizes=sizes, is_complete=found.is_complete and not found.damaged)

    return Call("listing", Kind.READ, perform)


def put(name: str) -> Call:
    """Return the call that stores new content under a name."""
    content = f"new content of {name}".encode()

    def perform(cluster: Cluster) -> Result:
        cluster.put(name, content)
        return Result()

    return Call(f"put {name}", Kind.CHANGE, perform, name, lambda files: files | {name: content})


def remove(name: str) -> Call:
    """Return the call that removes a file, if there is one."""

    def perform(cluster: Cluster) -> Result:
        with suppress(NotFoundError):
            cluster.remove(name)
        return Result()

    def effect(files: Files) -> Files:
        return {other: content for other, content in files.items() if other != name}

    return Call(f"remove {name}", Kind.CHANGE, perform, name, effect)


def remove_damaged_entries() -> Call:
    """Return the call that removes what the listing shows as damaged. Only the store knows which files that takes."""

    def perform(cluster: Cluster) -> Result:
        for name in cluster.listing().damaged:
            cluster.remove(name)
        return Result()

    return Call("remove the damaged entries", Kind.CHANGE, perform)


def resync() -> Call:
    """Return the call that repairs all nodes."""
    return Call("resync", Kind.REPAIR, lambda cluster: Result(reports=tuple(cluster.resync())))


def replace(node: int, size: int | None = None) -> Call:
    """Return the call that gives a node a new image."""

    def perform(cluster: Cluster) -> Result:
        return Result(reports=tuple(cluster.replace(node, size=size)))

    return Call(f"replace {node}", Kind.REPAIR, perform, replaces=node)


def calls_for(state: State) -> list[Call]:
    """Return the calls to try. Of the nodes with faults, one in each condition is replaced."""
    faulty = {state.nodes[node]: node for node in range(MASTERS) if node not in state.intact_nodes}
    reads = [*map(get, Site), listing()]
    changes = [put(NEW_NAME), put(state.site), remove(state.site)]
    return [*reads, *changes, resync(), *map(replace, faulty.values() or [0])]
