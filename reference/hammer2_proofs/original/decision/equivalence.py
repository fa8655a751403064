"""Proof that the implementation of resolve equals its specification under all semantics.

It covers 0 to MAXCLUSTER slots with 64-bit tids, 8-bit types and nmasters (or no PFS), 32-bit errors, any previous
focus and flags, and symbolic repair switches. Both sides are lifted from source.

The proof is modular. Each function is proved equal to its counterpart in the specification, and its callers are then
lifted with that counterpart in its place. Result fields are compared one at a time, assuming that the earlier ones
agree. For small sizes a monolithic proof cross-checks this.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from types import ModuleType
from typing import Any, Final, NamedTuple

import hammer2_cluster.original.resolve
import hammer2_spec.vote.resolve
from hammer2_proofs.quorum.inputs import any_configuration, any_quorum, any_semantics
from hammer2_proofs.smt.lift import Demanded, Lifter, Stand
from hammer2_proofs.smt.obligations import (
    NotReproduced,
    Obligation,
    Read,
    Solver,
    Wanted,
    anything,
)
from hammer2_proofs.smt.stubs import only_for
from hammer2_proofs.smt.values import Truth, Value, bit_and, disjunction, equal, negation, no_precondition
from hammer2_proofs.support.words import counted
from hammer2_spec.semantics import Semantics, describe
from hammer2_spec.vocabulary import CLUSTER_ZFLAGS, MAXCLUSTER, ClusterFlag, PfsType
from hammer2_spec.vote.configuration import Slot, Verdict
from hammer2_spec.vote.notation import draw
from hammer2_spec.vote.resolve import members, votes_at

UNCUT: Final = 3
"""The largest size that also gets a monolithic proof."""

CVC5: Final = 2
"""The largest size that cvc5 must prove too. It is slow on larger ones."""


def votes_for(tid: int, slots: Sequence[Slot], pfs_nmasters: int | None, semantics: Semantics) -> int:
    """Count the masters that vote for a tid, as the specification does."""
    masters = members(slots, pfs_nmasters, PfsType.MASTER)
    voters = {i for i in masters if slots[i].error == 0} if semantics.sound_votes else masters
    return votes_at(slots, voters, tid)


type Cut = Mapping[Callable[..., Any], Callable[..., Any]]
"""Maps callees to the functions that are lifted in their place."""


@dataclass(frozen=True)
class Pair:
    """An implementation function and its specification, with common arguments."""

    name: str
    running: Callable[..., Any]
    specified: Callable[..., Any]
    arguments: Mapping[str, Value]
    fields: Sequence[str]
    """The result's fields in the order of comparison. Empty if the result is a number."""
    cut: Cut
    """Replacements for its callees. Another pair proves each one equal and free of exceptions."""


def obligations(
    program: ModuleType = hammer2_cluster.original.resolve,
    counts: Sequence[int] = range(MAXCLUSTER + 1),
    wanted: Wanted = anything,
) -> Iterator[Obligation]:
    """Yield the obligations for these numbers of slots. ``program`` is the resolve module or a mutant of it.

    ``wanted`` gets the common start of the names of one function and size, because lifting finds the rest.
    """
    for count in counts:
        configuration, domain = any_configuration(count)
        solvers: tuple[Solver, ...] = ("z3", "cvc5") if count <= CVC5 else ("z3",)
        for pair in _pairs(program, configuration._asdict(), whole=count <= UNCUT):
            start = f"{pair.name}, {counted(count, 'slot')}: "
            if not wanted(start):
                continue
            for what, hypotheses, goal, reproduce in _questions(pair, domain):
                yield Obligation(start + what, hypotheses, goal, reproduce, solvers)


def _pairs(program: ModuleType, configuration: Mapping[str, Value], *, whole: bool) -> Iterator[Pair]:
    specification = hammer2_spec.vote.resolve
    passes: Cut = {program.quorum: specification.quorum, program.choose: specification.choose}
    every = {**configuration, "semantics": any_semantics()}
    view = {name: every[name] for name in ("slots", "pfs_nmasters", "semantics")}
    agreed = any_quorum()
    quorum_fields = ("ttlmasters", "tid", "nmasters", "reached")
    yield Pair("votes_for", program.votes_for, votes_for, {"tid": agreed.tid, **view}, (), {})
    yield Pair("quorum", program.quorum, specification.quorum, view, quorum_fields, {program.votes_for: votes_for})
    yield Pair("choose", program.choose, specification.choose, {**every, "agreed": agreed}, Verdict._fields, {})
    yield Pair("resolve", program.resolve, specification.resolve, every, Verdict._fields, passes)
    if whole:
        yield Pair("resolve uncut", program.resolve, specification.resolve, every, Verdict._fields, {})


class Question(NamedTuple):
    """One goal about a pair."""

    what: str
    hypotheses: tuple[Truth, ...]
    goal: Truth
    reproduce: Callable[[Read], str]


