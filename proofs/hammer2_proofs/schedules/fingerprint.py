"""What all that comes depends on, as 16 bytes: equal fingerprints have equal futures.

Everything is visited from the clients, the nodes, the volumes and the ghosts on: objects by their fields, functions by
their closures, coroutines by where they stand and by all that they hold there, *the value stack included*: the
iterator of a ``for`` is nowhere else. An object of a kind that is not known here is an error, so that nothing is left
out in silence. Objects are numbered as they are met first: identity counts, addresses do not. What is left out on
purpose has its reason beside it.
"""

# ruff: noqa: SLF001 - whoever takes all there is takes the private too

import gc
import marshal
import types
from collections import Counter, deque
from collections.abc import Callable, Iterable
from contextlib import _AsyncGeneratorContextManager, _GeneratorContextManager, nullcontext, suppress
from dataclasses import fields, is_dataclass
from enum import Enum
from functools import cache, partial
from hashlib import sha256
from itertools import chain
from operator import attrgetter
from typing import Any, Final

from icontract import _checkers

from hammer2_cluster.core.objects import Cluster
from hammer2_cluster.device.faults import FaultyDevice
from hammer2_cluster.filesystem.filesystem import Filesystem
from hammer2_cluster.replication.control import Control
from hammer2_cluster.replication.engine import Served
from hammer2_cluster.replication.failures import Failures
from hammer2_cluster.replication.resync import Progress, Resync
from hammer2_cluster.replication.sessions import Session
from hammer2_cluster.runners.front_end import FrontEnd, _Question
from hammer2_cluster.runners.node import Node, Suspended, _Ending
from hammer2_cluster.runners.nodes import Nodes
from hammer2_cluster.runners.simulated import Simulation
from hammer2_cluster.store.chain import Children, StoredChain
from hammer2_cluster.store.chains import StoredChains
from hammer2_cluster.store.freemap import Freemap
from hammer2_cluster.store.locks import ChainLock
from hammer2_cluster.store.volume import Volume
from hammer2_cluster.store.write_digest import Journal
from hammer2_proofs.schedules.frames import held_by
from hammer2_proofs.schedules.judge import Judge, Recorded
from hammer2_proofs.schedules.media import Medium
from hammer2_proofs.schedules.world import Client, Watcher, World

Form = Any
"""Nested tuples of ints, strings and bytes: what marshal knows."""

ATOMS: Final = frozenset({int, str, bytes, bool, float, type(None), type(Ellipsis)})
_EXAMPLES: Final[tuple[object, ...]] = (
    iter(()), iter([]), iter(range(0)), iter({}), iter({}.items()), iter({}.values()), iter(set()), iter(""),
)  # fmt: skip
ITERATORS: Final = frozenset(map(type, _EXAMPLES)) | {enumerate, zip, map, filter, reversed}
FIXED: Final = frozenset(
    {
        World, Simulation, Nodes, StoredChains, Control, Recorded, Failures, Judge, Client, Filesystem, FaultyDevice,
        Served, nullcontext, types.ModuleType,
    }
)  # fmt: skip
"""One each in a world, or one for each node or client: what changes in them is visited from the top."""
LEFT_OUT: Final = {
    StoredChain: {"id"},  # a name for messages
    Cluster: {"id"},  # a name for messages
    Volume: {"_next_id", "waiting", "device", "name", "unreadable"},  # names, messages, and what is fixed
    Resync: {"progress", "on", "_pmp", "_chains", "control", "failures"},  # counted for people; fixed
    Watcher: {"trouble", "_resync", "_on", "_control", "_failures", "is_within_bounds"},  # a message; fixed
    Session: {"_on", "_journal", "_control", "_failures"},  # fixed
    FrontEnd: {"chains", "_nodes", "_known", "semantics", "_question"},  # fixed; what counts of these is visited
    Journal: {"_below", "may_change", "kmalloc"},  # fixed
}


class Canon:
    """One state, as it is visited."""

    def __init__(self) -> None:
        self._numbers: dict[int, int] = {}
        self._kept: list[object] = []

    def __call__(self, it: object) -> Form:
        """The form of an object."""
        return it if type(it) in ATOMS else handler_for(type(it))(self, it)

    def each(self, them: Iterable[object]) -> list[Form]:
        """The forms of several; most are atoms, which are not worth a call."""
        return [it if type(it) in ATOMS else handler_for(type(it))(self, it) for it in them]

    def frame(self, it: Any, code: types.CodeType, frame: types.FrameType | None) -> Form:  # noqa: ANN401 - any coroutine
        """Where a coroutine or generator stands, and all that it holds: locals, cells and the value stack."""
        if frame is None:
            return "ended"
        if code.co_filename == _CONTRACTS:  # a contract is looked at before and after; what is between goes on inside
            return [self(value) for value in gc.get_referents(it) if type(value) is types.CoroutineType]
        own, rest = held_by(it, code, frame)
        if rest and rest[-1] is None:  # an exception was handled here once, and is over
            rest.pop()
        names = [(name, self(value)) for name, value in own]
        return (code.co_qualname, code.co_firstlineno, frame.f_lasti, *names, *self.each(rest))


