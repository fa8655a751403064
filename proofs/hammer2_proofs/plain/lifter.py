"""The lifter for the plain port, which adds objects, lists and assignments to fields to the dialect.

A function whose value is used must be pure. A *procedure* may assign to fields, and may call other procedures.
Statements are lifted in the order of the program, each under its path condition. So an assignment becomes
``field = value if path else field``, and a later read takes that.
"""

import ast
import inspect
from collections.abc import Callable, Collection, Mapping, Sequence
from types import FunctionType
from typing import Any

from hammer2_proofs.engines.smt import values
from hammer2_proofs.engines.smt.expressions import BINARY, Here, Names, Provided
from hammer2_proofs.engines.smt.lift import Flow, Lifter, Stand
from hammer2_proofs.engines.smt.source import Source
from hammer2_proofs.engines.smt.values import Members, Optional, Truth, Undefined, Unliftable, Value
from hammer2_proofs.plain.forms import DROPPED, rewritten_source
from hammer2_proofs.plain.objects import Array, Either, Instance, Reference, Sorted
from hammer2_spec.vocabulary import MAXCLUSTER


def _may_hold_a_set(value: object) -> bool:
    return isinstance(value.value if isinstance(value, Optional) else value, Members | tuple)


class PortLifter(Lifter):
    """Lifts the functions and procedures of the plain port."""

    def __init__(self, stubs: Mapping[Callable[..., object], Stand]) -> None:
        super().__init__(stubs)
        self.with_proved_contracts: set[Callable[..., object]] = set()
        """A call of one of these functions is that of its body, because no contract of it can fail."""
        self._assignable: Collection[str] = ()
        self._assigned: dict[tuple[Instance, str], Value] = {}

    @property
    def lifted(self) -> list[Source]:
        """The functions that have been lifted."""
        return [*self._sources.values()]

    def perform(self, procedure: Callable[..., object], arguments: Sequence[Value], assignable: Collection[str]) -> Any:
        """Return copies of the arguments as a procedure leaves them, and the condition that it raises nothing."""
        source, cache, earlier = self._source(procedure), self._call_cache, len(self.demanded)
        self._assignable = assignable
        try:
            given = inspect.signature(source.function).bind(*arguments)
            given.apply_defaults()
            self._run(source, given.arguments)
            copies = tuple(map(self._copy, arguments))
        finally:
            self._assignable, self._assigned, self._call_cache = (), {}, cache
        return copies, self._defined_since(earlier)

    def read(self, reference: Reference, field: str) -> Value:
        """Return the present value of a field."""
        if isinstance(reference, Either):
            sides = self.read(reference.if_true, field), self.read(reference.if_false, field)
            return values.choose(reference.condition, *sides)
        [(_, instance)] = reference.targets()
        if field not in instance.fields:
            raise Unliftable(f"the proof gives {instance!r} no field {field!r} here")
        return self._assigned.get((instance, field), instance.fields[field])

    def _copy(self, value: Value) -> Value:
        match value:
            case Instance(class_name, fields):
                return Instance(class_name, {field: self._copy(self.read(value, field)) for field in fields})
            case Optional(none, inner):
                return Optional(none, self._copy(inner))
            case Array(entries, length):
                return Array(tuple(map(self._copy, entries)), length)
        return value

    # ------------------------------------------------------------ functions

    def _source(self, function: Callable[..., object]) -> Source:
        if function not in self._sources:
            self._sources[function] = rewritten_source(function)
        return self._sources[function]

    def look_up(self, node: ast.Name, here: Here) -> Value | Callable[..., object]:
        """Also resolve ``sorted``, and a function whose contracts are proved."""
        if node.id == "sorted" and node.id not in {*here.source.locals, *here.names, *here.source.function.__globals__}:
            return sorted
        found = super().look_up(node, here)
        if isinstance(found, FunctionType) and hasattr(found, "__wrapped__"):
            if found not in self.with_proved_contracts:
                raise here.source.refuse(node, f"a call of {node.id}, whose decorators are not proved before it")
            return self._source(found).function
        return found

    def _follow(
        self, function: FunctionType, arguments: Mapping[str, Value | FunctionType], here: Here
    ) -> Value | Provided:
        assignable, self._assignable = self._assignable, ()  # this call is lifted without its path, and cached
        try:
            return super()._follow(function, arguments, here)
        finally:
            self._assignable = assignable

    def _perform_call(self, call: ast.Call, here: Here) -> None:
        """Lift a call that is a statement, under the caller's path condition."""
        function = self.look_up(call.func, here) if isinstance(call.func, ast.Name) else None
        if not isinstance(function, FunctionType):
            raise Unliftable(f"a call of {ast.unparse(call.func)} as a statement")
        if function in self._call_stack:
            raise Unliftable(f"recursion: {function.__name__} calls itself")
        source = self._source(function)
        defaults = dict(zip(reversed(source.parameters), reversed(function.__defaults__ or ()), strict=False))
        arguments = defaults | self._arguments(call, source.parameters, here, [*defaults])
        self._call_stack.append(function)
        try:
            self._block(source.tree.body, Here(source, arguments, here.path))
        finally:
            self._call_stack.pop()

    # ------------------------------------------------------------ assignments

    def _statement(self, node: ast.stmt, here: Here) -> Flow:
        match node:
            case ast.Assign(targets=[ast.Name(id=name)], value=ast.Call() as call) if name == DROPPED:
                self._perform_call(call, here)
                return Flow(True, here.names)
            case ast.Assign(targets=[target], value=expression):
                return Flow(True, self._assign(target, self.value(expression, here), here))
            case ast.AugAssign(target=ast.Attribute() as target, op=op, value=expression) if type(op) in BINARY:
                before = self.value(target, here)
                after = BINARY[type(op)](before, self.value(expression, here), self.demand(node, here))
                names = self._assign(target, after, here)
                return Flow(True, self._without_aliases(names) if isinstance(before, Members) else names)
        return super()._statement(node, here)

    def _assign(self, target: ast.expr, value: Value, here: Here) -> Names:
        """Assign to variables and fields from left to right, and return all variables."""
        match target:
            case ast.Tuple(elts=targets) if isinstance(value, tuple) and len(value) == len(targets):
                for inner_target, part in zip(targets, value, strict=True):
                    here = here.binding(self._assign(inner_target, part, here))
                return here.names
            case ast.Attribute(value=expression, attr=field):
                for when, instance in self._dereferenced(self.value(expression, here), target, here).targets():
                    if f"{instance.class_name}.{field}" not in self._assignable:
                        raise Unliftable(f"an assignment to the field {field!r} of {instance!r}, which must stay")
                    is_assigned = values.conjunction(*here.path, when)
                    self._assigned[instance, field] = values.choose(is_assigned, value, self.read(instance, field))
                self._call_cache = {}  # its results are for the earlier fields
                return here.names
        return here.binding(self.bind(target, value, here.source)).names

    def _without_aliases(self, names: Names) -> Names:
        """A set has changed in place. Any variable with a set may be that very one, so it may not be used again."""
        if len(self._call_stack) > 1:
            raise Unliftable("changes a set in place, which the caller may have too: write field = field ...")
        return {name: value for name, value in names.items() if not _may_hold_a_set(value)}

    # ------------------------------------------------------------ objects and lists

    def _dereferenced(self, pointer: Value, node: ast.expr, here: Here) -> Reference:
        optional = values.optional(pointer)
        self.demand(node, here)(values.negation(optional.none), "an attribute of None")
        if optional.none is True:
            raise Undefined
        if not isinstance(optional.value, Reference):
            raise Unliftable(f"an assignment to a field of {values.kind(optional.value)}")
        return optional.value

    def _field(self, owner: Value, node: ast.Attribute, here: Here) -> Value:
        if isinstance(values.optional(owner).value, Reference):
            return self.read(self._dereferenced(owner, node, here), node.attr)
        return super()._field(owner, node, here)

    def _element(self, sequence: Value, index: Value, demand: values.Demand) -> Value:
        if isinstance(sequence, Array):
            demand(values.less(index, sequence.length, demand), "an index beyond the end of a list")
            sequence = sequence.entries
        return super()._element(sequence, index, demand)

    def items(self, node: ast.expr, here: Here, *, ordered: bool = False) -> list[tuple[Truth, Value]]:
        """Also iterate over a list, its ``enumerate``, and the ``range`` of a number of slots."""
        match node:
            case ast.Call(func=ast.Name(id="enumerate" | "range") as name, args=[argument], keywords=[]):
                function, value = self.look_up(name, here), self.value(argument, here)
                if function is enumerate and isinstance(value, Array):
                    return [(exists, (slot, entry)) for slot, (exists, entry) in enumerate(value.items())]
                if function is range and values.is_number(value) and not isinstance(value, int):
                    demand = self.demand(node, here)
                    demand(values.less_or_equal(value, MAXCLUSTER, demand), "a range beyond the last slot")
                    return [(values.less(slot, value, demand), slot) for slot in range(MAXCLUSTER)]
            case ast.Call(func=ast.Name(id="enumerate" | "range" | "zip")) | ast.GeneratorExp():
                pass
            case _ if isinstance(value := self.value(node, here), Array | Sorted):
                return value.items()
        return super().items(node, here, ordered=ordered)

    def _aggregate(self, function: object, argument: ast.expr, here: Here) -> Value:
        if function in (len, set, sorted) and not isinstance(argument, ast.GeneratorExp):
            match self.value(argument, here):
                case Array(_, length) if function is len:
                    return length
                case (Members() as members) | Sorted(members):
                    if function is len:
                        return self.size_of(members)
                    return members if function is set else Sorted(members)
        return super()._aggregate(function, argument, here)

    def size_of(self, members: Members) -> Value:
        """Return the number of elements of a set."""
        return values.count([is_member for _, is_member in sorted(members.holds.items())])
