"""Replay a trace on the reference, comparing the calls, outcome, result and state of each step.

A trace holds an initial state and, for each operation, its calls of the chain layer with their effects. The reference
runs over a chain layer that expects exactly those calls and applies the recorded effects. So a replay tests the cluster
layer alone, and needs no disk. It stops at the first difference, after which the two states are no longer comparable.
"""

from collections.abc import Callable, Coroutine, Sequence
from typing import Any, Final, TypeAlias

from icontract import ViolationError
from msgspec import UNSET, Struct

from hammer2_cluster.core.enforcement import Kind
from hammer2_cluster.core.outcomes import Fatal
from hammer2_cluster.original import accessors, data, life_cycle, locking, lookups, modifying, topology
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.contracts import Waiving
from hammer2_cluster.original.objects import Cluster, Inode, Iocb
from hammer2_cluster.original.snapshot import snapshot
from hammer2_oracle.operations.changes import Watch
from hammer2_oracle.operations.record import (
    STEPS,
    AnyCall,
    LoadResult,
    State,
    Step,
    Trace,
)
from hammer2_oracle.operations.recorded import Diverged, Recorded, RecordedWorld
from hammer2_oracle.operations.results import loaded, outcome_of, result_record
from hammer2_spec.original.semantics import SEED, Semantics, is_repaired

Args: TypeAlias = Any
"""A strict record whose class depends on the operation."""


class Divergence(Struct):
    """The first difference between a trace and the reference."""

    id: str
    step: int
    op: str
    field: str
    expected: object
    """The reference's value."""
    got: object
    """The record's value."""


def compare_result(recorded: object, ours: object) -> None:
    """Compare the results of an operation. Raise Diverged."""
    if isinstance(ours, Struct) and type(ours) is type(recorded):
        for name in ours.__struct_fields__:
            if getattr(ours, name) != getattr(recorded, name):
                raise Diverged(f"result.{name}", getattr(ours, name), getattr(recorded, name))
    elif ours != recorded:
        raise Diverged("result", ours, recorded)


def compare_state(recorded: State, ours: State) -> None:
    """Compare the changes of an operation. Raise Diverged."""
    _compare("behind", {n: sorted({*slots}) for n, slots in (recorded.behind or {}).items()}, ours.behind)
    for kind in ("clusters", "chains", "inodes"):
        _compare(kind, getattr(recorded, kind), getattr(ours, kind))
    freed = sorted(recorded.freed or ()) or UNSET
    if ours.freed != freed:
        raise Diverged("state.freed", ours.freed, recorded.freed)


def _compare(kind: str, recorded: Args, ours: Args) -> None:
    recorded_objects = recorded or {}
    reference_objects = ours or {}
    if recorded_objects == reference_objects:
        return
    for number in sorted(recorded_objects.keys() | reference_objects.keys()):
        expected = reference_objects.get(number, UNSET)
        got = recorded_objects.get(number, UNSET)
        if isinstance(expected, Struct) and isinstance(got, Struct):
            for name in expected.__struct_fields__:
                if getattr(expected, name) != getattr(got, name):
                    raise Diverged(f"state.{kind}[{number}].{name}", getattr(expected, name), getattr(got, name))
        if expected != got:
            raise Diverged(f"state.{kind}[{number}]", expected, got)
    raise Diverged(f"state.{kind}", ours, recorded)


def runner_for(chains: ChainLayer, semantics: Semantics, *, accepts_misuse: bool = False) -> Waiving:
    """Return a runner for records. A named set of repairs checks the preconditions, unless ``accepts_misuse``.

    Postconditions are off: they assume the chain layer's guarantees, which a record need not keep, and every result is
    compared with the record anyway.
    """
    waived = [Kind.POSTCONDITION]
    if accepts_misuse or not is_repaired(semantics):
        waived.append(Kind.PRECONDITION)
    return Waiving(chains, semantics, waived)


