"""The induction rule for functions that loop over any number of slots.

For each loop and each part of its invariant, the obligations are:

    base      the part holds after the statements before the loop;
    step      if the whole invariant holds before iteration i, the part holds after it;
    return    if an iteration returns, each field of the result is correct.

Given the invariants at the end, the statements after the loops must return a correct result. Nothing may raise, and
callees must get the arguments that their own proofs cover. Only the induction principle itself is not put to a solver.
"""

import ast
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import groupby
from types import FunctionType
from typing import Any

import z3

from hammer2_proofs.engines.smt import values
from hammer2_proofs.engines.smt.expressions import Demanded, Names, Partial
from hammer2_proofs.engines.smt.lift import Flow, Lifter
from hammer2_proofs.engines.smt.obligations import SOLVERS, Obligation
from hammer2_proofs.engines.smt.source import Source, source_of
from hammer2_proofs.engines.smt.values import Bits, Number, Optional, Truth, Value, conjunction, negation
from hammer2_proofs.original.decision.induction.instance import few_slots
from hammer2_proofs.original.decision.induction.invariants import ACCESS, Loop, Shape
from hammer2_proofs.original.decision.induction.slots import Slots, SlotsLifter, implies, slot
from hammer2_proofs.original.decision.induction.specification import Fields, Situation, unneeded


@dataclass(frozen=True, eq=False)
class Contract:
    """A stub for a callee, which returns the value that the callee's own proof describes."""

    given: Mapping[str, Any]
    """The arguments that its proof assumes. Unlisted ones are arbitrary."""
    returns: Callable[[Mapping[str, Any]], Value]
    kept: list[Truth] = field(default_factory=list)
    """For each argument of each call, the condition that it is the assumed one."""

    def __call__(self, **arguments: Value) -> Value:
        """Record the argument conditions of one call, and return its value."""
        for name, expected in self.given.items():
            x = arguments[name]
            self.kept.append(x is expected or (not isinstance(expected, Slots) and values.equal(x, expected)))
        return self.returns(arguments)


@dataclass(frozen=True, eq=False)
class Claim:
    """A correctness claim: under the assumptions ``given``, each field of the function's result is correct."""

    function: Callable[..., object]
    situation: Situation
    arguments: Mapping[str, Any]
    is_right: Callable[[Any], Fields]
    given: Sequence[Truth] = ()
    loops: Sequence[Loop] = ()
    """The invariants of its top-level loops, in order."""
    contracts: Mapping[Callable[..., object], Contract] = field(default_factory=dict)


def by_induction(claim: Claim) -> Iterator[Obligation]:
    """Yield the obligations for any number of slots. Raises Refused outside the dialect."""
    return _Walk(claim).obligations()


def written_out(claim: Claim) -> Iterator[Obligation]:
    """Yield the obligations for the claim's fixed number of slots, with loops and sets unrolled."""
    lifter = Lifter(claim.contracts)
    result = lifter.lift(claim.function, **claim.arguments)
    known = tuple(claim.given)
    demanded: dict[str, Truth] = {}
    for place, what, when in lifter.demanded:
        name = f"never {what} (line {place.line}:{place.column})"
        demanded[name] = conjunction(demanded.get(name, True), negation(when))
    for name, goal in {**demanded, **_called(claim), **claim.is_right(result)}.items():
        yield Obligation(name, known, goal, solvers=SOLVERS)


def lemma(name: str, holds: Callable[[Number], Truth], instance: Callable[[Truth], Truth]) -> Iterator[Obligation]:
    """Yield the base and step obligations for a statement about the first i slots."""
    i = z3.Int("i")
    yield Obligation(f"{name}: base", (), holds(0), None, SOLVERS, instance)
    yield Obligation(f"{name}: step", (i >= 0, holds(i)), holds(i + 1), None, SOLVERS, instance)


def _called(claim: Claim) -> dict[str, Truth]:
    """Return the goals that each callee gets the arguments that its proof assumes."""
    return {
        f"{function.__name__} is called with the arguments of its proof": conjunction(*contract.kept)
        for function, contract in claim.contracts.items()
    }


