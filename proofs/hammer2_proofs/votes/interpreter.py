"""The interpreter for the votes. It hides what the arguments leave out, and gives equal calls equal conditions."""

import operator
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from types import FunctionType
from typing import Any, NamedTuple

from hammer2_proofs.interpreter.circuit import FALSE, TRUE, Condition, both
from hammer2_proofs.interpreter.comparisons import Relation
from hammer2_proofs.interpreter.messages import Messages
from hammer2_proofs.interpreter.runs import FailingPath
from hammer2_proofs.interpreter.values import (
    CONSTANT,
    Choice,
    Items,
    Number,
    Value,
    Word,
    any_of,
    guarded,
    has_identity,
    identity,
    is_object,
    kind_of,
    merged,
    options,
)
from hammer2_proofs.interpreter.visits import Visits
from hammer2_proofs.port.folder import Port
from hammer2_proofs.votes.sizes import Sizes
from hammer2_spec.vocabulary import MAXCLUSTER, BrefType, PfsType


class _Impure(Exception):
    """A call is about to change something that it has not made."""


class _Call(NamedTuple):
    names: dict[str, Value]
    """They are kept, because a key has their addresses."""
    results: Items
    failing_paths: list[FailingPath]
    read: set[int]
    visits: Visits


class VoteInterpreter(Messages):
    """A pure call runs apart from its caller's path. So a lemma about it applies to each later call, literally."""

    def __init__(self, port: Port, stubs: Mapping[Any, Callable[..., Value]], *, hides_parents: bool) -> None:
        super().__init__(stubs, port.counters())
        self._port, self._hides_parents = port, hides_parents
        self.sizes = Sizes({})
        self._impure: set[FunctionType] = set()
        self._results: dict[object, _Call] = {}
        self._has_changed_an_argument = False

    def abstract_sizes(self, roles: Value) -> None:
        """Name the roles of the nodes, before any size is taken."""
        is_master = [both(when, self.compare(operator.eq, role, PfsType.MASTER)) for when, role in self.items(roles)]
        self.sizes = Sizes(dict(enumerate(is_master)))

    def length(self, leaf: Value) -> Value:
        """The size of a set of slots is an unknown."""
        if kind_of(leaf) is set and all(type(slot) is int and 0 <= slot < MAXCLUSTER for _, slot in leaf.entries):
            return Number(self.sizes.of({slot: when for when, slot in self.items(leaf)}))
        return super().length(leaf)

    def is_argument(self, leaf: Value) -> bool:
        """Return whether an object or a container is older than all calls."""
        return has_identity(leaf) and id(leaf) not in self._births

    def field(self, name: str, owner: Value) -> Value:
        """Only ``owner_of`` may read a parent, so the other theorems hold at any depth."""
        if name == "parent" and self._hides_parents:
            self.refuse("only owner_of may read a parent; call that instead")
        return super().field(name, owner)

    def owner(self, chain: Value, *others: Value) -> Value:
        """Stand for ``owner_of``. The parent of an argument stands for the owner, however far above that is."""

        def of_leaf(leaf: Value) -> Value:
            is_indirect = self.compare(operator.eq, self.attribute(self.field("bref", leaf), "type"), BrefType.INDIRECT)
            if not self.is_argument(leaf):
                self.refuse("the owner of a chain that is no argument; pass owner_of only a chain of the arguments")
            above = guarded(is_indirect, [option for option in options(leaf.parent) if option[1] is not None])
            return merged([*above, (-any_of(above), leaf)])

        return self.refuse("a second parameter of owner_of; remove it") if others else self.each(of_leaf, chain)

    def _compare(self, relation: Relation, one: Value, other: Value) -> Condition:
        """Only this could show a pure function which objects its arguments share."""
        if has_identity(one) and has_identity(other) and (relation is operator.is_ or is_object(one)):
            if self._port.has(self.frame.file):
                self.refuse("a vote may not ask whether two objects are the same; compare their slots")
        return super()._compare(relation, one, other)

    def changing(self, value: Value, part: str = "") -> Condition:
        """After a change to an argument, the stored results are out of date."""
        when = super().changing(value, part)
        self._has_changed_an_argument |= self.is_argument(value)
        return when

    @contextmanager
    def procedure(self) -> Iterator[None]:
        """Meanwhile, arguments may change, if no earlier call has seen them."""
        results = dict(self._results)
        yield
        self._results, self._has_changed_an_argument = results, False

    def run(self, function: FunctionType, names: dict[str, Value]) -> Value:
        """Run a pure call only once."""
        if function in self._impure:
            return super().run(function, names)
        keys = [self._key_of(tuple(value.entries) if self._is_new_set(value) else value) for value in names.values()]
        key = (
            None if None in keys or self._has_changed_an_argument else (function, *map(kind_of, names.values()), *keys)
        )
        try:
            call = self._results.get(key) or self._apart(function, names)
        except _Impure:
            self._impure.add(function)
            return super().run(function, names)
        path = self.path
        self.spend(len(call.failing_paths))
        self.visited.append((call.visits, path))
        self.failures += [
            replace(each, when=when) for each in call.failing_paths if (when := both(path, each.when)) != FALSE
        ]
        for watch in self._watches:
            watch.read |= call.read | {*map(id, names.values())}
        result = self.join(call.results)
        is_own_set = self._is_new_set(result) and all(result is not each for each in names.values())
        if key and (is_own_set or self._key_of(result)):
            self._results[key] = call
            return self.new(replace(result)) if is_own_set else result
        return result

    def _apart(self, function: FunctionType, names: dict[str, Value]) -> _Call:
        def forbid(_value: Value, _part: str) -> bool:
            raise _Impure

        frame, failures, visited = self.frame, self.failures, self.visited
        self.frame, self.failures, self.visited = replace(frame, entered=TRUE, live=TRUE), [], []
        try:
            with self.watching("", forbid) as watch:
                results = self.under(TRUE, super().run, function, names)
            return _Call(names, results, [*dict.fromkeys(self.failures)], watch.read, self.visited)
        finally:
            self.frame, self.failures, self.visited = frame, failures, visited

    def _is_new_set(self, value: Value) -> bool:
        return kind_of(value) is set and not self.is_argument(value)

    def _key_of(self, value: Value) -> object:
        """Return a key that two values share only if they are alike and stay so, or else None."""
        if isinstance(value, (*CONSTANT, Number)) or self.is_argument(value):
            return identity(value)
        if isinstance(value, Word):
            return Word, *value.bits
        if not isinstance(value, (tuple, Choice)):
            return None
        keys = [*map(self._key_of, value if isinstance(value, tuple) else value.options)]
        return None if None in keys else (type(value), *keys)
