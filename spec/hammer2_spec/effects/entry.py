"""The state at the start of an operation, and its calls of the chain layer since then."""

from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple, Protocol

from hammer2_spec.cluster_rules import ChainView, ClusterView, PfsView, focus_of, members_of

Gain = tuple[ChainView, int, int]
"""A chain, and the references and locks that a call has given to the client. Negative numbers are releases."""


class Call(NamedTuple):
    """A call of the chain layer."""

    name: str
    """The method's name. A lookup or a next is a ``search``."""
    target: Any
    """Usually a chain. A search or a creation has the parent's slot, because it may move that to another chain."""
    arguments: tuple[Any, ...] = ()
    has_failed: bool = False
    result: Any = None
    error: int = 0
    """The error that it has returned, or has given to a chain that may be no member."""


class Search(NamedTuple):
    """The arguments of a search."""

    key_beg: int
    key_end: int
    flags: int
    start: ChainView
    """The directory or the block table at which it began."""
    after: ChainView | None
    """The element that a next continues from, and None for a lookup."""


class LogView(Protocol):
    """A chain layer that logs one client's calls."""

    calls: list[Call]
    gains: list[Gain]

    def hold(self) -> object:
        """Return an object that keeps the log while it exists."""


class LoggedRunnerView(Protocol):
    """A runner on such a layer."""

    chains: LogView


class Before(NamedTuple):
    """A cluster at the start of an operation."""

    members: Mapping[int, ChainView]
    focus: ChainView | None
    refs: int
    flags: int
    pmp: PfsView | None
    error: int

    def still_describes(self, cluster: ClusterView) -> bool:
        """Return whether the cluster has the same occupied slots and the same verdict."""
        members = members_of(cluster)
        focus = self.focus if self.focus_slot is None else members.get(self.focus_slot)
        is_same_verdict = cluster.focus is focus and (cluster.flags, cluster.error) == (self.flags, self.error)
        return is_same_verdict and members.keys() == self.members.keys()

    @property
    def focus_slot(self) -> int | None:
        """The slot of the focus."""
        for slot, chain in self.members.items():
            if chain is self.focus:
                return slot
        return None


class Entry:
    """The snapshot of an operation's clusters, and of its position in the log."""

    def __init__(
        self,
        on: LoggedRunnerView,
        cluster: ClusterView | None = None,
        cparent: ClusterView | None = None,
        ocluster: ClusterView | None = None,
        supplied: ClusterView | None = None,
    ) -> None:
        self._hold: Final = on.chains.hold()
        self._calls: Final = on.chains.calls
        self._gains: Final = on.chains.gains
        self._first_call: Final = len(self._calls)
        self._first_gain: Final = len(self._gains)
        self.before: Final = {
            given: Before(members_of(given), focus_of(given), given.refs, given.flags, given.pmp, given.error)
            for given in (cluster, cparent, ocluster, supplied)
            if given is not None
        }

    def calls(self, *names: str) -> Sequence[Call]:
        """Return the calls of these names in order. A late node adds those that earlier operations have sent it."""
        return [call for call in self._calls[self._first_call :] if call.name in names]

    def last_calls(self, name: str) -> Mapping[Any, Call]:
        """Return the last call of this name for each target. For a member that is not late, it is the operation's."""
        return {call.target: call for call in self._calls[self._first_call :] if call.name == name}

    def last_calls_by_slot(self, name: str, cparent: ClusterView) -> dict[int, Call]:
        """Return the last search or creation in each slot of a parent."""
        calls = self.last_calls(name)
        return {slot: calls[item] for slot, item in enumerate(cparent.array) if item in calls}

    def errors(self) -> set[int]:
        """Return the errors of the calls."""
        return {call.error for call in self._calls[self._first_call :]}

    def gains(self) -> Sequence[Gain]:
        """Return the references and locks that the client has gained or released, in order."""
        return self._gains[self._first_gain :]


class Old(Protocol):
    """The snapshots of an operation."""

    entry: Entry
    rejected: dict[int, object]

    def __getattr__(self, name: str) -> Any:  # noqa: ANN401 - each operation declares its own
        """Return a further snapshot."""