def _questions(pair: Pair, domain: tuple[Truth, ...]) -> Iterator[Question]:
    """Yield the goals that neither function raises, and that each field agrees if the earlier ones do."""
    running = Lifter(_in_place(pair.cut, pair.arguments))
    specified = Lifter(_in_place({function: function for function in pair.cut.values()}, pair.arguments))
    result = running.lift(pair.running, **pair.arguments)
    expected = specified.lift(pair.specified, **pair.arguments)
    agreeing = domain
    for function, lifter in ((pair.running, running), (pair.specified, specified)):
        for what, when in _by_place(lifter.demanded).items():
            yield Question(f"never {what}", domain, negation(when), partial(_raises, function, pair.arguments))
            agreeing = (*agreeing, negation(when))
    for what, actual, specified_value in _parts(pair.fields, result, expected):
        same = equal(actual, specified_value)
        yield Question(what, agreeing, same, partial(_differs, pair, what))
        agreeing = (*agreeing, same)


def _in_place(cut: Cut, arguments: Mapping[str, Value]) -> dict[Callable[..., Any], Stand]:
    """Return lifter stubs that lift each replacement in place of its callee, for the arguments of the callee's pair."""
    agreed = any_quorum()
    unconstrained = {"tid": agreed.tid, "agreed": agreed}
    return {
        function: only_for(partial(Lifter().lift, specified), same=arguments, like=unconstrained)
        for function, specified in cut.items()
    }


def _by_place(demanded: Sequence[Demanded]) -> dict[str, Truth]:
    """Group the exception conditions by source location."""
    found: dict[str, Truth] = {}
    for place, what, when in demanded:
        name = f"{what} ({Path(place.file).parent.name}/{Path(place.file).name}:{place.line}:{place.column})"
        found[name] = disjunction(found.get(name, False), when)
    return found


def _parts(fields: Sequence[str], result: Value, expected: Value) -> Iterator[tuple[str, Value, Value]]:
    """Pair up the named parts of two results. Flags are split into the six decided bits and the rest."""
    if not fields:
        yield "result", result, expected
    for field in fields:
        actual, specified_value = getattr(result, field), getattr(expected, field)
        if field != "flags":
            yield field, actual, specified_value
            continue
        for mask, name in FLAGS.items():
            yield name, bit_and(actual, mask, no_precondition), bit_and(specified_value, mask, no_precondition)


FLAGS: Final = {
    **{int(flag): flag.name for flag in ClusterFlag if flag & CLUSTER_ZFLAGS},
    ~CLUSTER_ZFLAGS: "the other flags",
}


# ---------------------------------------------------------------- reproducing counterexamples in CPython


def _differs(pair: Pair, what: str, read: Read) -> str:
    """Run both functions on a counterexample, and describe the difference."""
    arguments = {name: read(x) for name, x in pair.arguments.items()}
    result, expected = _returned(pair.running, arguments), _returned(pair.specified, arguments)
    description = f"{_call(pair.running, arguments)}\nreturns    {result}\nspecified  {expected}"
    if not isinstance(result, Exception) and not isinstance(expected, Exception):
        if all(
            actual == specified_value
            for name, actual, specified_value in _parts(pair.fields, result, expected)
            if name == what
        ):
            raise NotReproduced(f"{what} should differ:\n{description}")
    return description


def _raises(function: Callable[..., Any], arguments: Mapping[str, Value], read: Read) -> str:
    """Run a function on a counterexample, and describe its exception."""
    called: dict[str, Any] = {name: read(x) for name, x in arguments.items()}
    result = _returned(function, {**called, "slots": NotWrapping(called["slots"])})
    description = f"{_call(function, called)}\nreturns    {result}"
    if not isinstance(result, Exception):
        raise NotReproduced(f"should raise:\n{description}")
    return description


class NotWrapping(tuple[Slot, ...]):
    """Slots for which a negative index is out of range, as in C and in the dialect."""

    __slots__ = ()

    def __getitem__(self, index: Any) -> Any:  # noqa: ANN401 - as in tuple
        """Return the slot at a non-negative index."""
        if index < 0:
            raise IndexError(f"index {index}")
        return super().__getitem__(index)


def _returned(function: Callable[..., Any], arguments: Mapping[str, Any]) -> Any:  # noqa: ANN401 - any result
    """Return a function's result, or the exception that it raises."""
    try:
        return function(**arguments)
    except (TypeError, ValueError, IndexError, UnboundLocalError, AttributeError) as error:
        return error


def _call(function: Callable[..., Any], arguments: Mapping[str, Any]) -> str:
    """Format a call, with its slots in a row."""
    printable = {**arguments, "semantics": describe(arguments["semantics"])}
    slots = printable.pop("slots")
    listed = ", ".join(f"{name}={value}" for name, value in printable.items())
    lines = [f"{function.__module__}.{function.__name__}({listed})"]
    absent_masters = [str(i) for i, slot in enumerate(slots) if not slot.present and slot.type == PfsType.MASTER]
    if absent_masters and arguments["semantics"].counted_masters:
        lines.append(f"empty slots that count as masters: {', '.join(absent_masters)}")
    return "\n".join([*lines, *draw(slots, {"prior": printable["prior"]} if "prior" in printable else {})])
