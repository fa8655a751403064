"""The default cases fail the plain port if any part of the repairs of F47 to F50 is wrong."""

import importlib

import pytest

from hammer2_oracle.conform.judging import CaseResult
from hammer2_oracle.conform.operation.checker import judge_performance
from hammer2_oracle.conform.operation.generation import random_cases
from hammer2_oracle.conform.run import Plan
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_spec.original.semantics import REPAIRED
from tests.support.paths import ROOT
from tests.support.port_kit import InProcess

NO_NOTE = ("note_write", "(lambda *_, **__: None)")
NO_FLAG = ("note_damage", "(lambda *_: None)")
IGNORED_FLAG = Edit("structures:own_error", "CHAIN_DAMAGED", "0")
NO_VOTE = ("resolve(cparent, preferred=cparent.focus)", "pass")
NO_HEED = ("heed_marks", "id")
FALLBACK = ("remove_failed", "__import__('locking').remove_members")
REMOVE_UNREADABLE = "remove_members(below, cparent, [i for i, chain in cparent.members().items() if chain.error])"
BUGS = {
    "modify": [
        Edit("writes:modify", *NO_NOTE),
        Edit("writes:modify", *NO_FLAG),
        Edit("writes:modify", "without_errors(cluster, slots)", "set(slots)"),
        Edit("marks:to_mark", "nodes - took", "touched - took"),
        Edit("marks:to_mark", "touched", "set()"),
        Edit("marks:to_mark", "touched", "nodes"),
        Edit("marks:new_marks", "(HARD, SOFT)", "(HARD,)"),
        Edit("marks:new_marks", "(HARD, SOFT)", "(HARD + SOFT,)"),
        Edit("marks:new_marks", "SOFT", "SOFT[:1]"),
        Edit("marks:new_marks", "HARD", "HARD[:1]"),
    ],
    "resize": [
        Edit("writes:resize", *NO_NOTE),
        Edit("writes:resize", *NO_FLAG),
        Edit("writes:resize", *NO_VOTE),
        Edit("writes:resize", *FALLBACK),
        Edit("writes:resize", "without_errors(cluster, touched)", "set(touched)"),
        Edit("writes:resize", "slot not in failed", "True"),
        Edit("marks:to_mark", "touched", "set()"),
    ],
    "modsync": [
        Edit("writes:modsync", *NO_NOTE),
        Edit("writes:modsync", *NO_FLAG),
        Edit("writes:modsync", "slot not in failed", "True"),
        Edit("writes:modsync", "took | damaged", "took"),
        Edit("writes:modsync", "cluster.members().items()", "()"),
        Edit("marks:new_marks", "nodes_with(pfs, roles) - pfs.behind", "nodes_with(pfs, roles)"),
    ],
    "create": [
        Edit("topology:create", "note_write(pmp, took, touched)", "pass"),
        Edit("topology:create", "note_write(pmp, set(), touched)", "pass"),
        Edit("topology:create", "note_write(pmp, set(), touched)", "note_write(pmp, touched, touched)"),
        Edit("topology:create", f"note_write(pmp, took, touched); {NO_VOTE[0]}", "note_write(pmp, took, touched)"),
        Edit("topology:create", "end_write(cluster, granted)", "0"),
        Edit("topology:create", "touched.remove(slot)", "pass"),
        Edit("topology:create", "chain.parent is None", "True"),
        Edit("topology:create", "not above.error", "True"),
        Edit(
            "topology:end_insertion", "remove_failed(below, cparent, failed)", f"{FALLBACK[1]}(below, cparent, failed)"
        ),
    ],
    "rename": [
        Edit("topology:rename", *NO_NOTE),
        Edit("topology:changed_by_insertion", "slot not in failed", "slot not in damaged"),
        Edit("topology:changed_by_insertion", "took | damaged", "set(slots)"),
        Edit(
            "topology:end_insertion", "remove_failed(below, cluster, failed)", f"{FALLBACK[1]}(below, cluster, failed)"
        ),
    ],
    "delete": [
        Edit("topology:delete", *NO_NOTE),
        Edit("topology:delete", *NO_FLAG),
        Edit("topology:delete", *FALLBACK),
        Edit("topology:delete", "touched - set(failed)", "set(touched)"),
        Edit("topology:delete", "chain.parent is None", "True"),
        Edit("marks:to_mark", "touched", "set()"),
        Edit("writes:remove_failed", "not cluster.soft_masters()", "failed"),
    ],
    "snapshot": [Edit("snapshots:snapshot", *FALLBACK), Edit("snapshots:destroy", *NO_FLAG), IGNORED_FLAG],
    "from_chain": [IGNORED_FLAG],
    "lock": [IGNORED_FLAG, Edit("structures:own_error", "owner_of(chain)", "chain")],
    "lookup": [
        Edit("lookups:lookup", *NO_HEED),
        Edit("vote:heed_marks", "not cluster.error", "True"),
        Edit("vote:heed_marks", "cluster.focus", "None"),
        Edit("vote:refuse", "CLUSTER_ZFLAGS", "0x0F00"),
        Edit("lookups:vote_on_the_element", "outvoted + unreadable", "(outvoted := outvoted + unreadable)"),
        Edit("lookups:vote_on_the_element", "outvoted or unreadable", "outvoted"),
        Edit("ascent:restart_at_the_directory", NO_VOTE[0], f"{REMOVE_UNREADABLE}; {NO_VOTE[0]}"),
    ],
    "next": [
        Edit("lookups:next", *NO_HEED),
        Edit("lookups:next", "following_key <= key_end", "False"),
        Edit("lookups:next", "following_key <= key_end", "True"),
        Edit("lookups:next", "following_key <= key_end", "following_key < key_end"),
        Edit("lookups:next", "not is_embedded", "True"),
        Edit("lookups:next", "max(cluster.nchains, cparent.nchains)", "cluster.nchains"),
    ],
    "parent": [
        Edit("ascent:parent", *NO_HEED),
        Edit("ascent:vote_on_the_directory", "error_of(cparent, slot)", "chain.error"),
    ],
    "resolve": [
        Edit("vote:trusted", "error_of(cluster, slot)", "cluster.member(slot).error"),
        Edit("vote:outranks", "error_of(cluster, slot)", "cluster.member(slot).error"),
        Edit("vote:outranks", "error_of(cluster, rival)", "cluster.member(rival).error"),
        Edit("vote:decide", "error_of(cluster, focus)", "cluster.member(focus).error"),
    ],
    "setflush": [Edit("accessors:sound_members", "error_of(cluster, slot)", "chain.error")],
    "load_async": [Edit("loading:sources", "cluster.focus is None", "False")],
}
"""The bugs that the cases of each operation must find."""


def agrees(port, case):
    return judge_performance(case, InProcess(port), REPAIRED).standing is CaseResult.AGREES


@pytest.mark.long
@pytest.mark.parametrize("operation", BUGS)
def test_the_plain_port_passes_and_fails_with_each_bug(operation, monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "examples" / "repaired")
    port = importlib.import_module("port")
    cases = [*random_cases(REPAIRED, Plan().examples, Plan().seed, [operation])]
    assert all(agrees(port, case) for case in cases)
    for bug in BUGS[operation]:
        with injected(bug):
            assert not all(agrees(port, case) for case in cases), bug
