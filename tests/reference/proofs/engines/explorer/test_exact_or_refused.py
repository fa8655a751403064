"""Where machine code would naturally differ from CPython, a search gives CPython's result or refuses the model."""

import ast
import textwrap
from dataclasses import replace
from typing import Any

import pytest

from hammer2_models.transition_system import Model
from hammer2_proofs.engines.explorer import progress
from hammer2_proofs.engines.explorer.dialect.terms import NotInDialect
from hammer2_proofs.engines.explorer.layout import FieldOverflow
from hammer2_proofs.engines.explorer.search import search
from tests.reference.proofs.engines.explorer.test_generated_models import model_of

MEMORY = 2**20
HELPERS = """
def keyword_only(*, LIMIT: int = 1) -> int:
    return LIMIT

def unguarded(s: State) -> State:
    return None

def is_empty(s: State) -> bool:
    return s.total == 0

def divides(m: Setup, s: State) -> bool:
    return 1 // s.total == 0

def endless(x: int) -> int:
    return endless(x)
"""


def computing(body: str, helpers: str = HELPERS) -> Model[Any, Any]:
    """Build a model whose action runs the statements, and then makes x the total. The total starts as 0."""
    statements = textwrap.indent(f"x = 0\n{body}\nreturn s._replace(total=x)", "    ")
    return model_of(f"{helpers}\ndef step(m: Setup, s: State) -> State | None:\n{statements}\n")


def compiled_total(model: Model[Any, Any]) -> int:
    found = search(model, depth=1, memory=MEMORY)
    return int(found.layout.unpack(found.words(found.states - 1)).total)


def python_total(model: Model[Any, Any]) -> object:
    """Return the total after one step, None if the action is disabled, or the class of its exception."""
    try:
        after = model.actions[0].step(model.setup, model.initial[0])
    except Exception as error:  # noqa: BLE001 - it is the result
        return type(error)
    return getattr(after, "total", after)


EXACT = [
    ("x = int(s.items[0].on < m.on)", 1),
    ("x = (s.total - 3).bit_count()", 2),
    ("s = s._replace(items=replaced(replaced(s.items, 0, Item(value=9)), 0, s.items[0]))\nx = s.items[0].value", 1),
    ("x = int(s.total == 0 or grown(s.items[s.total - 1], 1 // s.total).on)", 1),
    ("x = 1 + int(0 < s.total < 1 // s.total)", 1),
]
REFUSED = [
    ("x = sum(i for i, item in enumerate(s.items, start=1))", 6, "keywords are only for"),
    ("x = sum(i for i in range(4, step=2))", TypeError, "keywords are only for"),
    ("x = sum(i for i in range(0, 4, 2, 1))", TypeError, "range takes"),
    ("x = sum(i async for i in range(4))", TypeError, "comprehension.is_async"),
    ("for i in (k for k in range(3) if k != 1):\n    x += i", 2, "an expression outside"),
    ("x = keyword_only()", 1, "arguments.kwonlyargs"),
    ("x = endless(1)", RecursionError, "recursion"),
    ("x, (y, z) = 1,", ValueError, "as many names"),
    ("x = LIMIT\nLIMIT = 1", UnboundLocalError, "neither an assigned variable"),
    ("if s.total > 0:\n    y = 7\nx = y", UnboundLocalError, "may be unassigned"),
    ("for y in range(s.total):\n    pass\nx = y", UnboundLocalError, "may be unassigned"),
    ("max = 1\nx = max(1, 2)", TypeError, "cannot be called"),
    ("x = sum(1 for _result in range(5, 7))", 2, "cannot be called"),
    ("item = s.items[0]\nitem__value = 7\nx = item.value", 1, "cannot be called"),
    ("s = s._replace(items=tuple(item for x, item in enumerate(s.items)))", 0, "hides another variable"),
    ("s = counted(s)._replace(other=s.total)\nx = s.other", 0, "the old state is read"),
    (
        "s = s._replace(items=replaced(tuple(Item() for _ in s.items), 1, s.items[0]))\nx = s.items[1].value",
        1,
        "either by",
    ),
    ("for i in range(2):\n    if i == 1:\n        return None\n    s = counted(s)", None, "a guard after a change"),
    ("s = unguarded(s)", AttributeError, "not what the annotation says"),
    ("return is_empty(s)", True, "a state may only be changed"),
    ("x = int(m.half * 4)", 2, "nor a bool or 64-bit int"),
    (f"x = {2**64 + 1} % 7", 3, "nor a bool or 64-bit int"),
]
STOPPED = [
    ("x = s.items[s.total - 1].value", 3, "no index of a tuple of 3"),
    ("x = s.items[s.total + 3].value", IndexError, "no index of a tuple of 3"),
    ("x = m.weights[s.total + 3]", IndexError, "no index of a tuple of 3"),
    ("s = s._replace(items=replaced(s.items, s.total + 3, Item()))\nx = s.total", 0, "no index of a tuple of 3"),
    ("x = 1 // s.total", ZeroDivisionError, "division by zero"),
    ("unused = Item(value=1 % s.total)", ZeroDivisionError, "division by zero"),
    ("x = 1 << s.total - 1", ValueError, "a shift"),
    ("x = 1 >> s.total - 1", ValueError, "a shift"),
    ("x = (1 << s.total + 64) % 7", 2, "more than 64 bits"),
    ("x = (s.total + 4 << 62) % 7", 2, "more than 64 bits"),
    (f"x = (s.total + 4) * {2**62} % 7", 2, "more than 64 bits"),
    (f"x = sum({2**62} for _ in range(4)) % 7", 2, "more than 64 bits"),
    ("s = s._replace(total=65537)\nx = s.total % 7", 3, "more than 16 bits"),
    ("s = s._replace(total=s.total + 40000)\nx = s.total // 1000", 40, "more than 16 bits"),
]