class Replay:
    """Performs operations on a recorded state, over a chain layer that replays the recorded effects."""

    def __init__(
        self,
        world: RecordedWorld,
        semantics: Semantics = SEED,
        chains: Recorded | None = None,
        *,
        accepts_misuse: bool = False,
    ) -> None:
        """Prepare a replay. See ``runner_for`` for ``accepts_misuse``."""
        self.world: Final = world
        self.chains: Final = chains or Recorded(world)
        self.on: Final = runner_for(self.chains, semantics, accepts_misuse=accepts_misuse)
        self._watch = Watch(world)

    # ---- arguments

    def cluster(self, number: int | None) -> Cluster | None:
        """Look up a live cluster."""
        return None if number is None else self.world.clusters[number]

    def _uses_freed(self, args: Args) -> bool:
        numbers = (getattr(args, "cluster", None), getattr(args, "cparent", None))
        return any(number is not None and number not in self.world.clusters for number in numbers)

    # ---- one step

    def step(self, step: Step) -> None:
        """Perform a step. Raise Diverged at the first difference from its record."""
        outcome, result = self.perform(_OP[type(step)], step.args, step.calls)
        if outcome != step.outcome:
            raise Diverged("outcome", outcome, step.outcome)
        self.chains.finish()
        compare_result(getattr(step, "result", UNSET), result)
        compare_state(step.state, self.changes())

    def perform(self, op: str, args: Args, calls: Sequence[AnyCall]) -> tuple[str, object]:
        """Perform an operation with recorded calls. Return its outcome, and its result or UNSET."""
        self.chains.expect(calls)
        self.world.freed = []
        if self._uses_freed(args):
            return "uaf", UNSET
        try:
            result = OPERATE[op](self, args)
        except (Fatal, ViolationError) as end:
            return outcome_of(end), UNSET
        return "ok", result_record(op, result)

    def changes(self) -> State:
        """Return the changes since the previous call."""
        return self._watch.changes()

    # ---- the environment

    def environment(self, args: Args) -> None:
        """Apply an ``env`` step (FORMAT.md 2.3)."""
        for owner, name, value in args.set or ():
            self.world.set_field(owner, name, value)
        for owner, offset, length, byte in args.poke or ():
            memory = self.world.chains[owner].data
            if memory is not None:
                end = min(offset + length, len(memory))
                memory[offset:end] = bytes((byte,)) * (end - offset)
        self.world.replace_pfss(args)

    # ---- operations that need more than their arguments

    def run(self, operation: Coroutine[Any, Any, Any]) -> Args:
        """Run an operation to completion."""
        return self.on.run(operation)

    def scan(self, operation: Callable[..., Any], args: Args, *clusters: Cluster | None) -> Args:
        """Perform lookup or next."""
        return self.run(operation(self.on, *clusters, args.key_next, args.key_beg, args.key_end, args.flags))

    def create(self, args: Args) -> Args:
        """Perform create."""
        return self.run(
            topology.create(
                self.on,
                self.world.pfs(args.pmp),
                self.cluster(args.cparent),
                self.cluster(args.cluster),
                args.key,
                args.keybits,
                args.type,
                args.bytes,
                args.flags,
            )
        )

    def load_async(self, args: Args) -> LoadResult:
        """Perform load_async, and return the record of its control block."""
        cluster = self.cluster(args.cluster)
        token = object()

        def callback(_: Iocb) -> None:
            pass

        data.load_async(self.on, cluster, callback, token)
        return loaded(cluster, callback, token)

    def inode(self, number: int | None) -> Inode | None:
        """Look up an inode."""
        return self.world.inode(number)


def _rename(replay: Replay, args: Args) -> Args:
    key = None if args.bref is None else (args.bref.key, args.bref.keybits)
    return topology.rename(replay.on, replay.cluster(args.cparent), replay.cluster(args.cluster), args.flags, key)


def _resize(replay: Replay, args: Args) -> Args:
    parent = replay.cluster(args.cparent)
    cluster = replay.cluster(args.cluster)
    return modifying.resize(replay.on, replay.inode(args.ip), parent, cluster, args.nradix, args.flags)


