"""Check that the protocol model and the implemented ``resolve`` agree in every state of a small cluster.

The model defines for itself which nodes count in a hard read, when a write may begin, which node is the focus and when
all are synchronized. Each state is given to ``resolve`` as the slots that a reader and each session see, and the
answers are compared. The original ``resolve`` is compared with a model that has its two quorum defects. A read that the
repaired ``resolve`` allows must contain every acknowledged write; the original's failures are counted.
"""

import sys
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache
from typing import Final

import click

from hammer2_cluster.original import resolve as implemented
from hammer2_models.replication.protocol import invariants, reading, writing
from hammer2_models.replication.protocol.state import Node, Setup, State, majority, reached, usable
from hammer2_models.transition_system import Model, name_in_words
from hammer2_proofs.engines.explorer.search import search
from hammer2_proofs.replication.protocol.models import build
from hammer2_spec.semantics import REPAIRED, SEED, Semantics
from hammer2_spec.vocabulary import ClusterFlag, Error, PfsType
from hammer2_spec.vote.configuration import Quorum, Slot, Verdict

Slots = tuple[Slot, ...]


@dataclass(frozen=True)
class Cluster:
    """The bounds and switches of one exploration."""

    name: str
    bounds: Mapping[str, int]
    switches: frozenset[str] = frozenset()

    def model(self) -> Model[Setup, State]:
        """Build the model."""
        return build("protocol", self.bounds, self.switches)


SMALL: Final = {"writes": 1, "elections": 1, "faults": 1}
CLUSTERS: Final = (
    Cluster("three masters and a slave", {**SMALL, "slaves": 1}),
    Cluster("two clients", {**SMALL, "clients": 2}),
    Cluster("two clients in a partition", {**SMALL, "clients": 2, "elections": 2}, frozenset({"split-views"})),
    Cluster("two writes", {**SMALL, "writes": 2}),
)


@cache
def agreed(slots: Slots, masters: int, semantics: Semantics) -> Quorum:
    """Return the quorum that the implementation finds."""
    return implemented.quorum(slots, masters, semantics)


@cache
def decided(slots: Slots, masters: int, semantics: Semantics) -> Verdict:
    """Return the implementation's verdict."""
    return implemented.resolve(slots, masters, None, 0, semantics)


def _slot(m: Setup, i: int, *, present: bool, tid: int, error_free: bool) -> Slot:
    kind = PfsType.MASTER if i < m.masters else PfsType.SLAVE
    return Slot(present, kind, tid, 0 if error_free else Error.INCOMPLETE)


def seen_by_a_reader(m: Setup, s: State) -> Slots:
    """Return the connected nodes with their durable versions. A node without a complete version has an error."""
    return tuple(
        _slot(m, i, present=node.connected, tid=node.durable_tid, error_free=usable(node))
        for i, node in enumerate(s.nodes)
    )


def seen_by_a_session(m: Setup, s: State, c: int) -> Slots:
    """Return the nodes that a client reaches, with their volatile versions. A write-disabled node has an error."""
    return tuple(
        _slot(m, i, present=reached(m, s, c, i), tid=node.volatile_tid, error_free=node.eligible and usable(node))
        for i, node in enumerate(s.nodes)
    )


def with_original_defects(m: Setup) -> Setup:
    """Add the original's quorum defects: errored masters vote, and the highest tid decides (F02, F03)."""
    return m._replace(sound_votes=False, majority_tid=False)


def hard_reads_agree_with_resolve(m: Setup, s: State) -> bool:
    """A hard read gets an answer of a master iff the masters agree on that master's tid."""
    return _reads_agree(m, s, REPAIRED)


def hard_reads_agree_with_the_original_resolve(m: Setup, s: State) -> bool:
    """The same holds for the original ``resolve`` and a model with its defects."""
    return _reads_agree(with_original_defects(m), s, SEED)


def _reads_agree(m: Setup, s: State, semantics: Semantics) -> bool:
    slots = seen_by_a_reader(m, s)
    found = agreed(slots, m.masters, semantics)
    return all(
        reading.quorum_answers(m, s, i)
        == (found.reached and implemented.votes(slot, m.masters, semantics) and slot.tid == found.tid)
        for i, slot in enumerate(slots[: m.masters])
    )


def _read_through(m: Setup, s: State, semantics: Semantics) -> Node | None:
    """Return the node that serves a hard read, if ``resolve`` allows one."""
    verdict = decided(seen_by_a_reader(m, s), m.masters, semantics)
    if verdict.focus is None or not verdict.flags & ClusterFlag.RDHARD:
        return None
    return s.nodes[verdict.focus]


def the_read_focus_has_all_acknowledged_writes(m: Setup, s: State) -> bool:
    """The focus of a hard read has every acknowledged write."""
    node = _read_through(m, s, REPAIRED)
    return node is None or invariants.contains(m, node.durable_content, s.known)


def _at_its_version(m: Setup, s: State, c: int) -> bool:
    """Return whether ``resolve`` lets a session write on top of its version."""
    slots = seen_by_a_session(m, s, c)
    may_write = decided(slots, m.masters, REPAIRED).flags & ClusterFlag.WRHARD != 0
    return may_write and agreed(slots, m.masters, REPAIRED).tid == s.clients[c].tid