class _Walk:
    """A traversal of a function's body, loop by loop."""

    def __init__(self, claim: Claim) -> None:
        self.claim = claim
        self.source: Source = source_of(claim.function)
        self.lifter = SlotsLifter(claim.contracts)
        self.known = list(claim.given)
        self.names: Names = dict(claim.arguments)
        self.ended = False
        counts = {count.name: count for loop in claim.loops for count in loop.counts}
        counts |= {count.name: count for count in (claim.situation.votes, claim.situation.masters)}
        self.instance = few_slots(claim.situation.length, [*counts.values()])

    def obligations(self) -> Iterator[Obligation]:
        loops = list(self.claim.loops)
        for block in _blocks(self.source.tree.body):
            if not isinstance(block, ast.For):
                yield from self._straight(block)
            elif not loops:
                raise self.source.refuse(block, "a loop without an invariant")
            else:
                yield from self._loop(block, loops.pop(0), f"loop {len(self.claim.loops) - len(loops)}")
        if loops or not self.ended:
            raise self.source.refuse(
                self.source.tree, "fewer loops than invariants, or a path that ends without return"
            )
        for name, called in _called(self.claim).items():
            # Not under self.known, which leaves out the paths that have returned early.
            yield Obligation(name, tuple(self.claim.given), called, None, SOLVERS, self.instance)

    def _obligation(self, name: str, more: Sequence[Truth], goal: Truth) -> Obligation:
        return Obligation(name, (*self.known, *more), goal, None, SOLVERS, self.instance)

    def _lifted(self, body: Sequence[ast.stmt], names: Names) -> tuple[Flow, list[Demanded]]:
        before = len(self.lifter.demanded)
        flow = self.lifter.statements(self.claim.function, body, names)
        return flow, self.lifter.demanded[before:]

    def _defined(self, where: str, more: Sequence[Truth], demanded: Sequence[Demanded]) -> Iterator[Obligation]:
        for place, what, when in demanded:
            yield self._obligation(f"{where}never {what} (line {place.line}:{place.column})", more, negation(when))

    def _returned(
        self, where: str, more: Sequence[Truth], returns: Sequence[tuple[Truth, Value]]
    ) -> Iterator[Obligation]:
        for number, (when, result) in enumerate(returns, 1):
            which = where if len(returns) == 1 else f"{where} {number}"
            for name, right in self.claim.is_right(result).items():
                yield self._obligation(f"{which}: {name}", [*more, when], right)

    def _straight(self, block: Sequence[ast.stmt]) -> Iterator[Obligation]:
        """Yield the obligations of the statements before, between or after the loops."""
        flow, demanded = self._lifted(block, self.names)
        yield from self._defined("", [], demanded)
        yield from self._returned("return", [], flow.returns)
        self.names = flow.names
        self.ended = flow.onward is False
        if not self.ended:
            self.known.append(flow.onward)

    def _loop(self, node: ast.For, loop: Loop, where: str) -> Iterator[Obligation]:
        function = self.claim.function.__name__
        n = self._length(node)
        for name, part in self._parts(loop, 0, self.names, node).items():
            yield self._obligation(f"{where}, base: {name}", [], part)

        assigned = {x.id for x in ast.walk(node) if isinstance(x, ast.Name) and isinstance(x.ctx, ast.Store)}
        kept = {name: x for name, x in self.names.items() if name not in assigned}

        i = z3.Int("i")
        before = {name: _any(f"{function}.{where[-1]}.{name}", shape) for name, shape in loop.changes.items()}
        counted = [count.step(i) for count in loop.counts]
        holds = [i >= 0, i < n, *counted, *loop.invariant(i, before).values()]
        item: Value = slot(i) if isinstance(node.iter, ast.Name) else (i, slot(i))
        flow, demanded = self._lifted(node.body, {**kept, **before, **self.lifter.bind(node.target, item, self.source)})
        arriving = [*flow.continues, *([] if flow.onward is False else [(flow.onward, flow.names)])]
        after = [(when, self._parts(loop, i + 1, names, node)) for when, names in arriving]
        if after:
            for name in after[0][1]:
                stays = conjunction(*(implies(when, parts[name]) for when, parts in after))
                yield self._obligation(f"{where}, step: {name}", holds, stays)
        yield from self._defined(f"{where}, ", holds, demanded)
        yield from self._returned(f"{where}, return", holds, flow.returns)

        behind = {name: _any(f"{function}.{where[-1]}.{name}.end", shape) for name, shape in loop.changes.items()}
        self.known += loop.invariant(n, behind).values()
        self.names = {**kept, **behind}

    def _length(self, node: ast.For) -> Number:
        """Return a loop's number of iterations. It must run over the slots, optionally enumerated."""
        sequence = node.iter
        match sequence:
            case ast.Call(func=ast.Name(id="enumerate") as function, args=[argument], keywords=[]):
                if self.source.constant(function) is enumerate:
                    sequence = argument
        slots: object = self.names.get(sequence.id) if isinstance(sequence, ast.Name) else None
        if isinstance(slots, Slots):
            return slots.length
        raise self.source.refuse(node.iter, "a loop over something else than the slots")

    def _parts(self, loop: Loop, seen: Number, names: Names, node: ast.For) -> Fields:
        """Return the parts of a loop's invariant, including that each variable has its shape."""
        parts: dict[str, Truth] = {}
        found: dict[str, Value] = {}
        for name, shape in loop.changes.items():
            x = names.get(name)
            if name not in names or isinstance(x, Partial | FunctionType) or not _fits(x, shape):
                raise self.source.refuse(node, f"{name!r} is not {shape.value}")
            found[name] = x
            if shape is Shape.ACCESS:
                parts[f"{name} has no other flag"] = values.equal(values.bit_and(x, ~sum(ACCESS), unneeded), 0)
        return {**loop.invariant(seen, found), **parts}


def _fits(x: Value, shape: Shape) -> bool:
    match shape:
        case Shape.NUMBER:
            return values.is_number(x) and not isinstance(x, Bits)
        case Shape.NUMBER_OR_NONE:
            return x is None or values.is_number(values.optional(x).value)
        case Shape.ACCESS:
            return values.bits(x) is not None


def _any(name: str, shape: Shape) -> Value:
    """Return a symbolic value of a shape."""
    match shape:
        case Shape.NUMBER:
            number: Value = z3.Int(name)
            return number
        case Shape.NUMBER_OR_NONE:
            return Optional(z3.Bool(f"{name}.none"), z3.Int(name))
        case Shape.ACCESS:
            return Bits({flag.bit_length() - 1: z3.Bool(f"{name}.{flag.name}") for flag in ACCESS})


def _blocks(body: Sequence[ast.stmt]) -> Iterator[ast.For | list[ast.stmt]]:
    """Split a body into its loops and the statements between them."""
    for looping, group in groupby(body, lambda node: isinstance(node, ast.For)):
        if looping:
            yield from (node for node in group if isinstance(node, ast.For))
        else:
            yield list(group)
