"""The proof of the plain port rejects wrong copies, and accepts harmless edits."""

import re
import sys
from pathlib import Path

import pytest

from hammer2_proofs.engines.mutation.injection import Edit, read_bugs
from hammer2_proofs.plain.folder import Port, Unfit, contracts_of
from hammer2_proofs.plain.run import Proof
from hammer2_proofs.support.paths import PLAIN_PORT
from hammer2_proofs.support.status import ExitStatus
from tests.support.port_kit import copy_of_the_port, replace_once

EDITS = read_bugs(Path(__file__).with_name("port_bugs.toml"))
IN_CI = {
    "half is a quorum",
    "owner_of goes up only once",
    "a write clears the old marks",
    "a contract shares the bug",
    "a contract says nothing",
    "procedures take more steps",
}
ORIGINAL = Port(PLAIN_PORT)
CONTRACTS = [
    (subject.partition(".")[0], condition.__name__)
    for subject in ("vote.decide", "vote.winners", "marks.new_marks")
    for condition in contracts_of(ORIGINAL.function(subject))
]


def edits(*, are_bugs):
    names = [name for name, edit in EDITS.items() if bool(edit.shows) == are_bugs]
    return [pytest.param(name, marks=pytest.mark.slow if name in IN_CI else pytest.mark.long) for name in names]


def refusal_of(folder):
    with pytest.raises(Unfit) as refusal:
        Proof(folder).run(2)
    [line] = refusal.value.message.splitlines()
    file, number, cause = re.fullmatch(r"(.*?):(\d+): (.*)", line).groups()
    lines = Path(file).read_text().splitlines() if Path(file).exists() else [""]
    return Path(file).relative_to(folder).name, lines[int(number) - 1].strip(), cause


@pytest.mark.parametrize("name", edits(are_bugs=True))
def test_a_bug_is_refuted(name, tmp_path):
    proof = Proof(copy_of_the_port(tmp_path, *EDITS[name].edits))
    assert proof.run(int(EDITS[name].check)) is ExitStatus.DIFFER
    assert EDITS[name].shows in "\n".join([proof.answers[-1].headline, *proof.answers[-1].explanation])


@pytest.mark.parametrize("name", edits(are_bugs=False))
def test_a_harmless_edit_is_proved(name, tmp_path):
    proof = Proof(copy_of_the_port(tmp_path, *EDITS[name].edits))
    assert proof.run(int(EDITS[name].check)) is ExitStatus.AGREE


@pytest.mark.slow
def test_every_function_of_the_votes_and_the_marks_is_proved_and_any_other_is_named(tmp_path):
    folder = copy_of_the_port(tmp_path)
    with (folder / "marks.py").open("a") as marks:
        marks.write("\n\ndef forget(pfs):\n    pfs.behind.clear()\n")
    proof = Proof(folder)
    assert proof.run(2) is ExitStatus.AGREE
    left = [*proof.not_proved()]
    assert {"writes.py", "marks.py (forget)"} <= {*left}
    assert not [name for name in left if name.startswith(("vote.py", "theorems.py", "test_"))]


@pytest.mark.long
@pytest.mark.parametrize(("module", "contract"), CONTRACTS)
def test_a_copy_without_one_of_the_contracts_is_refused(module, contract, tmp_path):
    file = copy_of_the_port(tmp_path) / f"{module}.py"
    file.write_text(re.sub(rf"@icontract\.\w+\({contract}\)\n", "", file.read_text()))
    name, _, cause = refusal_of(file.parent)
    assert (name, contract in cause) == (file.name, True)


@pytest.mark.long
@pytest.mark.parametrize(("_module", "contract"), [each for each in CONTRACTS if not each[1].endswith("_exists")])
def test_a_postcondition_that_is_always_true_is_refuted(_module, contract, tmp_path):
    file = copy_of_the_port(tmp_path) / "theorems.py"
    file.write_text(re.sub(rf'(?s)(def {contract}\(.*?""".*?"""\n)', r"\1    return True\n", file.read_text()))
    proof = Proof(file.parent)
    assert proof.run(2) is ExitStatus.DIFFER
    assert proof.answers[-1].theorem == contract


