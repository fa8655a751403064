"""Each cluster rule is in use, and can be violated without violating the others."""

import inspect
import re
from collections.abc import Callable, Mapping
from typing import Any

import pytest

from hammer2_cluster.original.objects import Blockref, Chain, Cluster
from hammer2_spec import cluster_rules
from hammer2_spec.vocabulary import CLUSTER_ZFLAGS, BrefType, ChainFlag, ClusterFlag, Error
from tests.support.paths import ROOT

RULES: dict[str, Callable[[Cluster], bool]] = {
    name: rule
    for name, rule in inspect.getmembers(cluster_rules, inspect.isfunction)
    if inspect.signature(rule).return_annotation is bool and "cluster" in inspect.signature(rule).parameters
}
LOCKED, INODE, ACCESS = ClusterFlag.LOCKED, ClusterFlag.INODE, ClusterFlag.RDHARD | ClusterFlag.WRHARD
NO_DATA, UNMODIFIED, UNLOCKED, SHARED = {"data": None}, {"flags": 0}, {"locks": 0}, {"refs": 2}

LOST_FOCUS = {"flags": 0, "focus": None, "lost focus": Chain(4, Blockref(BrefType.INODE))}
NO_MEMBER = {"empty": True, "focus": "a stranger"}

State = Mapping[str, Any]
VIOLATIONS: dict[str, tuple[State, State]] = {
    # Overrides for a locked cluster of two chains with one reference, before and after the violation.
    "is_locked": ({"focus": None}, {"focus": None, "flags": ACCESS}),
    "is_not_locked": (
        {"focus": None, "refs": 2, "each": SHARED, "flags": ACCESS},
        {"focus": None, "refs": 2, "each": SHARED},
    ),
    "is_referenced": ({"flags": ACCESS, "focus": None}, {"flags": ACCESS, "focus": None, "refs": 0}),
    "is_unlocked_before_its_last_reference_is_dropped": ({"refs": 2, "each": SHARED}, {"refs": 1, "each": SHARED}),
    "is_a_copy": ({}, {"flags": LOCKED | ACCESS | INODE}),
    "the_focus_is_none_or_a_member": ({}, {"focus": "a stranger"}),
    "an_unlocked_cluster_has_no_focus": ({"flags": ACCESS, "focus": None}, {"flags": ACCESS}),
    "no_slot_holds_a_released_chain": ({}, {"second": {"refs": 0}}),
    "slots_beyond_nchains_are_empty": ({}, {"beyond": True}),
    "what_is_locked_holds_its_chains_locked": ({}, {"second": UNLOCKED}),
    "without_an_error_there_is_a_focus_without_error": (
        {"first": UNMODIFIED},
        {"first": {**UNMODIFIED, "error": Error.IO}},
    ),
    "can_be_read": ({}, {"flags": LOCKED | ClusterFlag.WRHARD}),
    "can_be_written": ({}, {"flags": LOCKED | ClusterFlag.RDHARD}),
    "an_error_grants_no_access": ({}, {"error": Error.IO}),
    "the_focus_is_modified": ({"first": NO_DATA}, {"first": {**NO_DATA, **UNMODIFIED}}),
    "the_focus_can_be_written": ({}, {"first": NO_DATA}),
    "members_agree_on_what_they_found": ({}, {"second": {"bytes": 2048}}),
    "access_needs_a_focus": ({"flags": LOCKED, "focus": None}, {"focus": None}),
    "has_a_focus": (LOST_FOCUS, {**LOST_FOCUS, "lost focus": None}),
    "has_members": (LOST_FOCUS, {**LOST_FOCUS, "empty": True}),
    "has_or_has_lost_members": ({**LOST_FOCUS, **NO_MEMBER}, {**LOST_FOCUS, **NO_MEMBER, "lost focus": None}),
}


def a_chain(n: int, **special: Any) -> Chain:
    plain = {"flags": ChainFlag.MODIFIED, "refs": 1, "locks": 1, "data": bytearray(1024)}
    return Chain(n, Blockref(BrefType.INODE), **{"bytes": 1024, **plain, **special})


def a_cluster(state: State) -> Cluster:
    """Build the cluster for a state in the table."""
    cluster = Cluster(0, refs=state.get("refs", 1), nchains=2, error=state.get("error", 0))
    cluster.flags = state.get("flags", LOCKED | ACCESS)
    for i, which in enumerate(("first", "second")):
        if "empty" not in state:
            cluster.array[i].chain = a_chain(i, **{**state.get("each", {}), **state.get(which, {})})
    if "beyond" in state:
        cluster.array[2].chain = a_chain(2)
    focus = state.get("focus", "the first")
    cluster.focus = {"the first": cluster.array[0].chain, "a stranger": a_chain(3), None: None}[focus]
    cluster.lost_focus = state.get("lost focus")
    return cluster


def broken(state: State) -> set[str]:
    return {name for name, rule in RULES.items() if not rule(a_cluster(state))}


def test_every_rule_has_a_violating_example() -> None:
    assert VIOLATIONS.keys() == RULES.keys()


@pytest.mark.parametrize("rule", VIOLATIONS)
def test_one_change_breaks_a_rule_and_no_other(rule: str) -> None:
    before, after = VIOLATIONS[rule]
    assert broken(after) - broken(before) == {rule}


@pytest.mark.slow
@pytest.mark.parametrize("rule", RULES)
def test_every_rule_is_used_by_a_contract_or_the_checker(rule: str) -> None:
    asking = [
        *(ROOT / "reference/hammer2_cluster").rglob("*.py"),
        *(ROOT / "reference/hammer2_proofs/original/operations").glob("*.py"),
    ]
    assert any(re.search(rf"\b(cluster_)?rules\.{rule}\b", path.read_text()) for path in asking)


def test_member_with_a_pending_reply_counts_as_absent() -> None:
    cluster = a_cluster({"second": {"bytes": 2048, "locks": 0}})
    cluster.array[1].owes = 1
    assert cluster_rules.members_agree_on_what_they_found(cluster)
    assert cluster_rules.what_is_locked_holds_its_chains_locked(cluster)
    cluster.array[0].owes = 1
    assert not cluster_rules.has_members(cluster)


@pytest.mark.parametrize("access", [flag for flag in ClusterFlag if flag & CLUSTER_ZFLAGS])
def test_only_read_and_write_flags_grant_access(access: ClusterFlag) -> None:
    cluster = a_cluster({"flags": access})
    assert cluster_rules.can_be_read(cluster) == (access in (ClusterFlag.RDHARD, ClusterFlag.RDSOFT))
    assert cluster_rules.can_be_written(cluster) == (access in (ClusterFlag.WRHARD, ClusterFlag.WRSOFT))