def write_access_agrees_with_resolve(m: Setup, s: State) -> bool:
    """A majority has a session's version iff the decision grants hard writing at that version."""
    return all(
        (writing.at_the_last_version(m, s, c) >= majority(m)) == _at_its_version(m, s, c)
        for c, _ in enumerate(s.clients)
        if invariants.serves(s, c)
    )


def the_focus_agrees_with_resolve(m: Setup, s: State) -> bool:
    """If a session may write, it reads through the focus that ``resolve`` chooses."""
    return all(
        invariants.focus(m, s, c) == decided(seen_by_a_session(m, s, c), m.masters, REPAIRED).focus
        for c, _ in enumerate(s.clients)
        if invariants.serves(s, c) and _at_its_version(m, s, c)
    )


def synced_flags_agree_with_resolve(m: Setup, s: State) -> bool:
    """If a session may write, its synchronization flags equal those of ``resolve``."""
    for c, _ in enumerate(s.clients):
        if invariants.serves(s, c) and _at_its_version(m, s, c):
            flags = decided(seen_by_a_session(m, s, c), m.masters, REPAIRED).flags
            for flag, masters in ((ClusterFlag.MSYNCED, True), (ClusterFlag.SSYNCED, False)):
                if (flags & flag != 0) != invariants.declared(m, s, c, masters):
                    return False
    return True


PROPERTIES: Final[tuple[Callable[[Setup, State], bool], ...]] = (
    hard_reads_agree_with_resolve,
    hard_reads_agree_with_the_original_resolve,
    the_read_focus_has_all_acknowledged_writes,
    write_access_agrees_with_resolve,
    the_focus_agrees_with_resolve,
    synced_flags_agree_with_resolve,
)


ALLOWS, DENIES, WRITES = "resolve allows a read", "resolve denies a read", "a session may write"
ORIGINAL_DENIES = "the original denies a valid read"
ORIGINAL_ALLOWS = "the original allows a read without an error-free majority"
ORIGINAL_LACKS = "the original's focus lacks an acknowledged write"
SITUATIONS: Final = (ALLOWS, DENIES, WRITES, ORIGINAL_DENIES, ORIGINAL_ALLOWS, ORIGINAL_LACKS)
"""Each must occur, so that the comparison is not vacuous."""


def situations(m: Setup, s: State) -> Iterator[str]:
    """Yield the situations that a state is in."""
    repaired, original = _read_through(m, s, REPAIRED), _read_through(m, s, SEED)
    yield ALLOWS if repaired else DENIES
    if any(invariants.serves(s, c) and _at_its_version(m, s, c) for c, _ in enumerate(s.clients)):
        yield WRITES
    if repaired and not original:
        yield ORIGINAL_DENIES
    if original and not repaired:
        yield ORIGINAL_ALLOWS
    if original and not invariants.contains(m, original.durable_content, s.known):
        yield ORIGINAL_LACKS


@dataclass
class Comparison:
    """Totals over all clusters: states, states per situation, and the first violation of each property."""

    states: int = 0
    met: Counter[str] = field(default_factory=Counter)
    refuted: dict[str, State] = field(default_factory=dict)

    def look_at(self, m: Setup, s: State) -> None:
        """Compare the model and ``resolve`` in one state."""
        self.states += 1
        self.met.update(situations(m, s))
        for holds in PROPERTIES:
            if not holds(m, s):
                self.refuted.setdefault(name_in_words(holds), s)

    @property
    def problems(self) -> list[str]:
        """Return one line per problem."""
        lines = [f"refuted: {name}, in {state}" for name, state in self.refuted.items()]
        return lines + [f"never met: {name}" for name in SITUATIONS if not self.met[name]]


def states_of(model: Model[Setup, State], *, symmetry: bool = False) -> Iterator[State]:
    """Yield all reachable states of a model.

    Args:
        model: the model.
        symmetry: whether to identify states that differ by a permutation of interchangeable nodes.

    Raises:
        RuntimeError: the states do not fit in memory.
    """
    found = search(model, symmetry=symmetry)
    if not found.complete:
        raise RuntimeError(f"{model.name}: {found.stopped}")
    for number in range(found.states):
        yield found.layout.unpack(found.words(number))


@click.command()
def main() -> None:
    """Compare in all states of all clusters. Exit with 1 on a difference."""
    result = Comparison()
    for cluster in CLUSTERS:
        model = cluster.model()
        before = result.states
        for state in states_of(model):
            result.look_at(model.setup, state)
        print(f"{cluster.name}: {result.states - before:,} states", flush=True)
    for name in SITUATIONS:
        print(f"  {result.met[name]:9,}  {name}")
    for line in result.problems:
        print(line)
    print(
        f"{len(PROPERTIES) - len(result.refuted)} of {len(PROPERTIES)} properties of resolve hold "
        f"in {result.states:,} states of the protocol"
    )
    sys.exit(1 if result.problems else 0)


if __name__ == "__main__":
    main()
