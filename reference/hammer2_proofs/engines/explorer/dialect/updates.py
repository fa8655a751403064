"""Translate ``s = ...`` and ``return ...`` into stores to the state's vector.

Updating in place is equivalent because the new state always replaces the old one under the same name. Code that needs
the old state afterwards is refused.
"""

import ast
import inspect
from typing import NamedTuple

from hammer2_cluster.core.outcomes import deref
from hammer2_models.transition_system import replaced
from hammer2_proofs.engines.explorer.dialect.loops import Loops
from hammer2_proofs.engines.explorer.dialect.syntax import bound_names, mentions
from hammer2_proofs.engines.explorer.dialect.terms import Scope
from hammer2_proofs.engines.explorer.layout import FieldOverflow


class Store(NamedTuple):
    """A pending store to the state's vector. Its value is a name or literal, so other stores do not change it."""

    slot: str
    value: str
    flag: bool


class Updates(Loops):
    """Translates expressions whose value is an updated state."""

    def _update(self, scope: Scope, node: ast.expr) -> None:
        """Emit the stores that turn the vector into the new state."""
        match node:
            case ast.Name(id=name) if name == scope.state:
                return
            case ast.Call(func=ast.Attribute(value=inner, attr="_replace"), args=[], keywords=keywords):
                if not isinstance(inner, ast.Name) and any(mentions(keyword, scope.state) for keyword in keywords):
                    raise scope.refusal(node, "the old state is read after a change; assign the changed state first")
                self._update(scope, inner)
                self._replace(scope, node, keywords)
            case ast.Call(func=ast.Name(id=name)) if self._result_kind(scope, name) == "state":
                if self._callee(scope, node).result.guarded:
                    raise scope.refusal(node, "a guarded change must be returned as it is")
                scope.emit(self._call(scope, node))
            case _:
                raise scope.refusal(node, "a state may only be changed by _replace or by a function of the dialect")

    def _result_kind(self, scope: Scope, name: str) -> str:
        function = scope.constants.get(name)
        if not inspect.isfunction(function) or function is replaced:
            return ""
        return self.function(function).result.kind

    def _replace(self, scope: Scope, node: ast.Call, keywords: list[ast.keyword]) -> None:
        stores: list[Store] = []
        later: list[ast.keyword] = []
        for keyword in keywords:
            name = keyword.arg or ""
            if name in self.layout.tuples:
                later.append(keyword)
                continue
            if name not in self.layout.scalar_slots:
                raise scope.refusal(node, f"the state has no field {name}")
            value = self._scalar(scope, keyword.value)
            if value.flag != ((self.state_class, name) in self.layout.flags):
                raise scope.refusal(keyword.value, f"{name} is an int here and a bool there")
            stores.append(Store(str(self.layout.scalar_slots[name]), scope.hoisted(value.text), value.flag))
        # An elementwise update stores immediately, so it comes last, and at most one is allowed.
        later.sort(key=self._is_elementwise)
        if sum(map(self._is_elementwise, later)) > 1:
            raise scope.refusal(node, "two tuples of records rebuilt in one step")
        for keyword in later:
            name = keyword.arg or ""
            match keyword.value:
                case ast.Call(func=ast.Name(id="tuple"), args=[ast.GeneratorExp(elt=element, generators=[loop])]):
                    self._elementwise(scope, keyword, name, element, loop)
                case _:
                    stores += self._replacements(scope, name, keyword.value)
        self._store(scope, node, stores)

    @staticmethod
    def _store(scope: Scope, node: ast.AST, stores: list[Store]) -> None:
        """Emit stores, with one assertion that all their values fit in the vector's 16 signed bits."""
        numbers = [store.value for store in stores if not store.flag]
        offsets = [f"{number} + {2**15}" for number in numbers if not number.isdigit() or int(number) >= 2**15]
        if offsets:
            error = FieldOverflow(scope.refusal(node, "a field's value needs more than 16 bits").message)
            scope.require(f"u64({' | '.join(offsets)}) < {2**16}", error)
        for store in stores:
            scope.emit(f"{scope.state}[{store.slot}] = {store.value}")

    def _replacements(self, scope: Scope, name: str, node: ast.expr) -> list[Store]:
        """Return the stores for nested calls of ``replaced``, after emitting the code for their values."""
        match node:
            case ast.Call(ast.Name(id=function), [inner, index, record]) if scope.constants.get(function) is replaced:
                earlier = [] if self._own(scope, name, inner) else self._replacements(scope, name, inner)
                position = self._index(scope, index, len(self.layout.tuples[name]))
                # An earlier replacement may be at the same index, and then even an old value must be stored.
                return earlier + self._record_stores(scope, name, position, record, only_changed=not earlier)
            case _:
                raise scope.refusal(node, "records are changed either by replaced(...) or by tuple(... for ...)")

    def _record_stores(
        self, scope: Scope, name: str, position: str, node: ast.expr, *, only_changed: bool
    ) -> list[Store]:
        value = self._record(scope, node)
        if value.record is not self.layout.records[name]:
            raise scope.refusal(node, f"{name} holds no {value.record.__name__}")
        stores = []
        for field_name, text in value.fields.items():
            slot = self._slot(name, field_name, position)
            if only_changed and text in (f"{scope.state}[{slot}]", f"({scope.state}[{slot}] != 0)"):
                continue
            stores.append(Store(slot, scope.hoisted(text), (value.record, field_name) in self.layout.flags))
        return stores

    @staticmethod
    def _is_elementwise(keyword: ast.keyword) -> bool:
        return (
            isinstance(keyword.value, ast.Call)
            and keyword.value.args[:1] != []
            and isinstance(keyword.value.args[0], ast.GeneratorExp)
        )

    def _own(self, scope: Scope, name: str, node: ast.expr) -> bool:
        match node:
            case ast.Attribute(value=ast.Name(id=state), attr=attribute):
                return state == scope.state and attribute == name
            case _:
                return False

    def _elementwise(
        self, scope: Scope, keyword: ast.keyword, name: str, element: ast.expr, loop: ast.comprehension
    ) -> None:
        inner = loop.iter.args[0] if isinstance(loop.iter, ast.Call) and loop.iter.args else loop.iter
        if loop.ifs or not self._own(scope, name, inner):
            raise scope.refusal(keyword.value, "every record of the state is replaced, by its own new value")
        scalars = {id(part.value) for part in ast.walk(element) if isinstance(part, ast.Attribute)}
        for part in ast.walk(element):
            whole = isinstance(part, ast.Name) and part.id == scope.state and id(part) not in scalars
            if whole or (isinstance(part, ast.Attribute) and self._own(scope, name, part)):
                raise scope.refusal(element, "a record's new value may depend on itself and on scalars only")
        if bound_names(loop.target) & scope.assigned:
            raise scope.refusal(loop.target, "a generator's variable hides another variable")
        # The loop can be emitted now: it reads only its own record, and scalars are stored after it.
        before = scope.flow
        index = deref(self._loop(scope, loop.target, loop.iter))
        scope.depth += 1
        self._store(scope, element, self._record_stores(scope, name, index, element, only_changed=False))
        scope.depth -= 1
        scope.flow = before
