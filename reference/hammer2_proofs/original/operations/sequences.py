"""Every short sequence of whole steps, such as "edit, replace", followed by a read of everything.

A sequence goes on after any refusal. Its runs have no contracts and compute no expected votes, so only the rules of
``history`` and ``mark_rules`` judge their results. A defect that the specification shares cannot hide from those.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from itertools import product
from typing import Final, NamedTuple, cast

from hammer2_cluster.core.enforcement import Kind
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.contracts import Waiving
from hammer2_cluster.original.objects import Cluster
from hammer2_proofs.original.operations.caller import Caller
from hammer2_proofs.original.operations.chain_model import EDITED, QUESTIONS, Chooser, NodeSpec
from hammer2_proofs.original.operations.client import KEYBITS, Client
from hammer2_proofs.original.operations.programs import AnyClient, Program
from hammer2_proofs.original.operations.search import Case, World
from hammer2_spec.semantics import Semantics, repairs_directories
from hammer2_spec.vocabulary import KEY_MAX, BrefType, Lookup, PfsType

SCAN_IS_SERVED: Final = "A scan goes on while each of its searches can read the blocks of a majority"
SOFT_IS_SERVED: Final = "A search succeeds while a soft master has had no fault"
FIRST, SECOND, FREE = 2, 4, 6

_node = partial(NodeSpec, keys=(FIRST, SECOND), keybits=KEYBITS, element=BrefType.DATA)
WORLDS: Final = {
    "three masters": World((_node(), _node(), _node()), 3),
    "a slave and a master": World((_node(PfsType.SLAVE), _node()), 1),
    "a master and a soft master with a block table": World(
        (_node(keys=(FIRST,)), _node(PfsType.SOFT_MASTER, tid=7, indirect=True)), 1
    ),
    "a soft slave and two soft masters": World((_node(PfsType.SOFT_SLAVE), *[_node(PfsType.SOFT_MASTER)] * 2), 1),
    "two masters": World((_node(), _node()), 2),
    "a super-root": World((_node(PfsType.SUPROOT),), 0),
    "no PFS and a block table": World((_node(indirect=True),), None),
}
"""A renamed element has the size, the keybits and the tid of the one that it replaces."""


class _Refused(Exception):
    """A call has reported an error, which ends its step."""


def _require(success: object) -> None:
    if not success:
        raise _Refused


class _Steps:
    """A caller that checks every error, and keeps its directory locked from step to step."""

    def __init__(self, client: AnyClient) -> None:
        self._client: Final = client
        self._root: Final = client.top()
        self._directory: Cluster | None = None
        self._edits = 0

    def _open(self) -> Cluster:
        if self._directory is not None and self._directory.error:
            self.close()
        self._directory = self._directory or self._client.open(self._root)
        if self._directory is None:
            raise _Refused
        return self._directory

    def close(self) -> None:
        if self._directory is not None:
            self._client.close(self._directory)
            self._directory = None

    def end(self) -> None:
        self.close()
        self._client.drop(self._root)

    @contextmanager
    def _found(self, directory: Cluster, key: int, flags: int = Lookup.ALWAYS) -> Iterator[Cluster]:
        _require(not directory.error)
        found, _ = self._client.lookup(directory, key, key, flags)
        if found is None:
            raise _Refused
        with self._unlocking(found):
            _require(not found.error)
            yield found

    @contextmanager
    def _unlocking(self, cluster: Cluster) -> Iterator[None]:
        """Make no call after a violation, or after a cancellation, when the runner releases all clusters."""
        try:
            yield
        except _Refused:
            self._client.unlock(cluster)
            raise
        self._client.unlock(cluster)

    def _go_to_free_key(self, directory: Cluster, key: int) -> None:
        found, _ = self._client.lookup(directory, key, key)
        if found is not None:
            self._client.unlock(found)
        _require(found is None and not directory.error)

    def _edit(self, cluster: Cluster) -> None:
        self._edits += 1
        _require(self._client.modify(cluster) and self._client.edit(cluster, EDITED, self._edits))

    @contextmanager
    def _locked_root(self) -> Iterator[Cluster]:
        self.close()
        _require(self._client.lock(self._root))
        with self._unlocking(self._root):
            yield self._root

    # ---- the steps

    def edit(self) -> None:
        with self._found(self._open(), FIRST) as found:
            self._edit(found)

    def edit_two(self) -> None:
        directory = self._open()
        with self._found(directory, FIRST) as held:
            with suppress(_Refused), self._found(directory, SECOND) as other:
                self._edit(other)
            self._client.load(held)
            self._edit(held)

    def edit_the_root(self) -> None:
        with self._locked_root() as root:
            self._edit(root)

    def snapshot(self) -> None:
        with self._locked_root() as root:
            self._client.snapshot(root)

    def resize(self) -> None:
        directory = self._open()
        with self._found(directory, FIRST) as found:
            self._client.resize(directory, found, 11)

    def create(self) -> None:
        directory = self._open()
        self._go_to_free_key(directory, FREE)
        if created := self._client.create(directory, FREE, type=BrefType.DATA, flags=0):
            self._client.unlock(created)

    def delete(self) -> None:
        directory = self._open()
        with self._found(directory, FIRST) as found:
            self._client.delete(directory, found)

    def delete_later(self) -> None:
        directory = self._open()
        with self._found(directory, FIRST) as held:
            with suppress(_Refused), self._found(directory, SECOND):
                pass  # the directory may now lack another node than the element does
            _require(not directory.error)
            self._client.delete(directory, held)

    def attach(self) -> None:
        directory = self._open()
        with self._found(directory, FIRST) as found:
            _require(self._client.delete(directory, found))
            self._go_to_free_key(directory, FREE)
            self._client.create(directory, FREE, found, type=BrefType.DATA, flags=0)

    def replace(self) -> None:
        with suppress(_Refused):
            self.delete()
        directory = self._open()
        with self._found(directory, SECOND) as found:
            _require(self._client.delete(directory, found))
            self._go_to_free_key(directory, FIRST)
            self._client.rename(directory, found, FIRST)

    def find(self) -> None:
        directory = self._open()
        for key in (FIRST, SECOND):
            found, _ = self._client.lookup(directory, key, KEY_MAX)
            if found is not None:
                self._client.unlock(found)
            if directory.error and repairs_directories(self._client.on.semantics):
                self._check_refused_search()
            _require(not directory.error)

    def _check_refused_search(self) -> None:
        model = self._client.model
        soft = {node for node, role in enumerate(model.types) if role == PfsType.SOFT_MASTER}
        faulty = {node for node, question, answer in model.answered if answer != QUESTIONS[question][0]}
        self._client.demand(not soft or soft <= faulty | deref(model.pfs).behind, SOFT_IS_SERVED)

    def scan(self) -> None:
        client, directory = self._client, self._open()
        start = len(client.model.answered)
        found, key_next = client.lookup(directory, 0, KEY_MAX, Lookup.ALWAYS)
        while found is not None:
            start = len(client.model.answered)
            found, key_next = client.next(directory, found, KEY_MAX, key_next, Lookup.ALWAYS)
        if directory.error and set(client.model.types) == {PfsType.MASTER}:
            self._check_refused_scan(start)

    def _check_refused_scan(self, start: int) -> None:
        """A bad block excuses its node only in the search that meets it, unless a write has followed."""
        model = self._client.model
        has_written = any(question in ("modify", "create", "delete") for _, question, _ in model.answered)
        excused = {
            node
            for number, (node, question, answer) in enumerate(model.answered)
            if answer != QUESTIONS[question][0] and (number >= start or has_written or question != "block on the way")
        }
        excused.update(deref(model.pfs).behind)  # a node that has disconnected
        self._client.demand(2 * len(excused) >= len(model.nodes), SCAN_IS_SERVED)

    def load(self) -> None:
        self.close()
        self._client.load(self._root)
        with self._found(self._open(), FIRST, Lookup.NODATA) as found:
            self._client.load(found)


STEPS: Final[Mapping[str, Callable[[_Steps], None]]] = {
    "scan": _Steps.scan,
    "find": _Steps.find,
    "edit": _Steps.edit,
    "create": _Steps.create,
    "delete": _Steps.delete,
    "delete later": _Steps.delete_later,
    "resize": _Steps.resize,
    "replace": _Steps.replace,
    "attach": _Steps.attach,
    "edit two": _Steps.edit_two,
    "edit the root": _Steps.edit_the_root,
    "snapshot": _Steps.snapshot,
}
_READ_ALL: Final = (_Steps.scan, _Steps.load, _Steps.scan)
"""The first scan uses the directory as the steps have left it, and the second a new lock."""


def _take(names: Sequence[str], client: AnyClient) -> None:
    steps = _Steps(client)
    for name in names:
        with suppress(_Refused):
            STEPS[name](steps)
    client.model.has_new_faults = False
    for read in _READ_ALL:
        with suppress(_Refused):
            read(steps)
    steps.end()


def programs(length: int, names: Sequence[str] = tuple(STEPS)) -> dict[str, Program]:
    """Return all sequences of so many steps."""
    return {f"{', '.join(steps)} and read again": partial(_take, steps) for steps in product(names, repeat=length)}


class _WithoutContracts(Case):
    def client(self, semantics: Semantics, chooser: Chooser) -> Client:
        caller = Caller(self.world.specs, self.world.nmasters, semantics, chooser)
        caller.on = Waiving(caller.model, semantics, list(Kind))
        return cast("Client", caller)  # these programs take either


class Bounds(NamedTuple):
    """A part of the search."""

    length: int
    most_bad: int
    steps: tuple[str, ...] = tuple(STEPS)
    worlds: tuple[str, ...] = tuple(WORLDS)

    def cases(self) -> list[Case]:
        """Return each sequence in each world."""
        every = programs(self.length, self.steps)
        return [_WithoutContracts(name, every[name], world, WORLDS[world]) for world in self.worlds for name in every]


_ONE_DEVICE: Final = ("a super-root", "no PFS and a block table")
QUICK: Final = (
    Bounds(1, 1, worlds=tuple(name for name in WORLDS if name not in ("two masters", *_ONE_DEVICE))),
    Bounds(1, 2, ("scan",), ("three masters",)),  # two bad blocks
    Bounds(1, 2, ("create",), ("two masters",)),  # a creation that cannot be undone
    Bounds(1, 2, ("delete later",), ("three masters",)),  # a bad directory, and a bad element on another node
    Bounds(1, 2, worlds=_ONE_DEVICE),  # a failed write, and a read of its block
)
FULL: Final = (Bounds(1, 2), Bounds(2, 1))
