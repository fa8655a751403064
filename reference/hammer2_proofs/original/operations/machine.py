"""A Hypothesis state machine that calls the cluster operations in any order, over a faulty chain layer.

The machine holds a root cluster (``top``), at most one open ``parent`` and one ``child``, and a few copies.
Preconditions keep the calls within the operations' contracts. The *chain layer* is the code below the cluster layer; a
model of it draws its answers, errors included. ``Client`` makes and checks the calls, so the rules only choose them. At
the end, no reference or lock may remain.
"""
# ruff: noqa: D102, S101 - rules are named for what they do, and the assertions are for the type checker

from collections.abc import Callable
from functools import wraps
from typing import Any, ClassVar, Final, Self

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from hammer2_cluster.original.objects import Cluster
from hammer2_proofs.original.operations.answers import Faults, NamedAnswers, simpler_faults
from hammer2_proofs.original.operations.chain_model import AFTER_A_FAILED_WRITE
from hammer2_proofs.original.operations.client import Client
from hammer2_proofs.original.operations.judge import NullObserver, Observer
from hammer2_proofs.original.operations.programs import WORLDS
from hammer2_proofs.support.machines import Simplifications, StaleStepError
from hammer2_proofs.support.shrinking import smaller_numbers
from hammer2_spec import cluster_rules as rules
from hammer2_spec.semantics import Semantics, all_but
from hammer2_spec.vocabulary import KEY_MAX, Lookup, Resolve

KNOWN_TO_0_12: Final = 50
"""The number of repairs in 0.12.0, whose saved runs do not state it."""


def _step[Method: Callable[..., None]](**arguments: Any) -> Callable[[Method], Method]:  # noqa: ANN401 - the strategies of a rule
    """Like Hypothesis's ``rule``. The named faults end with the rule, also in a program that calls it directly."""

    def decorate(method: Method) -> Method:
        @wraps(method)
        def step(machine: "OperationsMachine", *values: object, **named_values: object) -> None:
            method(machine, *values, **named_values)
            machine.answers.end_step()

        as_rule: Callable[..., Method] = rule(**arguments)
        return as_rule(step)

    return decorate


