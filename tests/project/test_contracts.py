"""The CrossHair step of `make verify`: its list of contracts, and the ways in which it fails."""

import inspect
import os
import re
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path
from pkgutil import resolve_name

import icontract
import pytest
import z3
from hypothesis import given, settings
from hypothesis import strategies as st

from hammer2_cluster.reference import operations
from hammer2_oracle.selfcheck.verify import steps as verify
from hammer2_proofs.symbolic import words
from tests.support.marks import first_in_ci
from tests.support.paths import ROOT

LIST = ROOT / "reference" / "hammer2_proofs" / "results" / "contracts.toml"
OPERATIONS = {operation.__name__: operation for operation in operations.OPERATIONS}
SAMPLE_SOURCE = '''
import icontract

@icontract.require(lambda size: size > 0)
@icontract.ensure(lambda size, result: (result - 1) * 16 < size <= result * 16)
def zones(size: int) -> int:
    """How many zones of 16 bytes."""
    return -(-size // 16)

@icontract.ensure(lambda text, result: result == text[::-1])
def turned(text: list[int]) -> list[int]:
    """CrossHair cannot confirm this, because lists are unbounded."""
    return list(reversed(text))
'''
SQUARE = """
@icontract.ensure(lambda result: result >= 0)
def square(x: int) -> int:
    return x * x

"""


@pytest.mark.parametrize("name", OPERATIONS)
def test_an_operation_has_contracts_and_cites_the_lines_of_the_original(name: str) -> None:
    operation = OPERATIONS[name]
    checker = icontract._checkers.find_checker(func=operation)  # noqa: SLF001 - where icontract keeps them
    assert checker is not None
    assert any(getattr(checker, "__preconditions__")) or getattr(checker, "__postconditions__")  # noqa: B009 - untyped
    assert re.search(r"\(L\d+-\d+(, L\d+-\d+)*\)", inspect.getdoc(operation) or "")


def test_there_are_33_operations() -> None:
    assert len(OPERATIONS) == 33


def listed() -> dict[str, dict[str, list[str]]]:
    """The list in the repository."""
    return tomllib.loads(LIST.read_text())


def test_every_listed_checker_of_a_contract_exists() -> None:
    checkers = {checker for entry in listed().values() for checker in entry.get("checked_by", [])}
    assert checkers
    steps = {step.name for step in verify.STEPS}
    assert {checker for checker in checkers - steps if not (ROOT / checker).exists()} == set()


def test_most_synchronous_functions_with_contracts_are_confirmed() -> None:
    others = {name for name, entry in listed().items() if "checked_by" in entry}
    coroutines = {
        name for name in others if inspect.iscoroutinefunction(inspect.unwrap(resolve_name(f"hammer2_cluster.{name}")))
    }
    of_whole_trees = {"upstream.sync.thread.insert", "upstream.sync.thread.replace"}  # their paths have no bound
    # These need threads.
    of_the_client = {name for name in others if name.startswith(("store.api.", "storage.device.queued."))}
    assert len(others - coroutines - of_whole_trees - of_the_client) < len(listed().keys() - others) / 2
    assert {
        name for name in others - coroutines if name.startswith(("original.", "storage.tree.", "storage.files."))
    } == {
        "storage.files.voted.source_of",  # its collections have no bound
        "original.accessors.setmethod_check",
        "original.data.load_async",
        "original.checked.decide",  # z3 proves it
    }


INTEGERS = st.integers(-(2**33), 2**33)


@pytest.mark.slow
@settings(max_examples=30)
@given(INTEGERS, INTEGERS, st.integers(0, 8))
def test_flag_words_compute_as_integers_do(a: int, b: int, n: int) -> None:
    word = words.constant(a)
    other = words.constant(b)
    for computed, expected in [
        (word, a), (~word, ~a), (word << n, a << n),
        (word & other, a & b), (word & b, a & b), (a & other, a & b),
        (word | other, a | b), (word | b, a | b), (a | other, a | b),
        (word ^ other, a ^ b), (word ^ b, a ^ b), (a ^ other, a ^ b),
    ]:  # fmt: skip
        assert z3.simplify(computed.var).as_long() == expected


WITH_SHORT_TIMEOUT = (
    "from hammer2_proofs.original.contracts import check; check.CONFIRM_SECONDS = check.EASY_SECONDS; check.main()"
)


