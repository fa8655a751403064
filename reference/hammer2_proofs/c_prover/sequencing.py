"""Find expressions whose result depends on the order of evaluation, which C leaves open. The test is conservative.

The prover evaluates operands in one order, so its result holds for every compiler only if the order does not matter.
Each operand is reduced to the variables that it reads and writes. An access through a pointer may touch any variable
that *escapes*, which means that a pointer to it exists.
"""

from collections.abc import Iterable, Iterator, Sequence
from itertools import permutations
from typing import Final, NamedTuple

from hammer2_proofs.c_prover.program import (
    Address,
    Binary,
    Constant,
    Convert,
    Copy,
    Expression,
    Instruction,
    Jump,
    Load,
    Part,
    Reinterpret,
    Store,
    Variable,
)

type Region = Variable | None
"""A variable, or None for anything that a pointer may reach."""
INDIRECT: Final = None


class Effects(NamedTuple):
    """The regions that an operand reads and writes."""

    reads: set[Region]
    writes: set[Region]


def _region(address: Expression) -> Region:
    match address:
        case Constant(_, Address(variable)):
            return variable
        case Part(_, base) | Binary(_, _, base):
            return _region(base)
    return INDIRECT


def escaped(address: Expression) -> Expression:
    """Note that a pointer to an object exists."""
    if variable := _region(address):
        variable.escapes = True
    return address


def _reads(expression: Expression | None) -> Iterator[Region]:
    match expression:
        case Load(_, address):
            yield _region(address)
            yield from _reads(address)
        case Part(_, operand) | Convert(_, operand) | Reinterpret(_, operand):
            yield from _reads(operand)
        case Binary(_, _, left, right):
            yield from (*_reads(left), *_reads(right))


def effects(instructions: Iterable[Instruction], value: Expression | None) -> Effects:
    """Return the effects of an operand."""
    found = Effects(set(_reads(value)), set())
    for instruction in instructions:
        match instruction:
            case Store(address, source) | Copy(address, source):
                found.writes.add(_region(address))
                found.reads.update(_reads(address), _reads(source))
                if isinstance(instruction, Copy) and source:
                    found.reads.add(_region(source))
            case Jump(condition):
                found.reads.update(_reads(condition))
    return found


def _overlap(some: set[Region], others: set[Region]) -> bool:
    def reachable(regions: set[Region]) -> bool:
        return any(region is None or region.escapes for region in regions)

    return bool(some & others) or (INDIRECT in some and reachable(others)) or (INDIRECT in others and reachable(some))


def conflict(operands: Sequence[Effects]) -> bool:
    """Test whether one operand may write what another reads or writes."""
    return any(_overlap(a.writes, b.reads | b.writes) for a, b in permutations(operands, 2))


def writes_twice(operands: Sequence[Instruction], target: Expression) -> bool:
    """Test whether the operands of an assignment may write its target, as in ``i = i++``."""
    for operand in operands:
        if isinstance(operand, Store | Copy) and _overlap({_region(operand.address)}, {_region(target)}):
            members = {x.step for x in (operand.address, target) if isinstance(x, Part) and isinstance(x.step, str)}
            # Scalar members with different names cannot overlap. A copy of a whole object may cover both.
            if len(members) < 2 or isinstance(operand, Copy):
                return True
    return False
