"""The induction proves no wrong copy, refutes with a program, and says when its invariant is only too weak."""

from contextlib import suppress

import pytest

from hammer2_proofs.engines.smt.obligations import Status
from hammer2_proofs.plain.copies import Unfit
from hammer2_proofs.plain.run import Case, Proof, cases_for
from hammer2_proofs.support.paths import PLAIN_PORT
from hammer2_proofs.support.status import ExitStatus
from tests.plain.wrong_copies import MISREADABLE_COPIES, WRONG_COPIES, edited_copy

pytestmark = pytest.mark.slow

BEYOND_ANY_SEARCH = {"the-hundredth-write-is-not-copied", "flush-keeps-one-byte-of-an-error"}
IN_CI = {
    *("flush-reads-the-marks-once", "mount-needs-all-masters", "mount-is-naive", "resync-tries-one-source"),
    *("modsync-does-not-copy-an-inode", "lock-votes-before-it-loads", "unlock-releases-six-slots"),
    "flush-takes-an-error-for-flags",
}


def answer_on(folder, edit):
    case = Case(edit.get("nodes", 3), edit.get("family", "hard"), edit["step"])
    return Proof(edited_copy(folder, edit)).induct(case)[0]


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
    assert 2 < len(program) <= 15
    exec("\n".join(program), {})  # noqa: S102 - our own output


@pytest.mark.parametrize("name", MISREADABLE_COPIES)
def test_only_a_harmless_rewrite_is_proved(name, tmp_path):
    edit = MISREADABLE_COPIES[name]
    if name.startswith("harmless"):
        assert answer_on(tmp_path, edit).status is Status.PROVED
    else:
        with suppress(Unfit):
            assert answer_on(tmp_path, edit).status is Status.REFUTED


@pytest.mark.long
def test_an_invariant_that_is_only_too_weak_leaves_a_copy_undecided(tmp_path):
    """No mount gives a negative tid, but the invariant does not say so."""
    old = "    pfs.tid += 1\n"
    edit = {
        "file": "failures.py",
        "old": old,
        "new": f"    if pfs.tid == 0 and masters - pfs.behind:\n        return 1\n{old}",
    }
    answer = answer_on(tmp_path, edit | {"step": "flush"})
    assert (answer.status, "too weak" in answer.detail, "node 2" in answer.detail) == (Status.UNDECIDED, True, True)


def test_the_steps_run_the_operations_of_the_theorem():
    proof = Proof(PLAIN_PORT)
    assert proof.run_induction(cases_for([2])) is ExitStatus.AGREE
    left = " ".join(proof.not_proved())
    assert [name for name in ("copy_inode", "modsync", "failures.py", "lookup_init") if name in left] == []
    assert "topology.py" in left
    assert "drop" in left  # a lookup calls it only in a branch that these steps never take