def run(*arguments: str, directory: Path = ROOT) -> subprocess.CompletedProcess[str]:
    """Run the command, with a directory first on the import path."""
    paths = os.pathsep.join([str(directory), os.environ.get("PYTHONPATH", "")])
    return subprocess.run(
        [sys.executable, "-c", WITH_SHORT_TIMEOUT, *arguments],
        env=os.environ | {"PYTHONPATH": paths},
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.mark.long
def test_the_store_satisfies_the_slow_contracts() -> None:
    command = [
        sys.executable,
        "-m",
        "pytest",
        "-q",
        "-p",
        "no:xdist",
        "tests/reference/cluster/storage/tree/test_parts.py",
    ]
    environment = os.environ | {"ICONTRACT_SLOW": "1"}
    done = subprocess.run(command, env=environment, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "before", "after"),
    [
        # These two need more than one reference or lock, which the check once left out.
        ("locking.unlock", "cluster.refs -= 1", "cluster.refs = 0"),
        ("locking.unlock", "cluster.refs -= 1", "cluster.refs -= 1 + any(c.locks > 3 for _, c in cluster.members())"),
        *first_in_ci(
            ("locking.lock", "    await unlock(on, cluster)\n", ""),
            ("locking.lock", "    resolve(on, cluster)\n", "    resolve(on, cluster)\n    cluster.error = 1\n"),
            ("locking.resolve", "nmasters_of(on, cluster), prior", "1, prior"),
            ("locking.unlock", "    forget_decision(on, cluster)\n", ""),
            ("locking.resolve", " and not item.owes", ""),
            ("locking.resolve", "max(cluster.pmp.pfs_nmasters, ", "max(0, "),
            ("accessors.bref", "replace(focus.bref, ", "replace(focus.bref, modify_tid=0, "),
            ("modifying.modify", "return refusal(cluster, write.granted) if", "return 0 if"),
            ("modifying.modsync", "write) if on.semantics.tolerant_modsync else 0", "write) and 0"),
        ),
    ],
)
def test_crosshair_refutes_a_wrong_operation(tmp_path, name, before, after):
    assert f"{name}: refuted: post_fail" in run_edited(tmp_path, name, before, after).stdout


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "before", "after", "reason"),
    [
        ("data.wdata", "kkassert(accessors.modified(cluster),", "kkassert(accessors.modified(cluster) > 1,", "L1274"),
        ("life_cycle.wait", "tsleep(deref(cluster).focus,", "tsleep(None,", "must raise NullDereference"),
        ("data.rdata", "return focus_of(cluster)", "return cluster and cluster.focus", "must raise NullDereference"),
        ("locking.lock", "    cluster.flags |= ClusterFlag.LOCKED\n", "", "unlock requires a locked cluster"),
    ],
)
def test_crosshair_refutes_a_wrong_exception_or_call(tmp_path, name, before, after, reason):
    done = run_edited(tmp_path, name, before, after)
    assert done.returncode == 1
    assert re.search(f"{name}: refuted: .*{reason}", done.stdout)


def run_edited(directory, name, before, after):
    shutil.copytree(ROOT / "reference", directory, dirs_exist_ok=True)
    file = directory / "hammer2_cluster" / "original" / f"{name.partition('.')[0]}.py"
    file.write_text(file.read_text().replace(before, after))
    return run(f"original.{name}", directory=directory)


