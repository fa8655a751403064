"""The machine code of a generated model computes what CPython computes, or the model is refused."""

from collections.abc import Callable
from contextlib import suppress
from random import Random
from typing import Any

import numpy as np
import pytest
from hypothesis import Phase, given, reject, seed, settings
from hypothesis import strategies as st

from hammer2_models.transition_system import Action, Model
from hammer2_proofs.engines.explorer.dialect.terms import NotInDialect
from hammer2_proofs.engines.explorer.layout import FieldOverflow, Layout
from hammer2_proofs.engines.explorer.machine import Machine
from hammer2_proofs.engines.explorer.translate import Translator
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.smt.source import load
from tests.reference.proofs.engines.explorer.model_grammar import PRELUDE, Derivation

pytestmark = pytest.mark.slow

ENTRY = """
@entry
def run(failed: ints, m: ints, s: values) -> int:
    return int(f_step(failed, m, s))
"""
EXAMPLES = settings().max_examples // 3
STATES = 20

Outcome = tuple[bool, list[int]]
"""Whether the action is enabled, and the state's vector after it."""


def programs(outside: int) -> st.SearchStrategy[str]:
    # Hypothesis's own choices favour the first rules, and would make most of a short run trivial.
    return st.randoms(use_true_random=True).map(lambda rng: Derivation(rng, outside).expanded())


def model_of(program: str) -> Model[Any, Any]:
    """Build a model whose action is the program's ``step``. Its items start with the values 1, 2 and 3."""
    module: dict[str, Any] = load(PRELUDE + program, "<model>")
    state = module["State"](tuple(module["Item"](value) for value in (1, 2, 3)))
    ranges = {"items.value": 999, "total": 999, "other": 999}
    return Model("generated", module["Setup"](), (state,), {"items": 3}, ranges, (Action("Step", module["step"]),))


def vectors(layout: Layout) -> list[list[int]]:
    rng = Random(0)
    fields = [field for key in layout.keys for field in key.fields]
    return [[rng.randint(0, min(field.high, 5)) for field in fields] for _ in range(STATES)]


def in_python(model: Model[Any, Any], layout: Layout, vector: list[int]) -> Outcome:
    after = model.actions[0].step(model.setup, layout.build(vector))
    return (False, vector) if after is None else (True, layout.flatten(after))


def in_machine_code(model: Model[Any, Any], layout: Layout) -> Callable[[list[int]], Outcome]:
    translator = Translator(model, layout)
    translator.function(model.actions[0].step)
    machine = Machine("\n".join([*translator.texts, ENTRY]), keep=False)

    def run(vector: list[int]) -> Outcome:
        failed = np.array([-1], dtype=np.int64)
        state = np.array(vector, dtype=np.int16)
        enabled = machine.run(failed, np.array(model.setup.weights, dtype=np.int64), state)
        if failed[0] >= 0:
            raise translator.failures[failed[0]]
        return bool(enabled), state.tolist()

    return run


def compare(program: str, *refusals: type[Exception]) -> None:
    """Compare the program's action in many states. Only the given refusals are allowed."""
    model = model_of(program)
    layout = Layout(model)
    with suppress(*refusals):
        run = in_machine_code(model, layout)
        for vector in vectors(layout):
            with suppress(*refusals):
                assert run(vector) == in_python(model, layout, vector), f"differs in {vector}:{program}"


@settings(max_examples=EXAMPLES)
@given(programs(outside=0))
def test_program_inside_the_dialect_is_compiled_and_agrees_with_python(program: str) -> None:
    compare(program)


@settings(max_examples=2 * EXAMPLES)
@given(programs(outside=1))
def test_program_just_outside_the_dialect_is_refused_or_agrees_with_python(program: str) -> None:
    try:
        compile(program, "<model>", "exec")
    except SyntaxError:  # Python forbids := in some places
        reject()
    compare(program, NotInDialect, FieldOverflow)


def test_dropped_filter_is_found() -> None:
    @seed(0)
    @settings(phases=[Phase.generate], database=None, report_multiple_bugs=False)
    @given(programs(outside=0))
    def agrees(program: str) -> None:
        compare(program)

    bug = Edit("hammer2_proofs.engines.explorer.dialect.loops:Loops._reduction", "loop.ifs", "[]")
    with injected(bug), pytest.raises(AssertionError, match="differs in"):
        agrees()
