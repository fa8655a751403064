"""The induction proves no wrong copy, refutes with a program, and says when its invariant is only too weak."""

from contextlib import suppress

import pytest
from click import ClickException

from hammer2_proofs.folders.proof import KEYS, Case, Proof, cases_for
from hammer2_proofs.port.reach import Standing
from hammer2_proofs.smt.obligations import Status
from hammer2_proofs.support.paths import PLAIN_PORT
from hammer2_proofs.support.status import ExitStatus
from tests.proofs.wrong_copies import MISREADABLE_COPIES, WRONG_COPIES, edited_copy

pytestmark = pytest.mark.slow

BEYOND_ANY_SEARCH = {
    *("the-hundredth-write-is-not-copied", "flush-keeps-one-byte-of-an-error"),
    *(
        "heal-keeps-a-worn-epoch",
        "heal-mounts-a-worn-epoch-without-a-flush",
        "heal-mounts-a-worn-epoch-without-a-quorum",
    ),
}
ON_ONE_FILE = ("flush", "resync", "mount", "heal", "disconnect", "lock_kept", "read", "write", "unlock")
IN_CI = {
    *("flush-reads-the-marks-once", "a-marked-node-votes", "a-read-moves-the-focus"),
    *("mount-corrects-the-count-of-masters", "mount-leaves-no-tid", "an-epoch-has-one-tid"),
    *("unlock-only-resets-the-count", "modify-only-sets-the-flag", "parent-keeps-a-reference"),
    "flush-hides-dropped-writes",
}


def answer_on(folder, edit, nodes=3):
    case = Case(
        edit.get("nodes", nodes),
        edit.get("family", "hard"),
        edit["step"],
        keys=1 if edit["step"] in ON_ONE_FILE else KEYS,
    )
    proof = Proof(edited_copy(folder, edit))
    proof.run_induction([case], in_parallel=False)
    return proof.answers[-1]


@pytest.mark.parametrize(
    "name", [name if name in IN_CI else pytest.param(name, marks=pytest.mark.long) for name in WRONG_COPIES]
)
def test_a_wrong_copy_is_refuted_by_a_program_that_the_port_passes(name, tmp_path):
    answer = answer_on(tmp_path, WRONG_COPIES[name])
    if name in BEYOND_ANY_SEARCH:
        assert answer.status is Status.UNDECIDED
        return
    assert answer.status is Status.REFUTED, answer.detail
    program = [line for line in answer.detail.splitlines() if line.startswith(("from ", "run"))]
    assert 2 < len(program) <= 18
    exec("\n".join(program), {})  # noqa: S102 - our own output


@pytest.mark.parametrize(
    "name",  # a write or an unlock takes five times as long as the other steps
    [
        pytest.param(name, marks=pytest.mark.long) if edit["step"] in ("write", "unlock") else name
        for name, edit in MISREADABLE_COPIES.items()
    ],
)
def test_only_a_harmless_rewrite_is_proved(name, tmp_path):
    edit = MISREADABLE_COPIES[name]
    if name.startswith("harmless"):
        assert answer_on(tmp_path, edit).status is Status.PROVED
    else:
        with suppress(ClickException):
            assert answer_on(tmp_path, edit, nodes=2).status is Status.REFUTED


@pytest.mark.long
def test_an_invariant_that_is_only_too_weak_leaves_a_copy_undecided(tmp_path):
    """No mount gives a negative tid, but the invariant does not say so."""
    old = "    tid = next_tid(disks, pfs, is_soft)\n"
    edit = {
        "file": "failures.py",
        "old": old,
        "new": f"    if pfs.tid == 0 and masters - pfs.behind:\n        return 1\n{old}",
    }
    answer = answer_on(tmp_path, edit | {"step": "flush"})
    assert (answer.status, "too weak" in answer.detail, "node 2" in answer.detail) == (Status.UNDECIDED, True, True)


@pytest.mark.parametrize("line", ["disks.lost.discard(slot)", "disks.time = 0", "disks.disconnect(slot)"])
def test_a_copy_that_touches_the_record_of_the_nodes_is_refused(line, tmp_path):
    old = "        error = disks.sync("
    with pytest.raises(ClickException, match="chain layer"):
        answer_on(
            tmp_path, {"file": "failures.py", "old": old, "new": f"        {line}\n{old}", "step": "flush", "nodes": 1}
        )


def test_a_check_that_would_change_the_state_is_refused(tmp_path):
    """The invariant calls ``members``. What it changed there would be assumed of the next step's state."""
    edit = {
        "file": "structures.py",
        "old": "        members = {}\n",
        "new": "        members = {}\n        self.error = 0\n",
    }
    with pytest.raises(ClickException, match="during a check"):
        answer_on(tmp_path, edit | {"step": "disconnect", "nodes": 1})


@pytest.mark.long
def test_no_pass_is_possible_before_the_proof_has_reached_each_operation():
    proof = Proof(PLAIN_PORT)
    *others, move = (case for case in cases_for([1]) if case.family == "hard")
    assert proof.run_induction(others) is ExitStatus.AGREE
    with pytest.raises(ClickException, match=r"topology\.move"):
        proof.require_all_operations()
    assert proof.run_induction([move, Case(1, "soft", "mount")]) is ExitStatus.AGREE
    proof.require_all_operations()
    left = " ".join(proof.reach.not_proved())
    assert [
        name for name in ("modsync", "failures.py", "healing.py", "lookups.py", "topology.py") if name in left
    ] == []
    assert "restart_at_the_directory" in left  # a search calls it only in a branch that these steps never take


@pytest.mark.long
def test_a_line_counts_as_reached_only_after_the_step_on_enough_nodes(tmp_path):
    old = "    masters = masters_of(pfs, is_soft)\n"
    new = f"{old}    if len(masters) > 2:\n        masters = set(masters)\n"
    proof, gaps = Proof(edited_copy(tmp_path, {"file": "failures.py", "old": old, "new": new})), []
    for nodes in (2, 3):
        assert proof.run_induction([Case(nodes, "hard", "store", keys=1)], in_parallel=False) is ExitStatus.AGREE
        gaps.append("store" in [function.name for function in proof.reach.having(Standing.PARTLY_PROVED)])
    assert gaps == [True, False]


def test_a_copy_without_an_operation_of_the_theorem_is_refused(tmp_path):
    with pytest.raises(ClickException, match="move is missing"):
        Proof(edited_copy(tmp_path, {"file": "topology.py", "old": "def move(", "new": "def shift("}))


BEYOND_THE_BOUNDS = {name: edit for name, edit in WRONG_COPIES.items() if edit.get("nodes", 3) > 3} | {
    "an-ascent-leaves-a-reference-behind": {
        "file": "ascent.py",
        "old": "carry_references(below, cparent, slot, block)",
        "new": "carry_references(below, cparent, slot, directory)",
    }
}


@pytest.mark.parametrize(
    "name",
    [name if name.startswith("unlock") else pytest.param(name, marks=pytest.mark.long) for name in BEYOND_THE_BOUNDS],
)
def test_a_mistake_beyond_the_default_bounds_is_refuted_by_a_test(name, tmp_path):
    proof = Proof(edited_copy(tmp_path, BEYOND_THE_BOUNDS[name]))
    assert proof.run_tests() is ExitStatus.DIFFER
    assert "Reproduce with:" in proof.answers[-1].explanation[-1]
