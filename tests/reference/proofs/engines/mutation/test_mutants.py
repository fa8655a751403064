"""The mutator generates each mutant once, in order, and leaves the original unchanged."""

import ast
import inspect
import linecache
from collections.abc import Callable
from pathlib import Path
from types import ModuleType

import pytest

from hammer2_cluster.original import accessors, data, resolve
from hammer2_proofs.engines.mutation.mutants import Mutant, load, mutate
from hammer2_proofs.smt.lift import Lifter
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import PfsType
from hammer2_spec.vote.configuration import Configuration, Slot
from tests.support.marks import first_in_ci

ONE_MASTER = Configuration((Slot(True, PfsType.MASTER, 6, 0),), 1, None, 0)


@pytest.fixture(scope="module")
def of_resolve() -> list[Mutant]:
    return mutate(resolve)


@pytest.fixture
def mutated(tmp_path: Path) -> Callable[[str], list[Mutant]]:
    """Return a function that mutates a text as a module with the decision's imports."""

    def of(text: str) -> list[Mutant]:
        file = tmp_path / "program.py"
        file.write_text(text)
        module = ModuleType("program")
        module.__file__ = str(file)
        exec(text, module.__dict__)  # noqa: S102 - the text is above
        return mutate(module)

    return of


def described(mutation: list[Mutant], change: str) -> Mutant:
    """Return the mutant with this description."""
    [found] = [mutant for mutant in mutation if mutant.description.endswith(f": {change}")]
    return found


def bodies(mutation: list[Mutant]) -> set[str]:
    """Return the last line of each mutant."""
    return {mutant.text.splitlines()[-1].strip() for mutant in mutation}


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("return a < b", {"return a <= b", "return a == b", "return a != b", "return a >= b", "return a > b"}),
        ("return a is b", {"return a is not b"}),
        ("return a in b", {"return a not in b"}),
        ("return a and b", {"return (a or b)", "return a", "return b", "return (not a) and b"}),
        ("return not a", {"return a"}),
        ("return 7", {"return 8", "return 6"}),
        ("return False", {"return True"}),
        ("return 'L233'", {"return ''"}),
        ("return a + b", {"return (a - b)", "return a", "return b"}),
        ("return a | b", {"return (a & b)", "return (a ^ b)"}),
        ("return ~a", {"return a"}),
        ("a += b", {"a -= b", "a = b", "pass"}),
        ("return a", {"pass"}),
        ("return 1 if a else b", {"return 1 if True else b", "return 1 if False else b", "return 1 if (not a) else b"}),
        ("return [x for x in a if b]", {"return [x for x in a if False]", "return [x for x in a if True]"}),
    ],
)
def test_each_operator_produces_its_expected_mutants(
    mutated: Callable[[str], list[Mutant]], line: str, expected: set[str]
) -> None:
    assert expected <= bodies(mutated(f"def f(a, b):\n    {line}\n"))


def test_enum_members_are_substituted_for_each_other(mutated: Callable[[str], list[Mutant]]) -> None:
    text = "from hammer2_spec.vocabulary import PfsType\ndef f(a):\n    return PfsType.MASTER\n"
    assert {"return PfsType.SOFT_MASTER", "return PfsType.UNUSED07"} <= bodies(mutated(text))


def test_fields_and_arguments_of_the_same_type_are_swapped(mutated: Callable[[str], list[Mutant]]) -> None:
    text = (
        "from hammer2_spec.vote.configuration import Quorum\n"
        "def f(agreed: Quorum, n: int):\n"
        "    return Quorum(agreed.tid, n, agreed.nmasters, agreed.reached)\n"
    )
    found = bodies(mutated(text))
    assert "return Quorum(n, agreed.tid, agreed.nmasters, agreed.reached)" in found
    assert "return Quorum(agreed.nmasters, n, agreed.nmasters, agreed.reached)" in found
    assert not any("Quorum(agreed.reached" in line for line in found), "tid and reached are of two types"