class OperationsMachine(RuleBasedStateMachine):
    """Several clusters over shared chains, used in any order that the contracts allow."""

    observer: Observer = NullObserver()
    simplifications: ClassVar[Simplifications] = {
        **dict.fromkeys(("beg", "byte"), smaller_numbers),
        **dict.fromkeys(("shared", "nolock", "by_key", "grow", "climb", "noref", "snapshot"), lambda _: [False]),
        **dict.fromkeys(("stale", "check"), lambda _: [None]),
        "faults": simpler_faults,
        "world": lambda world: [name for name in WORLDS if len(WORLDS[name].specs) < len(WORLDS[world].specs)],
    }

    @property
    def drawn(self) -> list[object]:
        """The world that the run has named, and the chain layer's answers."""
        return [self._world, *self.answers.given] if hasattr(self, "answers") else []

    @property
    def faults(self) -> list[Faults]:
        """The faults that each step after ``begin`` has met."""
        return self.answers.faults if hasattr(self, "answers") else []

    def with_faults(self, faults: Faults) -> Self:
        """Name the chain layer's faults in the next step, such as ``{"node 0: load": "read error"}``."""
        self.answers.name(faults)
        return self

    @initialize(
        seed=st.integers(0, 2**32),
        world=st.sampled_from(sorted(WORLDS)),
        bad=st.integers(0, 5),
        without=st.just(()),
        known=st.just(len(Semantics._fields)),
    )
    def begin(self, seed: int, world: str, bad: int, without: tuple[str, ...] = (), known: int = KNOWN_TO_0_12) -> None:
        """without: the repairs that a saved run of an earlier release lacks. A new run has them all.

        Such a saved run trusts a node after a failed write (F47). To keep its verdict, it is judged as it was then: it
        reads no unfilled block, and lacks the rule across calls.

        known: the number of repairs when the run was saved. It gains no later one.
        """
        if not set(without) <= set(Semantics._fields):
            raise StaleStepError(f"not all of {without} are repairs")
        if not 0 <= known <= len(Semantics._fields):
            raise StaleStepError(f"there are {len(Semantics._fields)} repairs, and not {known}")
        if world not in WORLDS:
            raise StaleStepError(f"there is no world {world!r}")
        self._world = WORLDS[world]
        self.answers = NamedAnswers(seed, bad, lambda: self.client.model.last_node)
        semantics = all_but(*without, *Semantics._fields[known:])
        self.client = Client(self._world.specs, self._world.nmasters, semantics, self.answers)
        if without:
            self.answers.unasked = AFTER_A_FAILED_WRITE
            self.client.checks_across_calls = False
        self.client.observer = self.observer
        self.top = self.client.top()
        self.older = self.client.top(max(1, len(self._world.specs) - 1))
        self.parent: Cluster | None = None
        self.shared = False
        self.child: Cluster | None = None
        self.after = 0
        self.held = 0
        """The number of extra references to the parent."""
        self.copies: list[Cluster] = []

    def _usable_parent(self, *, exclusive: bool = False) -> bool:
        return self.parent is not None and self.parent.error == 0 and not (exclusive and self.shared)

    def _child_is(self, *, locked: bool, error_free: bool = False) -> bool:
        child = self.child
        return child is not None and rules.is_locked(child) == locked and (not error_free or child.error == 0)

    def _let_child_go(self) -> None:
        if self.child is not None:
            (self.client.unlock if rules.is_locked(self.child) else self.client.drop)(self.child)
            self.child = None

    @precondition(lambda self: self.parent is None)
    @_step(shared=st.booleans())
    def open(self, shared: bool) -> None:
        self._let_child_go()
        self.shared = shared
        self.parent = self.client.open(self.top, Lookup.SHARED if shared else 0)
        if self.parent is not None:
            self.client.resolve(self.parent)

    @precondition(lambda self: self.parent is None)
    @_step()
    def open_with_one_node_fewer(self) -> None:
        if not self._child_is(locked=True, error_free=True):
            self._let_child_go()
        self.shared = False
        self.parent = self.client.open(self.older)
        if self.parent is not None and self.child is not None:  # move the parent to the child's block
            key = rules.chains_of(self.child)[0].bref.key
            same, self.after = self.client.lookup(self.parent, key, key)
            if same is not None:
                self.client.unlock(same)

    @precondition(lambda self: self.parent is not None and self.held < 2)
    @_step()
    def hold_the_parent(self) -> None:
        assert self.parent is not None
        self.client.ref(self.parent)
        self.held += 1

    @precondition(lambda self: self.parent is not None)
    @_step()
    def close(self) -> None:
        self._let_child_go()
        self._close_parent()

    def _close_parent(self) -> None:
        while self.parent is not None and self.held:
            self.client.drop(self.parent)
            self.held -= 1
        self.client.close(self.parent)
        self.parent = None

    @precondition(lambda self: self._usable_parent() and self.child is None)
    @_step(beg=st.integers(0, 4), nolock=st.booleans(), stale=st.none() | st.just(0))
    def lookup(self, beg: int, nolock: bool, stale: int | None) -> None:
        assert self.parent is not None
        flags = Lookup.NOLOCK if nolock else 0
        self.child, self.after = self.client.lookup(self.parent, beg, KEY_MAX, flags, stale)

    @precondition(lambda self: self._usable_parent() and self.child is not None and rules.has_members(self.child))
    @_step()
    def next(self) -> None:
        assert self.parent is not None
        assert self.child is not None
        flags = 0 if rules.is_locked(self.child) else Lookup.NOLOCK
        self.child, self.after = self.client.next(self.parent, self.child, KEY_MAX, self.after, flags)

    @precondition(lambda self: self._usable_parent() and self.child is None)
    @_step(by_key=st.booleans(), nolock=st.booleans())
    def scan(self, by_key: bool, nolock: bool) -> None:
        assert self.parent is not None
        self.client.scan(self.parent, 0 if by_key else 1, by_key=by_key, flags=Lookup.NOLOCK if nolock else 0)

    @precondition(lambda self: self._child_is(locked=True, error_free=True))
    @_step(byte=st.integers(0, 255), grow=st.booleans(), check=st.none() | st.integers(0, 15))
    def edit(self, byte: int, grow: bool, check: int | None) -> None:
        assert self.child is not None
        if self.client.modify(self.child) and self.client.edit(self.child, 0x40, byte, clear_embedded=grow):
            if check is not None:
                self.client.set_check(self.child, check)

    @precondition(lambda self: self._usable_parent(exclusive=True) and self._child_is(locked=True, error_free=True))
    @_step(nradix=st.sampled_from([10, 11]))
    def resize(self, nradix: int) -> None:
        assert self.parent is not None
        assert self.child is not None
        self.client.resize(self.parent, self.child, nradix)

    @precondition(lambda self: self._usable_parent(exclusive=True) and self._child_is(locked=True, error_free=True))
    @_step(then=st.sampled_from(["nothing", "rename", "move"]), key=st.integers(5, 15).map(lambda n: 2 * n))
    def delete(self, then: str, key: int) -> None:
        assert self.parent is not None
        assert self.child is not None
        if self.client.delete(self.parent, self.child) and then != "nothing" and not self.client.anywhere(key):
            if then == "rename":
                self.client.rename(self.parent, self.child, key)
            else:
                self.client.create(self.parent, key, self.child)
        self._let_child_go()

    @precondition(lambda self: self._usable_parent(exclusive=True) and self.child is None)
    @_step(key=st.integers(16, 30).map(lambda n: 2 * n))
    def create(self, key: int) -> None:
        assert self.parent is not None
        if not self.client.anywhere(key):
            self.child = self.client.create(self.parent, key)

    @precondition(lambda self: self._child_is(locked=True, error_free=True))
    @_step(climb=st.booleans())
    def look_and_load_or_climb(self, climb: bool) -> None:
        assert self.child is not None
        if climb:
            if self.parent is not None:
                self._close_parent()  # the child may be found below another block
            self.client.unlock(self.client.parent(self.child))
        else:
            self.client.look(self.child)
            self.client.load(self.child)

    @precondition(lambda self: self.child is not None and self.parent is not None)
    @_step()
    def close_and_keep_the_child(self) -> None:
        self._close_parent()

    @precondition(lambda self: self.child is not None and len(self.copies) < 3)
    @_step()
    def copy(self) -> None:
        assert self.child is not None
        self.copies.append(self.client.copy(self.child))

    @precondition(lambda self: bool(self.copies))
    @_step(noref=st.booleans())
    def use_a_copy(self, noref: bool) -> None:
        cluster = self.copies.pop()
        if noref:
            self.client.ref(cluster)
        if self.client.lock(cluster, Resolve.ALWAYS | (Resolve.NOREF if noref else 0)):
            self.client.look(cluster)
            self.client.load(cluster)
            self.client.unlock(cluster)
        elif noref:
            self.client.drop(cluster)
        self.client.drop(cluster)

    @precondition(lambda self: self.parent is None and self.child is None)
    @_step(snapshot=st.booleans())
    def edit_or_freeze_the_root(self, snapshot: bool) -> None:
        if self.client.lock(self.top):
            if snapshot:
                self.client.snapshot(self.top)
            elif self.client.modify_ip(self.top):
                self.client.edit(self.top, 0x40, 0x99)
            self.client.unlock(self.top)

    @_step()
    def from_chain(self) -> None:
        root = self.client.model.nodes[0].root
        if self.parent is None:
            self.client.unlock(self.client.from_chain(root))

    @invariant()
    def every_reference_and_lock_is_accounted_for(self) -> None:
        if hasattr(self, "client"):
            self.client.judge()

    def teardown(self) -> None:
        if hasattr(self, "client") and self.client.has_kept_the_rules:
            self._let_child_go()
            if self.parent is not None:
                self._close_parent()
            for cluster in [*self.copies, self.older, self.top]:
                self.client.drop(cluster)
            self.client.demand(not self.client.model.clusters, "no cluster remains at the end")
            is_released = all(chain.refs == 0 and chain.locks == 0 for chain in self.client.model.chains)
            self.client.demand(is_released, "no reference or lock remains at the end")