_CONTRACTS: Final = _checkers.__file__

Handler = Callable[[Canon, Any], Form]


def _once(visit: Handler) -> Handler:
    """For what may be met again: then its number is enough."""

    def handler(canon: Canon, it: Any) -> Form:  # noqa: ANN401 - whatever there is
        met = len(canon._kept)
        if (number := canon._numbers.setdefault(id(it), met)) < met:
            return ("=", number)
        canon._kept.append(it)  # so that its address stays its own
        return (number, visit(canon, it))

    return handler


def _sequence(canon: Canon, it: Iterable[Any]) -> Form:
    return (type(it).__name__, *canon.each(it))


def _mapping(canon: Canon, it: dict[Any, Any]) -> Form:
    """In its own order; by key where the keys are nodes, slots, epochs: nobody looks at the order of these."""
    if not it:
        return ("{",)
    items = sorted(it.items()) if {*map(type, it)} == {int} else it.items()
    return ("{", *canon.each(chain.from_iterable(items)))


def _set(canon: Canon, it: Iterable[Any]) -> Form:
    """Members in an order that is the same in every run."""
    return ("set", *map(canon, sorted(it, key=_order)))


def _order(member: Any) -> Any:  # noqa: ANN401 - members of sets
    return member.id if isinstance(member, StoredChain) else member


def _function(canon: Canon, it: types.FunctionType) -> Form:
    code = it.__code__
    cells = canon.each(it.__closure__ or ())
    return ("def", code.co_qualname, code.co_firstlineno, canon(it.__defaults__), *cells)


def _cell(canon: Canon, it: types.CellType) -> Form:
    try:
        content = it.cell_contents
    except ValueError:
        return ()
    return (canon(content),)


def _method(canon: Canon, it: types.MethodType) -> Form:
    return ("method", it.__func__.__qualname__, canon(it.__self__))


def _builtin(canon: Canon, it: types.BuiltinMethodType) -> Form:
    owner = it.__self__
    return ("builtin", it.__qualname__, None if isinstance(owner, types.ModuleType) else canon(owner))


def _iterator(canon: Canon, it: Any) -> Form:  # noqa: ANN401 - one of ITERATORS
    rest = it.__reduce__()[1:]
    return ("iterator", type(it).__name__, *[canon(part) for part in rest if part is not None])


def _object(kind: type) -> Handler:
    """For a dataclass, or a class with slots."""
    names = [field.name for field in fields(kind)] if is_dataclass(kind) else vars(kind)["__slots__"]
    values = attrgetter("__class__.__name__", *(name for name in names if name not in LEFT_OUT.get(kind, ())))
    return _once(lambda canon, it: canon.each(values(it)))


def _attributes(kind: type) -> Handler:
    without = LEFT_OUT.get(kind, set())

    def visit(canon: Canon, it: Any) -> Form:  # noqa: ANN401 - of this kind
        values = {name: value for name, value in vars(it).items() if name not in without}
        return (kind.__name__, *values, *canon.each(values.values()))

    return _once(visit)


def _find_handler(kind: type) -> Handler:
    """How objects of a kind are visited. Raises TypeError for a kind that nobody has thought of."""
    if kind in HANDLERS:
        return HANDLERS[kind]
    if issubclass(kind, tuple):
        return lambda canon, it: (kind.__name__, *canon.each(it))
    if issubclass(kind, Enum):
        return lambda _, it: (kind.__name__, it._name_)
    if issubclass(kind, type):
        return lambda _, it: ("class", it.__qualname__)
    if issubclass(kind, BaseException):
        return lambda canon, it: (kind.__name__, canon(it.args))
    if kind in FIXED:
        return lambda _, __: (kind.__name__,)
    if is_dataclass(kind):
        return _object(kind)
    if kind.__module__.startswith("hammer2_"):
        return _object(kind) if hasattr(kind, "__slots__") else _attributes(kind)
    if kind.__name__ == "coroutine_wrapper" or kind.__name__.startswith("async_generator_"):
        return _once(lambda canon, it: (kind.__name__, *map(canon, gc.get_referents(it))))
    raise TypeError(f"fingerprint: nobody has thought of objects of {kind}")


handler_for: Final[Callable[[type], Handler]] = cache(_find_handler)


def _question(canon: Canon, it: _Question[Any]) -> Form:
    """Who asks is known; of those who have answered only who they are counts (``Until``)."""
    return ("question", canon(it.until), canon(it.outstanding), tuple(sorted(it.answered)), canon(it.arrived))


