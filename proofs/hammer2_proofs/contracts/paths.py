"""Run an operation on every path of its case. A failure counts only if the same values fail without CrossHair too."""

import inspect
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from types import SimpleNamespace
from typing import Any, Final

from crosshair import NoTracing, SymbolicFactory, core, realize
from crosshair.options import DEFAULT_OPTIONS
from crosshair.statespace import RootNode, StateSpace, VerificationStatus, context_statespace

from hammer2_plain.structures import Cluster
from hammer2_proofs.contracts.arguments import World
from hammer2_proofs.contracts.cases import Case
from hammer2_proofs.contracts.checkers import check, values_of, violated
from hammer2_proofs.port.blame import refuse_a_lacking_call
from hammer2_proofs.port.finding import Confirmation, Finding
from hammer2_proofs.port.folder import Port
from hammer2_proofs.support.broken_rule import rule_broken_by
from hammer2_proofs.symbolic.members import Choices, Symbolic
from hammer2_spec.vocabulary import PfsType

SECONDS: Final = 90
"""The CPU time for one operation. The slowest needs a tenth of it."""

type Record = list[tuple[str, Any]]
"""The name and the value of each choice, in order."""


class Recorded:
    """Makes symbolic choices, and keeps them."""

    def __init__(self) -> None:
        self.choices: Record = []
        self._source = Symbolic(SymbolicFactory(context_statespace(), object, ""))

    def _keep(self, name: str, choose: Callable[..., Any], *bounds: int) -> Any:
        with NoTracing():  # type: ignore[no-untyped-call] # CrossHair's
            self.choices.append((name, choose(name, *bounds)))
            return self.choices[-1][1]

    def number(self, name: str, high: int, low: int = 0) -> Any:
        """Return a symbolic number."""
        return self._keep(name, self._source.number, high, low)

    def word(self, name: str, bits: int) -> Any:
        """Return a symbolic flag word."""
        return self._keep(name, self._source.word, bits)

    def happens(self, name: str) -> Any:
        """Fork the path."""
        return self._keep(name, self._source.happens)


class Repeated:
    """Makes the choices of a counterexample again."""

    def __init__(self, choices: Record) -> None:
        self._values: Iterator[Any] = (value for _, value in choices)

    def __getattr__(self, _kind_of_choice: str) -> Any:
        return lambda *_arguments, **_keywords: next(self._values, 0)


def run(function: Any, case: Case, masters: int, choose: Choices, results: list[object]) -> bool:
    """Make one call, and return whether its precondition was met. Any exception is a failure.

    ``results`` gets the result of the call, before that is checked.
    """
    world = World(choose, [PfsType.MASTER] * masters, case.most_faults)
    steps = case.steps(world)
    arguments = next(steps)
    values = values_of(function, arguments, {})
    if violated(function.__preconditions__, values):
        return False
    snapshots = function.__postcondition_snapshots__
    old = {each.name: each.capture(**{name: values[name] for name in each.args}) for each in snapshots}
    result = function.__wrapped__(*arguments)
    results.append(result)
    check([function.__postconditions__], {**values, "result": result, "OLD": SimpleNamespace(**old)})
    with suppress(StopIteration):
        steps.send(result)
    world.check_the_counts([each for each in (*arguments, result) if isinstance(each, Cluster)])
    return True


def explore(port: Port, name: str, case: Case, masters: int) -> Finding:
    """Return CrossHair's verdict on one operation. Raises Unfit."""
    function, root = port.function(name), RootNode()
    choose: Recorded
    calls = 0

    def run_a_path(_arguments: object) -> bool:
        nonlocal choose
        choose = Recorded()
        return run(function, case, masters, choose, [])

    def end_a_path(
        space: StateSpace, _old: object, _new: object, is_met: bool, error: object, _: object
    ) -> Record | None:
        nonlocal calls
        if error is None:
            calls += is_met
            return None
        space.detach_path()
        return [(choice, realize(value)) for choice, value in choose.choices]

    # CrossHair's own versions of these are slow, and its ``a - b`` on sets is a view that follows later changes of b.
    for kind in (set, bytes, bytearray):
        core._PATCH_REGISTRATIONS.pop(kind, None)  # noqa: SLF001 - CrossHair can only add a patch
    options = DEFAULT_OPTIONS.overlay(
        per_condition_timeout=SECONDS,
        per_path_timeout=SECONDS,
        max_iterations=sys.maxsize,
        max_uninteresting_iterations=sys.maxsize,
    )
    exploration = core.explore_paths(run_a_path, inspect.Signature(), options, root, end_a_path)
    for choices in exploration:
        return _repeat(port, name, case, masters, choices)
    if not exploration.exhausted or root.child.get_status() is not VerificationStatus.CONFIRMED:
        return Finding(
            name, Confirmation.NOT_CONFIRMED, f"CrossHair has not covered all paths in {SECONDS} CPU-seconds"
        )
    if not calls:
        return Finding(name, Confirmation.NEVER_CALLED, "its precondition rejects every call; require less")
    return Finding(name, Confirmation.CONFIRMED, paths=calls)


def _repeat(port: Port, name: str, case: Case, masters: int, choices: Record) -> Finding:
    results: list[object] = []
    try:
        run(port.function(name), case, masters, Repeated(choices), results)
    except Exception as error:  # noqa: BLE001 - a user's copy may raise anything
        refuse_a_lacking_call(error)
        place = port.place_of(error)
        lines = [rule_broken_by(error), *([f"at {place[0]}:{place[1]}"] if place else []), *_described(choices)]
        lines += [f"The call has returned {result}." for result in results if isinstance(result, int | None)]
        return Finding(name, Confirmation.REFUTED, "\n".join(lines))
    return Finding(name, Confirmation.NOT_CONFIRMED, "it fails under CrossHair, but not with the same values in Python")


def _described(choices: Record) -> Iterable[str]:
    """Give each event a line, and each object one with its fields."""
    lines: dict[str, list[str]] = {}
    for number, (name, value) in enumerate(choices):
        owner, _, field = name.rpartition(".")
        if value is True:
            lines[f"{number}"] = [name]
        elif value:
            text = f"{value:#x}" if "flags" in name or name == "how" else value
            lines.setdefault(owner or f"{number}", [f"{owner}:"] if owner else []).append(f"{field} = {text}")
    return [*map("  ".join, lines.values()), "All other numbers are 0."]
