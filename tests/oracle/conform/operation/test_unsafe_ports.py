"""The default cases fail the plain port if any part of the repairs of F47 to F53 is wrong."""

import pytest

from examples.repaired import port
from hammer2_oracle.conform.judging import CaseResult
from hammer2_oracle.conform.operation.checker import judge_performance
from hammer2_oracle.conform.operation.generation import random_cases
from hammer2_oracle.conform.plan import Plan
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_spec.semantics import REPAIRED
from tests.support.port_kit import InProcess

NO_NOTE = ("note_write", "(lambda *_, **__: None)")
NO_FLAG = ("note_damage", "(lambda *_: None)")
IGNORED_FLAG = Edit("hammer2_plain.structures:own_error", "CHAIN_DAMAGED", "0")
NO_VOTE = ("resolve(cparent, preferred=cparent.focus)", "pass")
NO_HEED = ("heed_marks", "id")
FALLBACK = ("remove_failed", "__import__('hammer2_plain').locking.remove_members")
REMOVE_UNREADABLE = "remove_members(below, cparent, [i for i, chain in cparent.members().items() if chain.error])"
BUGS = {
    "modify": [
        Edit("hammer2_plain.writes:modify", *NO_NOTE),
        Edit("hammer2_plain.writes:modify", *NO_FLAG),
        Edit("hammer2_plain.writes:modify", "without_errors(cluster, slots)", "set(slots)"),
        Edit("hammer2_plain.marks:to_mark", "nodes - took", "touched - took"),
        Edit("hammer2_plain.marks:to_mark", "touched", "set()"),
        Edit("hammer2_plain.marks:to_mark", "touched", "nodes"),
        Edit("hammer2_plain.marks:new_marks", "(HARD, SOFT)", "(HARD,)"),
        Edit("hammer2_plain.marks:new_marks", "(HARD, SOFT)", "(HARD + SOFT,)"),
        Edit("hammer2_plain.marks:new_marks", "SOFT", "SOFT[:1]"),
        Edit("hammer2_plain.marks:new_marks", "HARD", "HARD[:1]"),
    ],
    "resize": [
        Edit("hammer2_plain.writes:resize", *NO_NOTE),
        Edit("hammer2_plain.writes:resize", *NO_FLAG),
        Edit("hammer2_plain.writes:resize", *NO_VOTE),
        Edit("hammer2_plain.writes:resize", *FALLBACK),
        Edit("hammer2_plain.writes:resize", "without_errors(cluster, touched)", "set(touched)"),
        Edit("hammer2_plain.writes:resize", "slot not in failed", "True"),
        Edit("hammer2_plain.marks:to_mark", "touched", "set()"),
    ],
    "modsync": [
        Edit("hammer2_plain.writes:modsync", *NO_NOTE),
        Edit("hammer2_plain.writes:modsync", *NO_FLAG),
        Edit("hammer2_plain.writes:modsync", "slot not in failed", "True"),
        Edit("hammer2_plain.writes:modsync", "took | damaged", "took"),
        Edit("hammer2_plain.writes:modsync", "cluster.members().items()", "()"),
        Edit("hammer2_plain.marks:new_marks", "nodes_with(pfs, roles) - pfs.behind", "nodes_with(pfs, roles)"),
    ],
    "create": [
        Edit("hammer2_plain.topology:create", "note_write(pmp, took, touched)", "pass"),
        Edit("hammer2_plain.topology:create", "note_write(pmp, set(), touched)", "pass"),
        Edit("hammer2_plain.topology:create", "note_write(pmp, set(), touched)", "note_write(pmp, touched, touched)"),
        Edit(
            "hammer2_plain.topology:create",
            f"note_write(pmp, took, touched); {NO_VOTE[0]}",
            "note_write(pmp, took, touched)",
        ),
        Edit("hammer2_plain.topology:begin_insertion", "modify(below, cparent, 0, slots)", "0"),
        Edit("hammer2_plain.topology:is_damaged", "chain.error != 0", "False"),
        Edit("hammer2_plain.topology:create", "touched.remove(slot)", "pass"),
        Edit("hammer2_plain.topology:create", "chain.parent is None", "True"),
        Edit("hammer2_plain.topology:create", "not above.error", "True"),
        Edit(
            "hammer2_plain.topology:end_insertion",
            "remove_failed(below, cparent, failed)",
            f"{FALLBACK[1]}(below, cparent, failed)",
        ),
    ],
    "rename": [
        Edit("hammer2_plain.topology:rename", *NO_NOTE),
        Edit("hammer2_plain.topology:changed_by_insertion", "slot not in failed", "slot not in damaged"),
        Edit("hammer2_plain.topology:changed_by_insertion", "took | damaged", "set(slots)"),
        Edit(
            "hammer2_plain.topology:end_insertion",
            "remove_failed(below, cluster, failed)",
            f"{FALLBACK[1]}(below, cluster, failed)",
        ),
    ],
    "delete": [
        Edit("hammer2_plain.topology:delete", *NO_NOTE),
        Edit("hammer2_plain.topology:delete", *NO_FLAG),
        Edit("hammer2_plain.topology:delete", *FALLBACK),
        Edit("hammer2_plain.topology:delete", "touched - set(failed)", "set(touched)"),
        Edit("hammer2_plain.topology:delete", "chain.parent is None", "True"),
        Edit("hammer2_plain.marks:to_mark", "touched", "set()"),
        Edit("hammer2_plain.writes:remove_failed", "not cluster.soft_masters()", "failed"),
    ],
    "snapshot": [
        Edit("hammer2_plain.snapshots:snapshot", *FALLBACK),
        Edit("hammer2_plain.snapshots:destroy", *NO_FLAG),
        IGNORED_FLAG,
    ],
    "from_chain": [IGNORED_FLAG],
    "lock": [IGNORED_FLAG, Edit("hammer2_plain.structures:own_error", "owner_of(chain)", "chain")],
    "lookup": [
        Edit("hammer2_plain.lookups:lookup", *NO_HEED),
        Edit("hammer2_plain.vote:heed_marks", "not cluster.error", "True"),
        Edit("hammer2_plain.vote:heed_marks", "cluster.focus", "None"),
        Edit("hammer2_plain.vote:refuse", "CLUSTER_ZFLAGS", "0x0F00"),
        Edit(
            "hammer2_plain.lookups:vote_on_the_element", "outvoted + unreadable", "(outvoted := outvoted + unreadable)"
        ),
        Edit("hammer2_plain.lookups:vote_on_the_element", "if unreadable:", "if False:"),
        Edit("hammer2_plain.ascent:restart_at_the_directory", NO_VOTE[0], f"{REMOVE_UNREADABLE}; {NO_VOTE[0]}"),
    ],
    "next": [
        Edit("hammer2_plain.lookups:next", *NO_HEED),
        Edit("hammer2_plain.lookups:next", "following_key <= key_end", "False"),
        Edit("hammer2_plain.lookups:next", "following_key <= key_end", "True"),
        Edit("hammer2_plain.lookups:next", "following_key <= key_end", "following_key < key_end"),
        Edit("hammer2_plain.lookups:next", "not is_embedded", "True"),
        Edit("hammer2_plain.lookups:next", "max(cluster.nchains, cparent.nchains)", "cluster.nchains"),
    ],
    "parent": [
        Edit("hammer2_plain.ascent:parent", *NO_HEED),
        Edit("hammer2_plain.ascent:vote_on_the_directory", "error_of(cparent, slot)", "chain.error"),
    ],
    "resolve": [
        Edit("hammer2_plain.vote:trusted", "error_of(cluster, slot)", "cluster.member(slot).error"),
        Edit("hammer2_plain.vote:outranks", "error_of(cluster, slot)", "cluster.member(slot).error"),
        Edit("hammer2_plain.vote:outranks", "error_of(cluster, rival)", "cluster.member(rival).error"),
        Edit("hammer2_plain.vote:decide", "error_of(cluster, focus)", "cluster.member(focus).error"),
    ],
    "setflush": [Edit("hammer2_plain.accessors:error_free_members", "error_of(cluster, slot)", "chain.error")],
    "load_async": [Edit("hammer2_plain.loading:sources", "cluster.focus is None", "False")],
}
"""The bugs that the cases of each operation must find."""


def agrees(case):
    return judge_performance(case, InProcess(port), REPAIRED).standing is CaseResult.AGREES


@pytest.mark.long
@pytest.mark.parametrize("operation", BUGS)
def test_the_plain_port_passes_and_fails_with_each_bug(operation):
    cases = [*random_cases(REPAIRED, Plan().examples, Plan().seed, [operation])]
    assert all(agrees(case) for case in cases)
    for bug in BUGS[operation]:
        with injected(bug):
            assert not all(agrees(case) for case in cases), bug