class SamplePackage:
    """A package of one module, and the list of its contracts."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.source = directory / "planted" / "__init__.py"
        self.list = directory / "list.toml"
        self.source.parent.mkdir()
        self.source.write_text(SAMPLE_SOURCE)

    def run(self, *arguments: str) -> tuple[int, str]:
        """Exit status and output."""
        done = run("--package", "planted", "--list", str(self.list), *arguments, directory=self.directory)
        return done.returncode, done.stdout + done.stderr

    def change(self, before: str, after: str) -> None:
        """Edit the module."""
        text = self.source.read_text()
        assert text.count(before) == 1
        self.source.write_text(text.replace(before, after))


@pytest.fixture(scope="module")
def sample_list(tmp_path_factory: pytest.TempPathFactory) -> str:
    """Return a list in which a step checks the function that CrossHair cannot confirm."""
    made = SamplePackage(tmp_path_factory.mktemp("list"))
    assert made.run("--write")[0] == 0
    status, output = made.run()
    assert status == 1
    assert "turned: CrossHair does not confirm it, and nobody checks it instead" in output
    return made.list.read_text().replace('"nobody"', '"properties"')


@pytest.fixture
def sample(tmp_path: Path, sample_list: str) -> SamplePackage:
    """The package and its list."""
    made = SamplePackage(tmp_path)
    made.list.write_text(sample_list)
    return made


@pytest.mark.long
def test_confirmed_contracts_pass_with_a_summary_line(sample: SamplePackage) -> None:
    status, output = sample.run()
    assert status == 0
    assert re.search(
        r"^1 contract of 1 function confirmed over all paths, 0 functions refuted, "
        r"1 left to other checks; contracts.toml is current$",
        output,
        re.MULTILINE,
    )


@pytest.mark.long
@pytest.mark.parametrize(
    ("before", "after", "status", "expected"),
    [
        ("-(-size // 16)", "size // 16", 1, "zones: refuted: post_fail"),
        ("-(-size // 16)", "-(-size // 16) if size < 10**9 else 0", 1, "zones: refuted: post_fail"),
        ("list(reversed(text))", "sorted(text)", 1, "turned: refuted: post_fail"),
        ("@icontract.require(lambda size: size > 0)\n", "", 1, "it has 0 preconditions, and the list has 1"),
        ("def turned", f"{SQUARE}def turned", 1, "square: it has contracts and is not on the list"),
        ("size > 0", "size > 0 and size < 0", 1, "pre_unsat"),
        ("return -(-size // 16)", "return len(range(0, size, 16)) if hash(str(size)) else 0", 3, "zones: undecided"),
    ],
    ids=["a wrong body", "wrong for few", "a wrong body of what is not confirmed", "a contract deleted",
         "a contract that is new", "a contract that nobody can keep", "not confirmed in time"],
)  # fmt: skip
def test_a_change_to_code_or_contracts_fails_the_check(
    sample: SamplePackage, before: str, after: str, status: int, expected: str
) -> None:
    sample.change(before, after)
    found, output = sample.run()
    assert found == status, output
    assert expected in output


@pytest.mark.long
def test_removing_all_contracts_of_a_function_is_detected(sample: SamplePackage) -> None:
    sample.change("@icontract.ensure(lambda text, result: result == text[::-1])\n", "")
    status, output = sample.run()
    assert status == 1
    assert "turned: it is on the list and has no contract any more" in output


@pytest.mark.slow
@pytest.mark.parametrize("arguments", [("no.such.function",), ("--list", "/no/such/list")])
def test_bad_usage_names_the_argument(arguments: tuple[str, ...]) -> None:
    done = run(*arguments)
    assert done.returncode == 2
    assert arguments[-1] in done.stderr


COUNTER = """
import itertools

class Counter:
    def __init__(self) -> None:
        self.numbers = itertools.count()

@icontract.ensure(lambda result: result >= 0)
def draw(counter: Counter) -> int:
    return next(counter.numbers)

"""


@pytest.mark.slow
def test_an_argument_that_crosshair_cannot_copy_refutes_nothing(sample: SamplePackage) -> None:
    sample.change("import icontract\n", f"import icontract\n{COUNTER}")
    status, output = sample.run("--write")
    assert status == 0, output
    assert '"draw" = { requires = 0, ensures = 1, checked_by = ["nobody"] }' in sample.list.read_text()


WRONG_CALLEE = """checked(size)

@icontract.ensure(lambda size, result: result == -(-size // 16))
def checked(size: int) -> int:
    return -(-size // 16) if size < 100 else 0
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("before", "after", "status", "expected"),
    [
        ("-(-size // 16)", WRONG_CALLEE, 1, "zones: refuted"),
        ('bytes."""', 'bytes. Raises ValueError."""\n    if size > 9: raise ValueError', 1, "no longer confirmed"),
        ("-(-size // 16)", "__import__('signal').raise_signal(9)", 3, "zones: undecided"),
        ("import icontract", "import icontract, z3; z3.Solver.check = lambda *_: z3.unknown", 3, "zones: undecided"),
    ],
    ids=["a callee breaks its contract", "an exception has no rule", "the worker is killed", "the solver gives up"],
)
def test_a_path_that_was_not_checked_is_not_confirmed(sample, before, after, status, expected):
    sample.change(before, after)
    found, output = sample.run("zones")
    assert found == status, output
    assert expected in output
