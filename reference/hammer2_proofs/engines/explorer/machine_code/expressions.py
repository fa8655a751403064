"""Compile expressions, conditions, calls and vector elements.

Each method emits LLVM instructions, and an ``Operand`` names the result. Numbers have 64 bits. Division needs extra
instructions, because LLVM's rounds towards zero where Python's rounds down.
"""

import ast
import re

from hammer2_proofs.engines.explorer.machine_code import language
from hammer2_proofs.engines.explorer.machine_code.emitting import Emitting
from hammer2_proofs.engines.explorer.machine_code.language import ELEMENTS, MACHINE, NUMBER, SIGNED, Operand, Signature

SIMPLE = {ast.Add: "add", ast.Sub: "sub", ast.Mult: "mul", ast.BitAnd: "and", ast.BitOr: "or", ast.BitXor: "xor"}
ORDERS = {ast.Eq: "eq", ast.NotEq: "ne", ast.Lt: "lt", ast.LtE: "le", ast.Gt: "gt", ast.GtE: "ge"}
ATOMIC_OPERANDS = {"acquire": 0, "release": 1, "fetch_add": 1, "claim": 1}


class Expressions(Emitting):
    """Compiles expressions."""

    def _value(self, node: ast.expr) -> Operand:
        match node:
            case ast.Constant(value=bool() as flag):
                return Operand("bool", str(flag).lower())
            case ast.Constant(value=int() as number):
                return Operand(NUMBER, str(number))
            case ast.Name():
                return self._load(node)
            case ast.Subscript():
                return self._element(node)
            case ast.BinOp(left=left, op=op, right=right):
                first = self._value(left)
                return self._binary(node, op, first, self._value(right))
            case ast.UnaryOp(op=ast.USub(), operand=ast.Constant(value=int() as number)):
                return Operand(NUMBER, str(-number))
            case ast.UnaryOp(op=ast.USub(), operand=operand):
                return self._binary(node, ast.Sub(), Operand(NUMBER, "0"), self._value(operand))
            case ast.UnaryOp(op=ast.Invert(), operand=operand):
                return self._binary(node, ast.BitXor(), self._value(operand), Operand(NUMBER, "-1"))
            case ast.UnaryOp(op=ast.Not(), operand=operand):
                value = self._as(self._value(operand), "bool")
                return Operand("bool", self._new(f"xor i1 {value.text}, true"))
            case ast.BoolOp():
                return self._truth(node)
            case ast.Compare(left=left, ops=[order], comparators=[right]):
                return self._compare(node, self._value(left), ORDERS[type(order)], self._value(right))
            case ast.Call():
                results = self._call(node)
                if len(results) != 1:
                    raise self._refusal(node, "one value is wanted")
                return results[0]
            case _:
                raise self._refusal(node, "an expression outside the language")

    def _truth(self, node: ast.BoolOp) -> Operand:
        """Compile ``and`` or ``or`` with short-circuit evaluation."""
        yes, no, after = self._label(), self._label(), self._label()
        self._branch(node, yes, no)
        self._begin(yes)
        self._jump(after)
        self._begin(no)
        self._jump(after)
        self._begin(after)
        return Operand("bool", self._new(f"phi i1 [ true, %{yes} ], [ false, %{no} ]"))

    def _branch(self, test: ast.expr, then: str, otherwise: str) -> None:
        """Emit a conditional branch."""
        match test:
            case ast.UnaryOp(op=ast.Not(), operand=operand):
                self._branch(operand, otherwise, then)
            case ast.BoolOp(op=op, values=values):
                for value in values[:-1]:
                    next_operand = self._label()
                    self._branch(
                        value, *((next_operand, otherwise) if isinstance(op, ast.And) else (then, next_operand))
                    )
                    self._begin(next_operand)
                self._branch(values[-1], then, otherwise)
            case _:
                flag = self._as(self._value(test), "bool")
                self._emit(f"br i1 {flag.text}, label %{then}, label %{otherwise}")
                self.dead = True

    def _compare(self, node: ast.expr, left: Operand, order: str, right: Operand) -> Operand:
        kind = self._common(node, left, right)
        if order not in ("eq", "ne"):
            order = ("s" if kind == "int" else "u") + order  # as a signed bit, True would be -1
        operands = f"{self._as(left, kind).text}, {self._as(right, kind).text}"
        return Operand("bool", self._new(f"icmp {order} {MACHINE[kind]} {operands}"))

    def _common(self, node: ast.AST, left: Operand, right: Operand) -> str:
        kinds = {left.type, right.type} - {NUMBER}
        if len(kinds) > 1:
            raise self._refusal(node, f"{left.type} and {right.type}")
        return kinds.pop() if kinds else "int"

    def _binary(self, node: ast.AST, op: ast.operator, left: Operand, right: Operand) -> Operand:
        kind = self._common(node, left, right)
        if kind == "bool":
            raise self._refusal(node, "no arithmetic with bools")
        left_text = left.text
        right_text = right.text
        match op:
            case ast.LShift():
                text = self._new(f"shl i64 {left_text}, {right_text}")
            case ast.RShift():
                text = self._new(f"{'lshr' if kind == 'u64' else 'ashr'} i64 {left_text}, {right_text}")
            case ast.FloorDiv() | ast.Mod():
                text = self._divided(isinstance(op, ast.Mod), kind, left_text, right_text)
            case _ if type(op) in SIMPLE:
                text = self._new(f"{SIMPLE[type(op)]} i64 {left_text}, {right_text}")
            case _:
                raise self._refusal(node, "an operator outside the language")
        return Operand(kind, text)

    def _divided(self, remainder: bool, kind: str, dividend: str, divisor: str) -> str:
        """Compile // or % with floor semantics. The divisor is never 0."""
        if divisor.isdigit() and int(divisor).bit_count() == 1:
            if remainder:
                return self._new(f"and i64 {dividend}, {int(divisor) - 1}")
            return self._new(f"{'lshr' if kind == 'u64' else 'ashr'} i64 {dividend}, {int(divisor).bit_length() - 1}")
        if kind == "u64":
            return self._new(f"{'urem' if remainder else 'udiv'} i64 {dividend}, {divisor}")
        rest = self._new(f"srem i64 {dividend}, {divisor}")
        signs_differ = self._new(f"icmp slt i64 {self._new(f'xor i64 {rest}, {divisor}')}, 0")
        rounds_down = self._new(f"and i1 {signs_differ}, {self._new(f'icmp ne i64 {rest}, 0')}")
        if remainder:
            return self._new(f"select i1 {rounds_down}, i64 {self._new(f'add i64 {rest}, {divisor}')}, i64 {rest}")
        quotient = self._new(f"sdiv i64 {dividend}, {divisor}")
        return self._new(f"select i1 {rounds_down}, i64 {self._new(f'sub i64 {quotient}, 1')}, i64 {quotient}")

    # ------------------------------------------------------------------ calls

    def _call(self, node: ast.Call) -> list[Operand]:
        match node:
            case ast.Call(func=ast.Name(id="int"), args=[inner]):
                value = self._value(inner)
                if value.type == "bool":
                    return [Operand("int", self._new(f"zext i1 {value.text} to i64"))]
                return [Operand("int", value.text)]
            case ast.Call(func=ast.Name(id="u64"), args=[inner]):
                return [Operand("u64", self._value(inner).text)]
            case ast.Call(ast.Name(id="fits"), [ast.BinOp(left, ast.Add() | ast.Sub() | ast.Mult() as op, right)]):
                operands = ", ".join(f"i64 {self._as(self._value(part), 'int').text}" for part in (left, right))
                pair = self._new(f"call {{i64, i1}} @llvm.s{SIMPLE[type(op)]}.with.overflow.i64({operands})")
                overflow = self._new(f"extractvalue {{i64, i1}} {pair}, 1")
                return [Operand("bool", self._new(f"xor i1 {overflow}, true"))]
            case ast.Call(func=ast.Name(id="popcount"), args=[inner]):
                return [Operand("int", self._new(f"call i64 @llvm.ctpop.i64(i64 {self._value(inner).text})"))]
            case ast.Call(func=ast.Name(id=("max" | "min") as name), args=[_, _] as both):
                left_text, right_text = (self._as(self._value(part), "int").text for part in both)
                return [Operand("int", self._new(f"call i64 @llvm.s{name}.i64(i64 {left_text}, i64 {right_text})"))]
            case ast.Call(func=ast.Name(id=("gather" | "spread") as name), args=[inner, ast.Constant(value=int(mask))]):
                return [Operand("u64", self._moved(name, self._as(self._value(inner), "u64").text, mask))]
            case ast.Call(func=ast.Name(id="prefetch"), args=[ast.Name() as vector, index]):
                place, _ = self._place(ast.Subscript(vector, index, ast.Load()))
                self._emit(f"call void @llvm.prefetch.p0(ptr {place}, i32 0, i32 3, i32 1)")
                return []
            case ast.Call(ast.Name(id=name), [vector, index, *rest]) if ATOMIC_OPERANDS.get(name) == len(rest):
                return self._atomic(name, ast.Subscript(vector, index, ast.Load()), rest)
            case ast.Call(func=ast.Name(id=name)) if name in self.signatures:
                return self._called(node, name, self.signatures[name])
            case _:
                raise self._refusal(node, "a call of nothing that came before")

    def _atomic(self, name: str, target: ast.Subscript, operands: list[ast.expr]) -> list[Operand]:
        """Compile an atomic operation on an element of a vector."""
        place, kind = self._place(target)
        if "shared" not in language.marks_of(self.node) or kind in SIGNED:
            raise self._refusal(target, "an atomic operation needs @shared, and no values")
        element, read = ELEMENTS[kind]
        pointer = f"ptr {place}"
        aligned = f"align {int(element[1:]) // 8}"
        if name == "acquire":
            return [self._widened(kind, self._new(f"load atomic {element}, {pointer} acquire, {aligned}"))]
        value = f"{element} {self._narrowed(kind, self._as(self._value(operands[0]), read).text)}"
        if name == "release":
            self._emit(f"store atomic {value}, {pointer} release, {aligned}")
            return []
        if name == "fetch_add":
            return [self._widened(kind, self._new(f"atomicrmw add {pointer}, {value} acq_rel"))]
        pair = self._new(f"cmpxchg {pointer}, {element} 0, {value} acq_rel acquire")
        return [Operand("bool", self._new(f"extractvalue {{{element}, i1}} {pair}, 1"))]

    def _moved(self, name: str, value: str, mask: int) -> str:
        """Compile gather or spread with a constant mask."""
        if language.MOVES_BITS:
            instruction = {"gather": "pext", "spread": "pdep"}[name]
            return self._new(f"call i64 @llvm.x86.bmi.{instruction}.64(i64 {value}, i64 {mask})")
        result = "0"
        low = 0
        for run in re.finditer("1+", f"{mask:b}"[::-1]):
            ones = 2 ** len(run[0]) - 1
            if name == "gather":
                part = self._new(f"and i64 {self._new(f'lshr i64 {value}, {run.start() - low}')}, {ones << low}")
            else:
                part = self._new(f"and i64 {self._new(f'shl i64 {value}, {run.start() - low}')}, {ones << run.start()}")
            result = self._new(f"or i64 {result}, {part}")
            low += len(run[0])
        return result

    def _called(self, node: ast.Call, name: str, signature: Signature) -> list[Operand]:
        if len(node.args) != len(signature.parameters):
            raise self._refusal(node, "not as many arguments as it takes")
        arguments: list[str] = []
        given: set[str] = set()
        for argument, (_, kind) in zip(node.args, signature.parameters, strict=True):
            if kind in ELEMENTS:
                fitting = {kind, "values"} if kind == "words" else {kind}
                vector, address = self._vector(argument)
                if self.vectors.get(vector) not in fitting:
                    raise self._refusal(argument, f"{kind} are wanted")
                if vector in given:
                    raise self._refusal(argument, "a vector given twice")
                given.add(vector)
                arguments.append(f"ptr {address}")
            else:
                value = self._as(self._value(argument), kind)
                arguments.append(f"{MACHINE[kind]} {value.text}")
        call = f"call {signature.machine} @{name}({', '.join(arguments)})"
        if not signature.results:
            self._emit(call)
            return []
        result = self._new(call)
        if len(signature.results) == 1:
            return [Operand(signature.results[0], result)]
        return [
            Operand(kind, self._new(f"extractvalue {signature.machine} {result}, {index}"))
            for index, kind in enumerate(signature.results)
        ]

    # ------------------------------------------------------------------ vectors

    def _vector(self, node: ast.expr) -> tuple[str, str]:
        """Return the name and address of an argument ``v`` or ``v[start:]``; empty strings for anything else."""
        match node:
            case ast.Name(id=name):
                return name, f"%p.{name}"
            case ast.Subscript(ast.Name() as vector, ast.Slice(ast.expr() as start, None, None)):
                return vector.id, self._place(ast.Subscript(vector, start, ast.Load()))[0]
        return "", ""

    def _place(self, node: ast.Subscript) -> tuple[str, str]:
        """Return the address of an element, and the type of its vector."""
        if not isinstance(node.value, ast.Name) or node.value.id not in self.vectors:
            raise self._refusal(node, "no vector")
        kind = self.vectors[node.value.id]
        index = self._value(node.slice)
        if index.type not in ("int", "u64", NUMBER):
            raise self._refusal(node, "an index is a number")
        element = ELEMENTS[kind][0]
        return self._new(f"getelementptr inbounds {element}, ptr %p.{node.value.id}, i64 {index.text}"), kind

    def _element(self, node: ast.Subscript) -> Operand:
        place, kind = self._place(node)
        return self._widened(kind, self._new(f"load {ELEMENTS[kind][0]}, ptr {place}"))

    def _narrowed(self, kind: str, value: str) -> str:
        element = ELEMENTS[kind][0]
        return value if element == "i64" else self._new(f"trunc i64 {value} to {element}")

    def _widened(self, kind: str, value: str) -> Operand:
        element, read = ELEMENTS[kind]
        if element != "i64":
            value = self._new(f"{'sext' if kind in SIGNED else 'zext'} {element} {value} to i64")
        return Operand(read, value)

    def _store_element(self, node: ast.Subscript, value: Operand) -> None:
        place, kind = self._place(node)
        element, read = ELEMENTS[kind]
        if value.type == "bool":
            value = Operand("int", self._new(f"zext i1 {value.text} to i64"))
        text = self._as(value, read).text
        self._emit(f"store {element} {self._narrowed(kind, text)}, ptr {place}")