def _front_end(canon: Canon, it: FrontEnd) -> Form:
    """Nobody asks for a question any more of which nothing can be heard; who is in it yet holds it."""
    question = it._question
    is_over = question is None or not (question.outstanding or question.arrived or it._raised)
    values = [(name, canon(value)) for name, value in vars(it).items() if name not in LEFT_OUT[FrontEnd]]
    return ("FrontEnd", *values, None if is_over else canon(question))


def _node(_: Canon, it: Node) -> Form:
    return ("node", it.number)


HANDLERS: Final[dict[type, Handler]] = {
    list: _once(_sequence),
    deque: _once(_sequence),
    dict: _once(_mapping),
    Counter: _once(lambda canon, it: _mapping(canon, +it)),  # what is counted as none is not there
    set: _once(_set),
    frozenset: _set,
    range: lambda _, it: ("range", it.start, it.stop, it.step),
    bytearray: _once(lambda _, it: bytes(it)),
    object: _once(lambda _, __: "object"),
    types.FunctionType: _function,
    types.MethodType: _method,
    types.BuiltinMethodType: _builtin,
    types.MethodDescriptorType: lambda _, it: it.__qualname__,
    types.CellType: _once(_cell),
    types.CoroutineType: _once(lambda canon, it: canon.frame(it, it.cr_code, it.cr_frame)),
    types.GeneratorType: _once(lambda canon, it: canon.frame(it, it.gi_code, it.gi_frame)),
    types.AsyncGeneratorType: _once(lambda canon, it: canon.frame(it, it.ag_code, it.ag_frame)),
    partial: _once(lambda canon, it: ("partial", canon(it.func), canon(it.args), canon(it.keywords))),
    _GeneratorContextManager: _once(lambda canon, it: canon(it.gen)),
    _AsyncGeneratorContextManager: _once(lambda canon, it: canon(it.gen)),
    suppress: lambda canon, it: canon(it._exceptions),
    _Ending: lambda _, __: "between two events no step is being ended",
    Progress: lambda _, __: "counted for people",
    _Question: _once(_question),
    Suspended: lambda canon, it: ("suspended", canon(it.ready), it.wakes),  # and why, for people
    FrontEnd: _once(_front_end),
    Node: _node,
    Medium: lambda _, it: (it.digest, it.synced.digest),
    Children: _once(lambda canon, it: ("children", *map(canon, it.all()))),
    ChainLock: _object(ChainLock),
    StoredChain: _object(StoredChain),
    Cluster: _object(Cluster),
    **dict.fromkeys(ITERATORS, _once(_iterator)),
    **{kind: _attributes(kind) for kind in (Volume, Freemap, Resync, Watcher, Session, Journal)},
}


def form_of(world: World, canon: Canon | None = None) -> dict[str, Form]:
    """All of a world, by parts."""
    canon = Canon() if canon is None else canon
    sim, failures, control, judge = world.sim, world.failures, world.control, world.judge
    # What a node that is gone had in memory is nobody's any more: when it comes back it is mounted anew.
    there = [node.connected for node in sim.nodes]
    volumes = [canon(volume) for volume, is_there in zip(world.chains.volumes, there, strict=True) if is_there]
    roots = [canon(root) for n, root in failures._roots.items() if there[n]]
    nodes = [
        (node.connected, node.times_lost, canon(node._queue), canon(node._waiting), canon(medium))
        for node, medium in zip(sim.nodes, world.media, strict=True)
    ]
    clients = [
        (str(me), client.serves, canon(client.mail), canon(client.operation), canon(client.waits), canon(client.on),
         [canon(known) for known in client.on._known.values() if known.refs or known.late()])
        for me, client in sim._clients.items()
    ]  # fmt: skip
    known = (failures.queue, failures.unreadable, failures.away, failures.successors, failures.making_room)
    failed = [roots, *map(canon, known)]  # the causes are for people
    own = [(canon(client.journal), canon(client.session)) for client in world.clients]
    watchers = [(canon(it), canon(it._resync), it.has_given_up and it._what_happened()) for it in world.watchers]
    said = (
        canon(control.state),
        control.is_half_done,
        canon(control.writers),
        canon(control.cut_off),
        canon(control.now.epochs),
        canon(control.now.tids),
    )
    ghosts = judge.known, judge.refused, judge.like_others, canon(judge.bits), tuple(judge.outcomes)
    struck = world.scenario.struck_only and canon(world.struck)
    left = sim.now, canon(sim.stalled), canon(world.slow), struck, world.left_faults
    return {
        "memory of the nodes": volumes,
        "queues and media of the nodes": nodes,
        "clients": clients,
        "failures": failed,
        "sessions and journals": own,
        "synchronization threads": watchers,
        "control state": said,
        "ghosts": ghosts,
        "time and what is left": left,
    }


def fingerprint(world: World) -> bytes:
    """Of all of a world."""
    return digest(form_of(world))


def digest(form: dict[str, Form]) -> bytes:
    """16 bytes for a form."""
    return sha256(marshal.dumps(tuple(form.values()), 2)).digest()[:16]
