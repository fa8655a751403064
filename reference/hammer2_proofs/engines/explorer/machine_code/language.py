"""The kernel language: Python's syntax with static types, written as annotations.

Scalars are int (signed, 64 bits), u64 and bool. Vectors are ``values`` (signed, 16 bits), ``ints``, ``words`` (u64),
``links`` (unsigned, 32 bits) and ``marks`` (bytes); narrow elements are read and written as int. ``values`` may be
passed as ``words``, four to a word. A local variable has the type of its first value.

Statements and operators mean the same as in Python while 64 bits suffice; // and % round down. A divisor must not be
0, a shift must be by 0 to 63, and a store keeps the low bits. The translator of models asserts what it needs of this.

- A false ``assert condition, 7`` stores 7 in the function's vector ``_failed[0]``, if that is still negative, and
  returns zeros. ``fits(a + b)`` says whether a sum, difference or product has no overflow.
- ``NAME = 7`` at the top level is a global int, which a function may change after ``global NAME``.
- ``gather(x, mask)`` packs the bits of x under a mask together; ``spread(x, mask)`` is its inverse.
- An argument ``v[start:]`` is a view, not a copy.
- The vectors of one call must not overlap. Indices are not checked.
- ``@entry`` marks a function that Python calls, and ``@apart`` one that is never inlined.
- ``@shared`` marks a function whose vectors other threads write. It orders its accesses with the atomic operations
  ``acquire(v, i)``, which loads, ``release(v, i, x)``, which stores, ``fetch_add(v, i, x)``, which returns the old
  value, and ``claim(v, i, x)``, which stores x only over 0 and returns whether it did.
"""

import ast
from dataclasses import dataclass

import llvmlite.binding as llvm

from hammer2_proofs.support.syntax_fields import Fields

SYNTAX: Fields = {
    ast.Module: ("body",),
    ast.FunctionDef: ("name", "args", "body", "decorator_list", "returns"),
    ast.arguments: ("args",),
    ast.arg: ("arg", "annotation"),
    ast.Global: ("names",),
    ast.Expr: ("value",),
    ast.Assign: ("targets", "value"),
    ast.AugAssign: ("target", "op", "value"),
    ast.Assert: ("test", "msg"),
    ast.If: ("test", "body", "orelse"),
    ast.While: ("test", "body"),
    ast.For: ("target", "iter", "body"),
    ast.Return: ("value",),
    ast.Constant: ("value",),
    ast.Name: ("id", "ctx"),
    ast.Tuple: ("elts", "ctx"),
    ast.Subscript: ("value", "slice", "ctx"),
    ast.Slice: ("lower",),
    ast.UnaryOp: ("op", "operand"),
    ast.BinOp: ("left", "op", "right"),
    ast.BoolOp: ("op", "values"),
    ast.Compare: ("left", "ops", "comparators"),
    ast.Call: ("func", "args"),
    **dict.fromkeys((ast.Pass, ast.Continue, ast.Break, ast.Load, ast.Store), ()),
    **dict.fromkeys((ast.Not, ast.And, ast.Or, ast.Eq, ast.NotEq, ast.Lt, ast.LtE, ast.Gt, ast.GtE), ()),
    **dict.fromkeys((ast.USub, ast.Add, ast.Sub, ast.Mult, ast.FloorDiv, ast.Mod), ()),
    **dict.fromkeys((ast.Invert, ast.BitAnd, ast.BitOr, ast.BitXor, ast.LShift, ast.RShift), ()),
}
MARKS = {"entry", "apart", "shared"}

MACHINE = {"int": "i64", "u64": "i64", "bool": "i1"}
ELEMENTS = {
    "values": ("i16", "int"),
    "ints": ("i64", "int"),
    "words": ("i64", "u64"),
    "links": ("i32", "int"),
    "marks": ("i8", "int"),
}
SIGNED = {"values"}
DECLARATIONS = """\
declare i64 @llvm.ctpop.i64(i64)
declare i64 @llvm.smax.i64(i64, i64)
declare i64 @llvm.smin.i64(i64, i64)
declare i64 @llvm.x86.bmi.pext.64(i64, i64)
declare i64 @llvm.x86.bmi.pdep.64(i64, i64)
declare {i64, i1} @llvm.sadd.with.overflow.i64(i64, i64)
declare {i64, i1} @llvm.ssub.with.overflow.i64(i64, i64)
declare {i64, i1} @llvm.smul.with.overflow.i64(i64, i64)
declare void @llvm.prefetch.p0(ptr, i32, i32, i32)
"""
MOVES_BITS = bool(llvm.get_host_cpu_features().get("bmi2")) and llvm.get_host_cpu_name() not in ("znver1", "znver2")
"""Whether the processor has fast instructions for gather and spread. Zen 1 and 2 take hundreds of cycles for them."""
NUMBER = "number"
"""The type of a literal, which becomes int or u64 like the other operand."""


class NotCompiled(Exception):
    """Raised when kernel source is outside the language: a bug in its generator."""


@dataclass(frozen=True)
class Operand:
    """A value: its type, and its name or literal in LLVM IR."""

    type: str
    text: str


@dataclass(frozen=True)
class Signature:
    """The types of a function's parameters and results."""

    parameters: tuple[tuple[str, str], ...]
    results: tuple[str, ...]

    @property
    def machine(self) -> str:
        """The LLVM type of the result."""
        types = [MACHINE[result] for result in self.results]
        return "void" if not types else types[0] if len(types) == 1 else f"{{{', '.join(types)}}}"


def marks_of(node: ast.FunctionDef) -> set[str]:
    """Return the names of a function's decorators."""
    return {ast.unparse(mark) for mark in node.decorator_list}


def signature_of(node: ast.FunctionDef) -> Signature:
    """Read a signature from a function's annotations.

    Raises:
        NotCompiled: a parameter has no type of the language.
    """
    parameters = []
    for argument in node.args.args:
        kind = argument.annotation.id if isinstance(argument.annotation, ast.Name) else ""
        if kind not in MACHINE and kind not in ELEMENTS:
            raise NotCompiled(f"{node.name}: {argument.arg} needs a type")
        parameters.append((argument.arg, kind))
    match node.returns:
        case None:
            results: tuple[str, ...] = ()
        case ast.Name(id=name):
            results = (name,)
        case ast.Tuple(elts=names):
            results = tuple(ast.unparse(name) for name in names)
        case _:
            raise NotCompiled(f"{node.name}: what does it give?")
    if not MACHINE.keys() >= set(results):
        raise NotCompiled(f"{node.name}: a result is an int, a u64 or a bool")
    return Signature(tuple(parameters), results)
