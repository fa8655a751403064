"""Compile statements and functions.

The output is LLVM IR as text. Variables live in stack slots, which LLVM's optimizer moves to registers. ``dead`` means
that the current basic block has ended with a jump or return, so the statements that follow it are skipped.
"""

import ast

from hammer2_proofs.engines.explorer.machine_code.emitting import Loop
from hammer2_proofs.engines.explorer.machine_code.expressions import Expressions
from hammer2_proofs.engines.explorer.machine_code.language import (
    ELEMENTS,
    MACHINE,
    MARKS,
    Operand,
    marks_of,
    signature_of,
)


class Function(Expressions):
    """Compiles one function."""

    def text(self) -> str:
        """Return the function in LLVM IR."""
        self.signature = signature_of(self.node)
        marks = marks_of(self.node)
        if marks - MARKS:
            raise self._refusal(self.node, "an unknown decorator")
        if "entry" in marks and "bool" in (*(kind for _, kind in self.signature.parameters), *self.signature.results):
            raise self._refusal(self.node, "no bools between Python and the machine")
        parameters = []
        for name, kind in self.signature.parameters:
            if kind in ELEMENTS:
                self.vectors[name] = kind
                parameters.append(f"ptr {'' if 'shared' in marks else 'noalias '}nocapture %p.{name}")
            else:
                parameters.append(f"{MACHINE[kind]} %p.{name}")
                self._store(name, Operand(kind, f"%p.{name}"))
        self._body(self.node.body)
        if not self.dead:
            if self.signature.results:
                raise self._refusal(self.node, "it ends without a result")
            self._emit("ret void")
        if self.assertions:
            self._failure()
        self.signatures[self.node.name] = self.signature
        linkage = "" if "entry" in marks else "internal "
        noinline = " noinline" if marks & {"apart", "entry"} else ""
        head = (
            f"define {linkage}{self.signature.machine} @{self.node.name}({', '.join(parameters)}) nounwind{noinline} {{"
        )
        return "\n".join([head, "start:", *self.places, *self.lines, "}", ""])

    def _body(self, statements: list[ast.stmt]) -> None:
        for statement in statements:
            if self.dead:
                return
            self._statement(statement)

    def _statement(self, node: ast.stmt) -> None:
        match node:
            case ast.Pass() | ast.Expr(value=ast.Constant()):
                return
            case ast.Global(names=names) if self.globals.issuperset(names):
                self.changed.update(names)
            case ast.Assert(test=test, msg=ast.Constant(value=int() as number)) if (
                self.vectors.get("_failed") == "ints"
            ):
                self._assert(test, number)
            case ast.Expr(value=ast.Call() as call):
                self._call(call)
            case ast.Assign(targets=[ast.Name(id=name)], value=value):
                self._store(name, self._value(value))
            case ast.Assign(targets=[ast.Tuple(elts=targets)], value=ast.Tuple(elts=parts)):
                values = [self._value(part) for part in parts]
                self._store_all(node, targets, values)
            case ast.Assign(targets=[ast.Tuple(elts=targets)], value=ast.Call() as call):
                self._store_all(node, targets, self._call(call))
            case ast.Assign(targets=[ast.Subscript() as place], value=value):
                self._store_element(place, self._value(value))
            case ast.AugAssign(target=ast.Name(id=name) as target, op=op, value=value):
                left = self._load(target)
                self._store(name, self._binary(node, op, left, self._value(value)))
            case ast.AugAssign(target=ast.Subscript() as place, op=op, value=value):
                left = self._element(place)
                self._store_element(place, self._binary(node, op, left, self._value(value)))
            case ast.If(test=test, body=body, orelse=orelse):
                self._if(test, body, orelse)
            case ast.While(test=test, body=body):
                self._while(test, body)
            case ast.For(target=ast.Name(id=name), iter=ast.Call(func=ast.Name(id="range"), args=bounds)) if (
                1 <= len(bounds) <= 3
            ):
                self._for(name, bounds, node.body)
            case ast.Continue():
                self._jump(self.loops[-1].again)
            case ast.Break():
                self._jump(self.loops[-1].after)
            case ast.Return(value=value):
                self._return(node, value)
            case _:
                raise self._refusal(node, "a statement outside the language")

    def _assert(self, test: ast.expr, number: int) -> None:
        holds = self._as(self._value(test), "bool")
        after = self._label()
        self._emit(f'br i1 {holds.text}, label %{after}, label %failure, !prof !{{!"branch_weights", i32 2000, i32 1}}')
        self.assertions[self.block] = number
        self._begin(after)

    def _failure(self) -> None:
        """Emit the block for false assertions. It keeps the first number, since later ones may be consequences."""
        self._begin("failure")
        sources = ", ".join(f"[ {number}, %{block} ]" for block, number in self.assertions.items())
        latest = self._new(f"phi i64 {sources}")
        earlier = self._new("load i64, ptr %p._failed")
        is_first = self._new(f"icmp slt i64 {earlier}, 0")
        first = self._new(f"select i1 {is_first}, i64 {latest}, i64 {earlier}")
        self._emit(f"store i64 {first}, ptr %p._failed")
        self._emit(f"ret {self.signature.machine} zeroinitializer" if self.signature.results else "ret void")

    def _store_all(self, node: ast.stmt, targets: list[ast.expr], values: list[Operand]) -> None:
        names = [target.id for target in targets if isinstance(target, ast.Name)]
        if len(names) != len(targets) or len(names) != len(values):
            raise self._refusal(node, "as many names as values")
        for name, value in zip(names, values, strict=True):
            self._store(name, value)

    def _return(self, node: ast.Return, value: ast.expr | None) -> None:
        parts: list[ast.expr] = []
        if value is not None:
            parts = value.elts if isinstance(value, ast.Tuple) else [value]
        if len(parts) != len(self.signature.results):
            raise self._refusal(node, "not what the function gives")
        values = [self._as(self._value(part), kind) for part, kind in zip(parts, self.signature.results, strict=True)]
        if not values:
            self._emit("ret void")
        elif len(values) == 1:
            self._emit(f"ret {MACHINE[values[0].type]} {values[0].text}")
        else:
            aggregate = "poison"
            for index, operand in enumerate(values):
                inserted = (
                    f"insertvalue {self.signature.machine} {aggregate}, {MACHINE[operand.type]} {operand.text}, {index}"
                )
                aggregate = self._new(inserted)
            self._emit(f"ret {self.signature.machine} {aggregate}")
        self.dead = True

    def _if(self, test: ast.expr, body: list[ast.stmt], orelse: list[ast.stmt]) -> None:
        then, other, after = self._label(), self._label(), self._label()
        self._branch(test, then, other if orelse else after)
        self._begin(then)
        self._body(body)
        reached = not self.dead or not orelse
        self._jump(after)
        if orelse:
            self._begin(other)
            self._body(orelse)
            reached = reached or not self.dead
            self._jump(after)
        if reached:
            self._begin(after)

    def _while(self, test: ast.expr, body: list[ast.stmt]) -> None:
        header, inside, after = self._label(), self._label(), self._label()
        self._jump(header)
        self._begin(header)
        self._branch(test, inside, after)
        self._begin(inside)
        self.loops.append(Loop(header, after))
        self._body(body)
        self.loops.pop()
        self._jump(header)
        self._begin(after)

    def _for(self, name: str, bounds: list[ast.expr], body: list[ast.stmt]) -> None:
        values = [self._as(self._value(bound), "int").text for bound in bounds]
        first, last = ("0", values[0]) if len(values) == 1 else values[:2]
        step = values[2] if len(values) == 3 else "1"
        if not step.isdigit() or step == "0":
            raise self._refusal(bounds[2], "a step is a number in the text, above 0")
        header, inside, increment, after = self._label(), self._label(), self._label(), self._label()
        self.places.append(f"  %c.{header} = alloca i64")
        self._emit(f"store i64 {first}, ptr %c.{header}")
        self._jump(header)
        self._begin(header)
        counter = self._new(f"load i64, ptr %c.{header}")
        self._emit(f"br i1 {self._new(f'icmp slt i64 {counter}, {last}')}, label %{inside}, label %{after}")
        self._begin(inside)
        self._store(name, Operand("int", counter))
        self.loops.append(Loop(increment, after))
        self._body(body)
        self.loops.pop()
        self._jump(increment)
        self._begin(increment)
        self._emit(f"store i64 {self._new(f'add nsw i64 {counter}, {step}')}, ptr %c.{header}")
        self._jump(header)
        self._begin(after)