OPERATE: Final[dict[str, Callable[[Replay, Args], object]]] = {
    "env": Replay.environment,
    "need_resize": lambda replay, args: accessors.need_resize(
        replay.cluster(args.cluster), args.bytes, replay.on.semantics
    ),
    "type": lambda replay, args: accessors.type(replay.cluster(args.cluster)),
    "modified": lambda replay, args: accessors.modified(replay.cluster(args.cluster)),
    "bref": lambda replay, args: accessors.bref(replay.cluster(args.cluster)),
    "isunlinked": lambda replay, args: accessors.isunlinked(replay.cluster(args.cluster), replay.on.semantics),
    "set_chainflags": lambda replay, args: accessors.set_chainflags(
        replay.cluster(args.cluster), args.flags, replay.on.semantics
    ),
    "clr_chainflags": lambda replay, args: accessors.clr_chainflags(
        replay.cluster(args.cluster), args.flags, replay.on.semantics
    ),
    "setflush": lambda replay, args: replay.run(accessors.setflush(replay.on, replay.cluster(args.cluster))),
    "setmethod_check": lambda replay, args: accessors.setmethod_check(
        replay.on, replay.cluster(args.cluster), args.check_algo
    ),
    "from_chain": lambda replay, args: life_cycle.from_chain(replay.on, replay.world.chain(args.chain)),
    "ref": lambda replay, args: replay.run(life_cycle.ref(replay.on, replay.cluster(args.cluster))),
    "drop": lambda replay, args: replay.run(life_cycle.drop(replay.on, replay.cluster(args.cluster))),
    "wait": lambda replay, args: life_cycle.wait(replay.on, replay.cluster(args.cluster)),
    "copy": lambda replay, args: replay.run(life_cycle.copy(replay.on, replay.cluster(args.cluster))),
    "resolve": lambda replay, args: locking.resolve(replay.on, replay.cluster(args.cluster)),
    "lock": lambda replay, args: replay.run(locking.lock(replay.on, replay.cluster(args.cluster), args.how)),
    "unlock": lambda replay, args: replay.run(locking.unlock(replay.on, replay.cluster(args.cluster))),
    "resize": lambda replay, args: replay.run(_resize(replay, args)),
    "modify": lambda replay, args: replay.run(modifying.modify(replay.on, replay.cluster(args.cluster), args.flags)),
    "modify_ip": lambda replay, args: replay.run(
        modifying.modify_ip(replay.on, replay.inode(args.ip), replay.cluster(args.cluster), args.flags)
    ),
    "modsync": lambda replay, args: replay.run(modifying.modsync(replay.on, replay.cluster(args.cluster))),
    "lookup_init": lambda replay, args: replay.run(
        lookups.lookup_init(replay.on, replay.cluster(args.cparent), args.flags)
    ),
    "lookup_done": lambda replay, args: replay.run(lookups.lookup_done(replay.on, replay.cluster(args.cparent))),
    "lookup": lambda replay, args: replay.scan(lookups.lookup, args, replay.cluster(args.cparent)),
    "next": lambda replay, args: replay.scan(
        lookups.next, args, replay.cluster(args.cparent), replay.cluster(args.cluster)
    ),
    "parent": lambda replay, args: replay.run(lookups.parent(replay.on, replay.cluster(args.cluster))),
    "create": Replay.create,
    "rename": lambda replay, args: replay.run(_rename(replay, args)),
    "delete": lambda replay, args: replay.run(
        topology.delete(replay.on, replay.cluster(args.cparent), replay.cluster(args.cluster), args.flags)
    ),
    "snapshot": lambda replay, args: replay.run(snapshot(replay.on, replay.cluster(args.cluster), args.name)),
    "rdata": lambda replay, args: data.rdata(replay.cluster(args.cluster)),
    "wdata": lambda replay, args: data.wdata(replay.cluster(args.cluster)),
    "load_async": Replay.load_async,
}
"""The function that performs each operation of a trace."""

_OP: Final = {cls: op for op, cls in STEPS.items()}


def check_trace(trace: Trace, semantics: Semantics = SEED) -> Divergence | None:
    """Return the first divergence of a decoded trace, or None if everything agrees."""
    replay = Replay(RecordedWorld(trace.world), semantics)
    for number, step in enumerate(trace.steps):
        try:
            replay.step(step)
        except Diverged as difference:
            return Divergence(trace.id, number, _OP[type(step)], difference.field, difference.expected, difference.got)
    return None
