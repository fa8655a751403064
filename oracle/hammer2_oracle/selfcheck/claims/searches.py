"""The claims that the searches of `make verify` check.

The invariants also judge users' designs, so their docstrings cite no claims.
"""

from collections.abc import Callable, Mapping
from typing import Final

from hammer2_proofs.original.interleavings import invariants

OF_INVARIANTS: Final[Mapping[Callable[..., object], tuple[str, ...]]] = {
    invariants.the_focus_is_at_the_quorums_tid: ("C34", "C35"),
    invariants.the_flags_match_the_vote: ("C40", "C41"),
    invariants.nothing_is_written_without_a_quorum: ("C05",),
    invariants.a_sound_quorum_serves_every_request: ("C02", "C05"),
    invariants.unlocking_releases_everything: ("C22", "C25"),
    invariants.an_acknowledged_write_survives: ("C97",),
    invariants.a_resynchronized_node_equals_the_quorum: ("C97",),
    invariants.a_snapshot_holds_the_acknowledged_content: ("C57",),
}
OF_LATE_NODES: Final = {
    "No call waits for a node that the majority does not need": ("C02", "C03", "C04"),
    "A call fails only without a faultless majority": ("C02", "C05"),
    "A call returns the right result": ("C03", "C04"),
}
"""By the rules of ``lateness.comparison``."""


def steps_of(invariant: Callable[..., object]) -> tuple[str, ...]:
    """Return the steps that evaluate an invariant."""
    if invariant in (*invariants.OF_A_VOTE, *invariants.OF_THE_CLIENTS, *invariants.OF_THE_DISKS):
        return "interleavings", "real-cluster"
    return ("real-cluster",) if invariant in invariants.OF_VOLUMES else ()
