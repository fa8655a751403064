"""Find the state of a suspended coroutine: its live locals and its value stack."""

import dis
import gc
import types
from functools import cache
from typing import Any, NamedTuple, cast


class Held(NamedTuple):
    """The values that a frame holds."""

    locals: list[tuple[str, Any]]
    """The locals that may be read before they are next written, with their names."""
    rest: list[Any]
    """Cells and the value stack: loop iterators, partial calls and the awaited object."""


_OF_THE_FRAME = (types.FrameType, types.CodeType)
_PLACES: dict[tuple[int, int], tuple[types.CodeType, list[str], frozenset[str]]] = {}
"""Locals and live locals by the code's id and offset. Hashing a code object is slow; keeping it reserves its id."""


def held_by(coroutine: Any, code: types.CodeType, frame: types.FrameType) -> Held:  # noqa: ANN401 - or a generator
    """Return the values that a coroutine or generator holds, without its dead locals."""
    bound, place = frame.f_locals, (id(code), frame.f_lasti)
    if place not in _PLACES:
        plain = [name for name in code.co_varnames if name not in code.co_cellvars]
        _PLACES[place] = code, plain, live_after(code, frame.f_lasti)
    _, plain, alive = _PLACES[place]
    names = [name for name in plain if name in bound]
    found = Held([(name, bound[name]) for name in names if name in alive], [])
    left = [bound[name] for name in names]  # they come first, in this order
    for value in gc.get_referents(coroutine):
        if left and value is left[0]:
            left.pop(0)
        elif value is not bound and not isinstance(value, _OF_THE_FRAME):
            found.rest.append(value)
    if left:
        raise TypeError(f"{code.co_qualname}: this Python stores a frame's locals in an unknown order")
    return found


@cache
def live_after(code: types.CodeType, offset: int) -> frozenset[str]:
    """Return the locals that may be read after the instruction at an offset, before they are written."""
    return frozenset().union(*(_live(code)[after] for after in _successors(code).get(offset, ())))


class _Instruction(NamedTuple):
    reads: frozenset[str]
    writes: frozenset[str]


def _names(instruction: dis.Instruction) -> frozenset[str]:
    value = instruction.argval
    return frozenset(value if isinstance(value, tuple) else (value,))


@cache
def _instructions(code: types.CodeType) -> dict[int, _Instruction]:
    """Return the locals that each instruction reads and writes. An unknown access counts as a read."""
    found = {}
    for one in dis.get_instructions(code):
        names = _names(one) if "_FAST" in one.opname else frozenset[str]()
        writes = names if one.opname in ("STORE_FAST", "DELETE_FAST") else frozenset[str]()
        found[one.offset] = _Instruction(names - writes, writes)
    return found


_ENDS = ("RETURN_VALUE", "RETURN_CONST", "RERAISE", "RAISE_VARARGS")
_ALWAYS = ("JUMP_FORWARD", "JUMP_BACKWARD", "JUMP_BACKWARD_NO_INTERRUPT")


@cache
def _successors(code: types.CodeType) -> dict[int, frozenset[int]]:
    """Return the possible successors of each instruction, including exception handlers."""
    every = list(dis.get_instructions(code))
    handlers = cast("Any", dis.Bytecode(code)).exception_entries  # missing from the type stubs
    offsets = [one.offset for one in every]
    found = {}
    for one, following in zip(every, [*offsets[1:], None], strict=True):
        leads = set()
        if one.opname not in (*_ENDS, *_ALWAYS) and following is not None:
            leads.add(following)
        if one.opcode in dis.hasjrel or one.opcode in dis.hasjabs:
            leads.add(one.argval)
        leads.update(entry.target for entry in handlers if entry.start <= one.offset < entry.end)
        found[one.offset] = frozenset(leads)
    return found


@cache
def _live(code: types.CodeType) -> dict[int, frozenset[str]]:
    """Return the live locals before each instruction, by backward data-flow analysis."""
    instructions, successors = _instructions(code), _successors(code)
    live = {offset: one.reads for offset, one in instructions.items()}
    changed = True
    while changed:
        changed = False
        for offset in reversed(live):
            one = instructions[offset]
            after = frozenset().union(*(live[to] for to in successors[offset]))
            before = one.reads | (after - one.writes)
            if before != live[offset]:
                live[offset], changed = before, True
    return live
