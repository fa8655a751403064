"""The search of the small trees and the machine's rule ``change`` reach what they name, and can fail."""

from random import Random

import pytest
from click.testing import CliRunner

from hammer2_cluster.reference import operations as op
from hammer2_proofs.original.interleavings import Bounds, InterleavingMachine
from hammer2_proofs.original.interleavings import __main__ as command
from hammer2_proofs.original.interleavings.cluster.trees.choices import LABELS
from hammer2_proofs.original.interleavings.cluster.trees.model import ROOT
from hammer2_proofs.original.interleavings.cluster.trees.search import (
    Case,
    sampled_pairs,
    single_changes,
    split_single_changes,
)
from tests.support.bug_kit import BUGS, with_each_of_its_bugs

A, B = 1 << 32, 2 << 32
NAME = op.dirhash(b"name")
LOW, HIGH = (op.dirhash(label.encode()) for label in LABELS)
VERBS = {"create", "edit", "retype", "convert", "method", "resize", "delete", "rename", "attach", "snapshot"}
CASES = {
    "a resync leaves out the root": ("twin files", ("edit", (ROOT,), None)),
    "a resync leaves out the flags": ("twin files", ("create", (ROOT, A), "flagged")),
    "a snapshot goes by keys and tids": ("twin directories", ("snapshot", (ROOT, B), "low")),
    "the bytes of an inode pass for a file id": ("twin files", ("rename", (ROOT, A), (ROOT, B))),
    "key eight makes a snapshot": ("special keys", ("rename", (ROOT, NAME), (ROOT, 8))),
    "a snapshot copies a changed table": ("a full table", ("create", (ROOT, 1), "small"), ("snapshot", (ROOT,), "low")),
    "a new element inherits from its block table": (
        "an indirect block",
        ("method", (ROOT, A), 0),
        ("create", (ROOT, A, 12 << 16), "block"),
    ),
}


def test_every_verb_is_applied_in_the_live_tree_and_in_snapshots_on_both_sides():
    assert LOW < ROOT < HIGH
    cases = list(single_changes())
    for stage in ("missed", "lost"):
        changes = [commit[0] for case in cases for commit in getattr(case, stage)]
        verbs = {root: {change.verb for change in changes if change.path[0] == root} for root in (LOW, ROOT, HIGH)}
        assert verbs == {LOW: VERBS, ROOT: VERBS, HIGH: VERBS - {"retype"}}
    assert len(cases) == 1214
    standard, others = split_single_changes()
    assert sorted(map(repr, standard + others)) == sorted(map(repr, cases))


@pytest.mark.long
@with_each_of_its_bugs
def test_a_change_of_a_small_tree_shows_a_bug(bug):
    start, *changes = CASES[bug.name]
    case = Case(start, missed=[changes])
    assert len(changes) == 2 or case in split_single_changes()[0]
    case.run()
    with bug.injected(with_contracts=True), pytest.raises(AssertionError, match=bug.shows):
        exec(case.failure().program, {})  # noqa: S102 - our own output


@pytest.mark.long
def test_the_command_prints_a_program_that_fails():
    with BUGS["a resync leaves out the flags"].injected(with_contracts=True):
        result = CliRunner().invoke(command.main, ["--part", str(command.STANDARD.index(command.Trees.SINGLE) + 1)])
        assert result.exit_code == 1
        with pytest.raises(AssertionError, match="differs in its flags"):
            exec("\n".join(result.stdout.splitlines()[1:-1]), {})  # noqa: S102 - our own output


@pytest.mark.slow
@pytest.mark.parametrize(
    "changes",
    [
        [("delete", (ROOT, A, A), 0), ("snapshot", (ROOT, A), "low")],
        [("edit", (ROOT, A, A), None), *(("create", (ROOT, A + key), "small") for key in range(1, 9))],
    ],
    ids=["a snapshot of an emptied directory", "a table splits above an edit"],
)
def test_several_changes_under_one_lock(changes):
    assert Case("twin directories", missed=[changes]).failure() is None


@pytest.mark.slow
def test_a_writer_beside_a_reader_gets_changes_that_a_quorum_can_make():
    machine = InterleavingMachine()
    machine.start(Bounds(writes=2, extras=("trees", "read_only")))
    machine.lock_read_only(1)
    machine.lock_directory(0)
    machine.change(0, ("snapshot", (ROOT,), "low"))
    changes = [dict(step.arguments)["change"] for step in machine.enabled_steps() if step.rule == "change"]
    assert ({change.path[0] for change in changes}, machine.cluster.late_nodes) == ({ROOT}, [0])
    machine.teardown()


@pytest.mark.long
def test_some_pairs_pass():
    assert [case for case in Random(1).sample(list(sampled_pairs(1)), 100) if case.failure()] == []


@pytest.mark.slow
@pytest.mark.parametrize("extras", [("trees",), ("trees", "links")])
def test_the_machine_compares_a_changed_tree_with_the_disks(extras):
    machine = InterleavingMachine()
    machine.start(Bounds(writes=2, extras=extras))
    machine.fail(0)
    machine.lock_directory(0)
    for wanted in (("plant", (ROOT,), "one file"), ("edit", (ROOT,), None)):
        [step] = (step for step in machine.enabled_steps() if dict(step.arguments).get("change") == wanted)
        machine.take(step)
    program = machine.program("recover")
    machine.teardown()
    with (
        BUGS["a resync leaves out the root"].injected(with_contracts=True),
        pytest.raises(AssertionError, match="only_commits_reach_a_disk"),
    ):
        exec(program, {})  # noqa: S102 - our own output