def test_branches_are_dropped_and_swapped(mutated: Callable[[str], list[Mutant]]) -> None:
    text = (
        "def f(a, b):\n"
        "    for x in a:\n"
        "        if x:\n"
        "            b = x\n"
        "            b += 1\n"
        "            continue\n"
        "        match b:\n"
        "            case 1:\n"
        "                b = 2\n"
        "            case 3:\n"
        "                b = 4\n"
        "    return b\n"
    )
    descriptions = {mutant.description for mutant in mutated(text)}
    assert "program.py:4: `b = x` and the 2 after it deleted" in descriptions
    assert "program.py:6: `continue` deleted" in descriptions
    assert "program.py:6: `continue` became `break`" in descriptions
    assert "program.py:8: the branches `1` and `3` changed places" in descriptions
    assert "program.py:3: `x` became `not x`" in descriptions


def test_docstrings_and_annotations_are_left_alone(mutated: Callable[[str], list[Mutant]]) -> None:
    mutation = mutated("def f(a: int = 1) -> 'int':\n    'What it does.'\n    x: 'int' = a\n    return x\n")
    assert all("What it does." in m.text for m in mutation)
    assert all("x: 'int'" in m.text for m in mutation if m.operator != "statement deleted")
    assert any("a: int = 2" in m.text for m in mutation), "a default is code"


def test_mutants_with_identical_bytecode_are_dropped(mutated: Callable[[str], list[Mutant]]) -> None:
    mutation = mutated("def f():\n    return 2 * 3 + 0\n")
    assert "return (2 * 3)" not in bodies(mutation), "Python folds both to 6"
    texts = [mutant.text for mutant in mutation]
    assert len(set(texts)) == len(texts)


def test_mutants_that_do_not_compile_are_dropped(mutated: Callable[[str], list[Mutant]]) -> None:
    mutation = mutated(
        "def f(a):\n    match a:\n        case 1:\n            return 2\n        case _:\n            return 3\n"
    )
    assert mutation
    for mutant in mutation:
        ast.parse(mutant.text)


def test_positions_count_bytes_where_a_line_is_not_ascii(mutated: Callable[[str], list[Mutant]]) -> None:
    mutation = mutated("def f(a):\n    return 'größer' != a\n")
    assert "return 'größer' == a" in bodies(mutation)


@pytest.mark.slow
@pytest.mark.parametrize("module", first_in_ci(resolve, accessors, data))
def test_mutant_differs_from_the_original_in_one_place(module: ModuleType) -> None:
    original = Path(str(module.__file__)).read_text(encoding="utf-8").splitlines()
    for mutant in mutate(module):
        lines = mutant.text.splitlines()
        same_before = next(i for i, (a, b) in enumerate(zip(original, lines, strict=False)) if a != b)
        assert same_before >= mutant.line - 1, mutant.description


@pytest.mark.slow
def test_mutants_are_deterministic_and_in_source_order(of_resolve: list[Mutant]) -> None:
    one, other = of_resolve, mutate(resolve)
    assert one == other
    assert [mutant.line for mutant in one] == sorted(mutant.line for mutant in one)
    assert len({mutant.name for mutant in one}) == len(one)


@pytest.mark.slow
def test_mutant_is_loaded_beside_the_original(of_resolve: list[Mutant]) -> None:
    module = load(described(of_resolve, "`nmasters >= nquorum` became `nmasters < nquorum`"))
    assert module.resolve(*ONE_MASTER, REPAIRED).focus is None
    assert resolve.resolve(*ONE_MASTER, REPAIRED).focus == 0


@pytest.mark.slow
def test_inspect_and_the_lifter_see_the_mutants_source(of_resolve: list[Mutant]) -> None:
    module = load(described(of_resolve, "`slot.tid > tid` became `slot.tid < tid`"))
    assert "slot.tid < tid" in inspect.getsource(module.outranks)
    linecache.checkcache()
    slot = Slot(True, PfsType.MASTER, 6, 0)
    assert module.outranks(slot, 7, 0)
    assert Lifter().lift(module.outranks, slot, 7, 0) is True
    assert Lifter().lift(resolve.outranks, slot, 7, 0) is False


def test_traceback_through_a_mutant_shows_its_line(of_resolve: list[Mutant]) -> None:
    module = load(described(of_resolve, "`nquorum = 0` deleted"))
    with pytest.raises(UnboundLocalError) as raised:
        module.resolve((), None, None, 0, REPAIRED)
    assert "nmasters >= nquorum" in str(raised.traceback[-1].statement)