@pytest.mark.slow
@pytest.mark.parametrize(("body", "total"), EXACT)
def test_search_computes_what_python_computes(body: str, total: int) -> None:
    model = computing(body)
    assert compiled_total(model) == python_total(model) == total


@pytest.mark.slow
@pytest.mark.parametrize(("body", "total", "why"), [*REFUSED, *STOPPED])
def test_search_refuses_what_it_would_compute_wrongly(body: str, total: object, why: str) -> None:
    model = computing(body)
    assert python_total(model) == total
    with pytest.raises((NotInDialect, FieldOverflow), match=rf"<model>:\d+: .*{why}"):
        compiled_total(model)


@pytest.mark.parametrize(
    ("helpers", "body", "total"),
    [
        ("max = min", "x = max(1, 2)", 1),
        ("ONE = Bits.ONE", "x = int(~ONE) % 7", 2),
        ("class Odd(Item):\n    value = 7\nItem = Odd", "x = Item(value=1).value", 7),
    ],
)
def test_global_with_a_meaning_of_its_own_is_refused(helpers: str, body: str, total: int) -> None:
    model = computing(body, helpers)
    assert python_total(model) == total
    with pytest.raises(NotInDialect):
        compiled_total(model)


def test_invariant_that_would_change_the_state_is_refused() -> None:
    model = computing("x = 1")
    step: Any = model.actions[0].step
    with pytest.raises(NotInDialect, match=r"step must take \(Setup, State\) and return a bool"):
        compiled_total(replace(model, invariants=(step,)))


@pytest.mark.slow
@pytest.mark.parametrize("role", ["invariants", "witnesses", "goal"])
def test_predicate_that_raises_ends_the_check(role: str) -> None:
    model = computing("x = 1")
    divides = model.actions[0].step.__globals__["divides"]
    changes: dict[str, Any] = {role: divides if role == "goal" else (divides,)}
    with pytest.raises(NotInDialect, match="division by zero"):
        progress.check(search(replace(model, **changes), memory=MEMORY, workers=2))


def test_field_of_a_later_python_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ast.For, "_fields", (*ast.For._fields, "is_parallel"))
    monkeypatch.setattr(ast.For, "is_parallel", True, raising=False)
    with pytest.raises(NotInDialect, match=r"For\.is_parallel is not supported"):
        compiled_total(computing("for x in range(2):\n    pass"))
