"""Asserting the hypotheses of the proof of the votes in real runs, where an operation chooses its members.

The clusters become a situation, which must meet the very ``is_counted`` and ``is_possible`` that z3 assumes. Its nodes
are healthy, because their behaviour is still unknown at that point.
"""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import lru_cache, partial, wraps
from typing import Any, Final

from hammer2_cluster.core.enforcement import summary
from hammer2_cluster.original import as_of, data, locking, lookups, modifying, snapshot, topology
from hammer2_cluster.original.membership import roster_of
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.runners import front_end
from hammer2_models.votes.situation import Call, Member, Node, Situation
from hammer2_models.votes.terms import is_counted, is_possible
from hammer2_proofs.common.wrapping import Function, Wrap, wrapped
from hammer2_proofs.original.operations.judge import Violation

HYPOTHESES: Final = "The clusters of a call meet the hypotheses of the proof of the votes"
_NO_CLUSTER: Final = Cluster(0)

_Members = tuple[tuple[bool, bool, int, int], ...]
"""The fields of each ``Member``. Plain tuples are quicker to build."""


def _members_of(on: Runner, cluster: Cluster, size: int) -> _Members:
    members = []
    for item in cluster.array[:size]:
        if item.chain is None:
            members.append((False, item.owes > 0, 0, 0))
        else:
            members.append((True, item.owes > 0, locking.tid_of(on, item.chain), item.chain.error))
    return tuple(members)


@lru_cache(maxsize=4096)
def _is_covered(without_nodes: Situation, members: _Members, others: _Members) -> bool:
    healthy = partial(Node, modified=False, arrives=True, disconnects=False, fails=False, element=0, tid=0, error=0)
    nodes = tuple(healthy(Member(*member), Member(*other)) for member, other in zip(members, others, strict=True))
    return is_counted(without_nodes.roster) and is_possible(without_nodes._replace(nodes=nodes))


def check(call: Call, on: Runner, given: Cluster, second: Cluster | None = None) -> None:
    """Raise Violation unless the proof covers a call with these clusters."""
    second = second or _NO_CLUSTER
    focus = given.slot_of(given.focus)
    lost_tid = None if given.lost_focus is None else locking.tid_of(on, given.lost_focus)
    flags = given.flags, second.flags, given.flags
    situation = Situation(call, roster_of(on, given), (), focus, lost_tid, *flags, given.error)
    size = max(given.nchains, second.nchains)
    has_a_stray_focus = focus is None and given.focus is not None  # no situation can express that
    if has_a_stray_focus or not _is_covered(situation, _members_of(on, given, size), _members_of(on, second, size)):
        detail = f"{summary(given)}; late slots {given.late()}; tid of a lost focus {lost_tid}"
        raise Violation(HYPOTHESES, call.name.lower(), detail)


def _before(call: Call, *positions: int) -> Callable[[Function], Function]:
    """Check the arguments of a function. positions: those of the given cluster, and of any second one."""

    def decorate(function: Function) -> Function:
        @wraps(function)
        def checked(*arguments: Any, **named: object) -> object:  # noqa: ANN401 - passed on
            check(call, arguments[0], *(arguments[position] for position in positions))
            return function(*arguments, **named)

        return checked

    return decorate


def _after(call: Call, *positions: int) -> Callable[[Function], Function]:
    """The same, once the function has waited for the votes of these clusters."""

    def decorate(function: Function) -> Function:
        async def checked(*arguments: Any) -> object:  # noqa: ANN401 - passed on
            write = await function(*arguments)
            check(call, arguments[0], *(arguments[position] for position in positions))
            return write

        return checked

    return decorate


_PLACES: Final = (
    Wrap(locking, "lock", _before(Call.LOCK, 1)),
    Wrap(lookups, "lock", _before(Call.LOCK, 1)),
    Wrap(lookups, "search_members", _before(Call.LOOKUP, 1)),
    Wrap(lookups, "advance_members", _before(Call.NEXT, 1, 2)),
    Wrap(lookups, "copy", _before(Call.PARENT, 1)),
    Wrap(modifying, "begin_write", _after(Call.MODIFY, 1)),
    Wrap(modifying, "begin_copy", _before(Call.MODSYNC, 1)),
    Wrap(modifying, "begin_write_under", _after(Call.RESIZE, 2, 1)),
    Wrap(topology, "begin_write_under", _after(Call.RENAME, 2, 1)),
    Wrap(topology, "begin_write", _after(Call.DELETE, 1, 2)),
    Wrap(topology, "begin_creation", _after(Call.CREATE, 1, 3)),
    Wrap(snapshot, "begin_snapshot", _after(Call.SNAPSHOT, 2, 1)),
    Wrap(data, "members_to_load", _before(Call.LOAD, 1)),
    Wrap(front_end, "comparison", _before(Call.COMPARE, 1)),
    Wrap(as_of, "lock", _before(Call.NARROW, 1)),
    Wrap(as_of, "focus_a_cache", _before(Call.CACHE, 2, 1)),
)
"""PARENT also stands for PARENT_OF_A_ROOT, and CREATE for ATTACH."""


@contextmanager
def asserting_hypotheses() -> Iterator[None]:
    """Check every voting call within a ``with`` block, or a decorated function. Its runs must have all repairs."""
    _is_covered.cache_clear()  # an injected bug may have changed the hypotheses
    with wrapped(_PLACES):
        yield
