"""What a linearizable history leaves unchecked: concurrency, and its relation to other files.

Each file is checked alone. If every client or node writes its own log, a split brain shows in none of them.
"""

from collections.abc import Collection, Iterator, Sequence
from itertools import combinations, pairwise
from typing import NamedTuple

from hammer2_oracle.history.model import History, Process
from hammer2_oracle.terminal.restrictions import Gap, Restriction, unless_accepted


class Scope(NamedTuple):
    """The clients and keys of a history."""

    name: str
    processes: frozenset[Process]
    keys: frozenset[str]
    is_sequential: bool
    """Whether each operation ended before the next began."""

    @classmethod
    def of(cls, name: str, history: History) -> "Scope":
        """Summarize a history."""
        operations = history.operations
        return cls(
            name,
            frozenset(operation.process for operation in operations),
            frozenset(operation.key for operation in operations),
            all(earlier.end < later.start for earlier, later in pairwise(operations)),
        )

    def may_belong_with(self, other: "Scope") -> bool:
        """Test whether two histories look like parts of one. Independent runs reuse the numbers of their clients."""
        return self.processes.isdisjoint(other.processes) and not self.keys.isdisjoint(other.keys)


def shows_a_change(history: History) -> bool:
    """Test whether some answer rules out that its key still had the initial value."""
    for operation in history.operations:
        if operation.observes:
            compared = operation.value if operation.f == "read" else operation.expected
            if (compared == history.initial) == (operation.outcome == "mismatch"):
                return True
    return False


def restrictions(scopes: Sequence[Scope], accepted: Collection[str]) -> Iterator[Restriction]:
    """Yield the restrictions of a run that checked these histories one by one."""
    if sequential := [scope.name for scope in scopes if scope.is_sequential]:
        where = sequential[0] if len(sequential) == 1 else f"{len(sequential):,} of {len(scopes):,} histories"
        yield Restriction(f"no operations overlapped in {where}")
    for first, second in combinations(scopes, 2):
        if first.may_belong_with(second):
            what = f"{first.name} and {second.name} look like parts of one history, but each was checked alone"
            if Gap.SEPARATE_HISTORIES not in accepted:
                what += " (to check them together, merge their events into one file in real-time order)"
            yield unless_accepted(what, Gap.SEPARATE_HISTORIES, accepted)
            return
