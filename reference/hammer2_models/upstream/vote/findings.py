"""The defects of the upstream vote. ``reach`` ranks them, and docs/reference/vote-findings.md discusses each one.

``python -m hammer2_proofs.upstream.vote`` checks that the properties named here are exactly those that upstream
violates.

An example is pfs_nmasters and a text in the words of ``notation``. In a call of check, ``master:1`` is a master at tid
1. A run of collect lists the nodes and then the events; in ``0:1``, node 0 feeds a chain at tid 1.
"""

from typing import Final, NamedTuple

from hammer2_models.upstream.vote import check, collect
from hammer2_models.upstream.vote.calls import Call, Run
from hammer2_models.upstream.vote.notation import parse_call, parse_run


class Finding(NamedTuple):
    """A defect, its repair, and a counterexample for each property that it violates."""

    title: str
    repair: str
    examples: dict[str, Call | Run]


def _call(nmasters: int, text: str) -> Call:
    return parse_call(text.split(), nmasters)


def _run(nmasters: int, text: str) -> Run:
    return parse_run(text.split(), nmasters)


_LATE: Final = _run(2, "master master 0:1 collect 1:1 0:ended 1:ended collect")
_MASKED: Final = _call(2, "master:ended/ENOENT master:ended/EIO")
_UNEQUAL: Final = _call(2, "master:1 master:1,bytes=2048")

FINDINGS: Final = {
    "Q01": Finding(
        "A scan loses entries when a healthy master is late",
        "wait_for_pending",
        {
            "no_agreed_entry_is_lost": _LATE,
            "arrival_order_is_irrelevant": _LATE,
            "a_skipped_key_has_no_quorum": _call(2, "master:1 master:pending"),
            "a_conflict_is_final": _call(3, "master:1 master:2 master:pending"),
        },
    ),
    "Q02": Finding(
        "An entry disappears when the masters disagree on its version",
        "report_conflict",
        {"no_conflict_is_hidden": _run(2, "master master 0:1 1:2 0:ended 1:ended collect")},
    ),
    "Q03": Finding(
        "A cluster without a quorum looks empty",
        "missing_masters",
        {
            "a_complete_scan_has_a_quorum": _run(2, "master collect"),
            "a_skipped_key_has_no_quorum": _call(2, "master:1"),
        },
    ),
    "Q04": Finding(
        "A failed master votes that nothing is there",
        "failed_masters",
        {
            "the_end_needs_a_quorum": _MASKED,
            "slot_order_is_irrelevant": _MASKED,
            "a_skipped_key_has_no_quorum": _call(2, "master:1 master:ended/EIO"),
            "a_finished_quorum_ends_the_scan": _call(3, "master:ended/EIO master:ended master:ended"),
        },
    ),
    "Q05": Finding(
        "One damaged copy overrides an error-free quorum",
        "sound_copies",
        {
            "a_sound_quorum_succeeds": _call(1, "master:1 slave:1/EIO"),
            "a_minority_cannot_stop_a_scan": _run(1, "master slave 0:1 0:ended 1:1/EIO collect"),
        },
    ),
    "Q06": Finding(
        "The caller waits forever for a node that has left",
        "done_ends",
        {"the_scan_terminates": _run(1, "master 0:done collect")},
    ),
    "Q07": Finding(
        "The last master's layout overrides the majority",
        "whole_version",
        dict.fromkeys(("a_quorum_stays_valid", "only_valid_slots_are_writable", "synced_means_valid"), _UNEQUAL),
    ),
    "Q08": Finding(
        "Damaged copies win the vote, and the focus is an outvoted copy",
        "sound_copies",
        {
            "the_focus_is_the_agreed_copy": _call(3, "master:1 master:2,error=EIO master:2,error=EIO"),
            "a_failure_is_recorded": _call(1, "master:1,error=EIO"),
        },
    ),
    "Q09": Finding(
        "A minority wins if pfs_nmasters is too low",
        "counted_masters",
        {"quorums_overlap": _call(1, "master:1 master:2")},
    ),
    "Q10": Finding(
        "RDHARD and WRHARD outlive the quorum",
        "clear_flags",
        {"access_needs_agreement": _call(1, "master:pending flags=0x300")},
    ),
    "Q11": Finding(
        "The largest key is returned forever",
        "top_key",
        {"keys_ascend": _run(1, "master 0:1,key=max collect collect")},
    ),
    "Q12": Finding(
        "The wildcard key validates no slot and drops node errors",
        "wildcard_match",
        {
            "a_quorum_stays_valid": _call(1, "master:1,key=1 key=max"),
            "a_failed_node_is_no_vote": _call(1, "master:1/EIO,key=1 key=max"),
        },
    ),
    "Q13": Finding("The largest tid never wins", "top_tid", {"a_sound_quorum_succeeds": _call(1, "master:max")}),
}


class Row(NamedTuple):
    """One line of the property table."""

    name: str
    upstream: str
    repaired: str
    findings: str


def findings_of(name: str) -> list[str]:
    """List the findings that violate a property."""
    return [number for number, finding in FINDINGS.items() if name in finding.examples]


def property_table() -> list[Row]:
    """Return the verdicts that verification must reproduce. "explored" means that a property holds within bounds."""
    proved = {prop.__name__: "proved" for prop in (*check.PROPERTIES, check.slot_order_is_irrelevant)}
    explored = {prop.__name__: "explored" for prop in (*collect.PROPERTIES, collect.arrival_order_is_irrelevant)}
    return [
        Row(name, "refuted" if findings_of(name) else holds, holds, " ".join(findings_of(name)))
        for name, holds in (proved | explored).items()
    ]