QUORUM = "    return len(slots & known) >= masters // 2 + 1\n"
STORE = "    cluster.focus, cluster.error, cluster.flags = decide(cluster, preferred)\n"
CHAIN = "    data: bytearray | None = None\n"
UNFIT = {
    "syntax": ("locking.py", "def is_locked(", "def is_locked((", "def is_locked((", "syntax error"),
    "misplaced return": ("marks.py", "HARD = ", "return\nHARD = ", "return", "syntax error"),
    "exit": ("marks.py", "HARD = ", "raise SystemExit(0)\nHARD = ", "raise SystemExit", "SystemExit"),
    "import": ("vote.py", "import icontract\n", "import nothing_like_it\n", "import nothing", "nothing_like_it"),
    "missing helper": ("structures.py", "def having(", "def owning(", "from structures import", "having"),
    "missing function": ("vote.py", "def refuse(", "def reject(", "", "refuse is missing"),
    "parameter": ("vote.py", "def refuse(cluster:", "def refuse(why, cluster:", "def refuse", "must take (cluster)"),
    "while": ("vote.py", QUORUM, f"    while masters:\n        masters -= 1\n{QUORUM}", "while masters", "dialect"),
    "method": (
        "vote.py",
        "    known = nodes_with(",
        "    cluster.members()\n    known = nodes_with(",
        "cluster.m",
        "call",
    ),
    "loop with two chains": (
        "structures.py",
        (
            "    while chain.bref.type == BrefType.INDIRECT and chain.parent is not None:\n"
            "        chain = chain.parent\n    return chain"
        ),
        (
            "    scan = chain\n    while chain.bref.type == BrefType.INDIRECT and scan.parent is not None:\n"
            "        scan = scan.parent\n    return scan"
        ),
        "while chain",
        "while loop",
    ),
    "unknown field": ("vote.py", "    if not error:\n", "    if not error or cluster.ddflag:\n", "if not", "ddflag"),
    "impure vote": ("vote.py", QUORUM, f"    cluster.error = 0\n{QUORUM}", "cluster.error = 0", "must stay"),
    "other field": ("vote.py", STORE, f"{STORE}    cluster.nchains = 0\n", "cluster.nchains = 0", "must stay"),
    "list as a tuple": ("vote.py", QUORUM, "    return cluster.pmp.types == (6,)\n", "return cluster.pmp", "a list"),
    "object as a tuple": ("vote.py", QUORUM, f"    _, _, _ = cluster.pmp\n{QUORUM}", "_, _, _", "assignment"),
    "hook": ("structures.py", CHAIN, f"{CHAIN}    __setattr__ = print\n", "class Chain", "__setattr__"),
    "property": ("structures.py", CHAIN, f"{CHAIN}    error = property(len)\n", "class Chain", "property"),
    "lost field": ("structures.py", "    nmasters: int\n", "", "class Pfs", "nmasters"),
    "disabled contract": ("marks.py", "(no_mark_is_needless)", "(no_mark_is_needless, enabled=False)", "@", "lacks"),
    "contract of a helper": (
        "vote.py",
        "def outranks(",
        "@icontract.require(lambda slot: slot < 3)\ndef outranks(",
        "if best is None or outranks",
        "decorators",
    ),
}


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=pytest.mark.slow if i < 5 else pytest.mark.long) for i, name in enumerate(UNFIT)]
)
def test_an_unfit_copy_gets_one_line_with_the_file_the_line_and_the_cause(name, tmp_path):
    file, old, new, line, cause = UNFIT[name]
    folder = copy_of_the_port(tmp_path)
    replace_once(folder / file, old, new)
    found_file, found_line, found_cause = refusal_of(folder)
    assert found_file == ("vote.py" if name == "missing helper" else file)
    assert found_line.startswith(line)
    assert cause in found_cause


@pytest.mark.long
def test_a_set_that_has_changed_in_place_is_not_read_through_an_alias(tmp_path):
    """In Python ``old`` changes too, so this marks every touched node."""
    mark = "pfs.behind |= new_marks(pfs, took, touched)"
    aliased = "old = pfs.behind\nnew = new_marks(pfs, took, touched)\npfs.behind |= touched\npfs.behind = old | new"
    proof = Proof(copy_of_the_port(tmp_path, Edit("marks:note_write", mark, aliased)))
    assert proof.run(2) is not ExitStatus.AGREE


@pytest.mark.slow
def test_loading_ignores_bytecode_and_leaves_no_trace(tmp_path, monkeypatch):
    folder = copy_of_the_port(tmp_path)
    cached = Path(compile_to_bytecode(folder / "marks.py"))
    replace_once(folder / "marks.py", "HARD = (PfsType.MASTER, PfsType.SLAVE)", "HARD = ()")
    monkeypatch.setitem(sys.modules, "marks", pytest)
    files, path = {*folder.rglob("*")}, [*sys.path]
    assert Port(folder).function("marks.to_mark").__globals__["HARD"] == ()
    assert ({*folder.rglob("*")}, sys.path, sys.modules["marks"], cached.exists()) == (files, path, pytest, True)


def compile_to_bytecode(file):
    import py_compile

    return py_compile.compile(file, invalidation_mode=py_compile.PycInvalidationMode.UNCHECKED_HASH)
