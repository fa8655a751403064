"""The decision functions, by the names that records and commands use."""

from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

from hammer2_cluster.original import resolve
from hammer2_spec.semantics import Semantics
from hammer2_spec.vote import resolve as specification
from hammer2_spec.vote.configuration import Slot, Verdict

Decide = Callable[[Sequence[Slot], int | None, int | None, int, Semantics], Verdict]


class Decision(NamedTuple):
    """A function of the original that decides about a cluster."""

    name: str
    function: str
    """The function's name in the original."""
    lines: str
    """Its lines in the original."""
    implementation: Decide
    specification: Decide


SEED_DECISION: Final = "resolve"
"""The default for records that name no decision."""

DECISIONS: Final = {
    "resolve": Decision("resolve", "hammer2_cluster_resolve", "L379-554", resolve.resolve, specification.resolve)
}


class Vote(NamedTuple):
    """A function that replaces resolve in upstream HAMMER2. ``upstream.vote`` implements both."""

    name: str
    function: str


VOTES: Final = {"check": Vote("check", "hammer2_cluster_check"), "collect": Vote("collect", "hammer2_xop_collect")}
SYNC: Final = Vote("sync", "hammer2_sync_slaves")
"""The resynchronization thread, which acts on the vote. ``upstream.sync`` implements it."""
