"""Recording the calls of ``votes``, to compare the arguments of a real operation with those of its outline.

Equal results are not enough. If an outline passes other arguments, the proof says nothing about the code that only the
real ones reach. An outline may make further calls, because it has none of the operation's shortcuts.
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from inspect import isfunction
from typing import Final, NamedTuple

from hammer2_cluster.original import membership, searches, snapshot, votes
from hammer2_cluster.original.matching import Element
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.runners import front_end
from hammer2_proofs.common.wrapping import Function, Wrap, wrapped
from hammer2_proofs.original.votes import outlines, scripted
from hammer2_spec.semantics import Semantics, describe
from hammer2_spec.vocabulary import MAXCLUSTER
from hammer2_spec.vote.configuration import Slot

_DECISIONS: Final = [
    (module, name)
    for module in (votes, outlines)
    for name, value in vars(module).items()
    if isfunction(value) and value.__module__ == votes.__name__
]
_RECHECKS: Final = ((front_end, "is_quorum_known"), (scripted, "is_quorum_known"), (membership, "follow"))
"""These also decide the state in which an operation leaves its other cluster, which the outlines leave out."""
_INNER_OPERATIONS: Final = ((snapshot, "_snapshot_at"), (snapshot, "_take_back"))
"""These steps call whole operations on one node, which have their own outlines."""
_NEW_FOCI: Final = ((searches, "_deciding_slot"), (searches, "_replace_a_focus_without_a_vote"))
"""The outlines get the result of these as their given focus, from ``marked_runs``."""


class Decision(NamedTuple):
    """A call of a function of ``votes`` from outside."""

    name: str
    arguments: tuple[object, ...]


class _Recorder:
    """Its methods are decorators."""

    def __init__(self) -> None:
        self.decisions: Final[list[Decision]] = []
        self._depth = 0
        """The number of running calls within which nothing is recorded."""

    @contextmanager
    def _paused(self) -> Iterator[None]:
        self._depth += 1
        try:
            yield
        finally:
            self._depth -= 1

    def decision(self, function: Function) -> Function:
        def call(*arguments: object, **named: object) -> object:
            if self._depth:
                return function(*arguments, **named)
            self.decisions.append(Decision(function.__name__, (*arguments, *named.items())))
            with self._paused():
                return function(*arguments, **named)

        return call

    def recheck(self, function: Function) -> Function:
        def call(on: scripted.Client, cluster: Cluster, *more: object) -> object:
            if self._depth or not on.is_rechecking(cluster):
                return function(on, cluster, *more)
            with self._paused():
                return function(on, cluster, *more)

        return call

    def unrecorded(self, function: Function) -> Function:
        def call(*arguments: object) -> object:
            with self._paused():
                return function(*arguments)

        return call

    def inner_operation(self, function: Function) -> Function:
        async def call(*arguments: object) -> object:
            with self._paused():  # a scripted node never suspends
                return await function(*arguments)

        return call


@contextmanager
def recorded_decisions() -> Iterator[list[Decision]]:
    """Record the decisions of a replay or an outline."""
    recorder = _Recorder()
    wraps = [Wrap(*place, recorder.decision) for place in _DECISIONS]
    wraps += [Wrap(*place, recorder.recheck) for place in _RECHECKS]
    wraps += [Wrap(*place, recorder.inner_operation) for place in _INNER_OPERATIONS]
    wraps += [Wrap(*place, recorder.unrecorded) for place in _NEW_FOCI]
    with wrapped(wraps):
        yield recorder.decisions


def first_difference(real: Sequence[Decision], outlined: Sequence[Decision], size: int) -> str:
    """Describe the first real decision that the outline does not make, or return the empty string."""
    for name, arguments in real:
        passed = _text(arguments, size)
        expected = [_text(decision.arguments, size) for decision in outlined if decision.name == name]
        if passed not in expected:
            others = [f"  its outline calls {name}{each}" for each in dict.fromkeys(expected)]
            return "\n".join([f"  the real operation calls {name}{passed}", *others])
    return ""


def _text(value: object, size: int) -> str:
    """Write an argument as a situation has it: an element by its name, and no slots beyond the nodes."""
    match value:
        case Element():
            return str(value.key)
        case Semantics():
            return describe(value._replace(modified_parents=True))  # no decision reads it; see AS_OUTLINED
        case Slot():
            return f"Slot({value.present}, {value.type}, {value.tid}, {value.error})"
        case set():
            return str(sorted(value))
        case tuple():
            items = value[:size] if len(value) == MAXCLUSTER else value
            return f"({', '.join(_text(item, size) for item in items)})"
    return str(value)
