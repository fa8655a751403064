"""Record a client's run on the model as an operation trace.

A call's effects are found by comparing the chains with a snapshot from before it. Changes that the client makes between
operations become ``env`` steps, so that a replay reaches the same state without the client.
"""

import inspect
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final, cast

from msgspec import UNSET, UnsetType, structs

from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.objects import Chain, Cluster, ClusterItem, Inode, Iocb, Pfs
from hammer2_oracle.operations import record as records
from hammer2_oracle.operations.changes import Watch, cluster_record, look, written
from hammer2_oracle.operations.recorded import VDIR, blockref_record, number
from hammer2_oracle.operations.results import loaded, outcome_of, result_record
from hammer2_proofs.original.operations.chain_model import Misuse, Model
from hammer2_proofs.original.operations.client import Client, Violation
from hammer2_proofs.original.operations.judge import LoggingRunner
from hammer2_proofs.original.operations.search import Case, Script
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import Lookup, Resolve

type Any_ = Any
"""An argument or result of any call."""

_NO_FX: Final = records.Changes()
_FOUND: Final = records.Found(ret=None)
_CREATED: Final = records.Created(ret=0)
_MADE: Final = records.InodeCreated(ip=None, error=0, cluster=None)

CALLS: Final[dict[str, Callable[..., records.AnyCall]]] = {
    "kmalloc": records.Kmalloc,
    "kfree": lambda k: records.Kfree(k.id),
    "kprintf_already_locked": lambda k: records.Kprintf("already_locked", cluster=k.id),
    "kprintf_not_locked": lambda k: records.Kprintf("not_locked", cluster=k.id),
    "kprintf_cparent_null": lambda: records.Kprintf("cparent_null"),
    "kprintf_parent_mismatch": lambda chain, against: records.Kprintf(
        "parent_mismatch", chain=chain.id, parent=number(chain.parent), against=number(against)
    ),
    "kprintf_snapshot": lambda _: records.Kprintf("snapshot"),
    "tsleep": lambda ident, ticks: records.Tsleep(number(ident), ticks),
    "ref": lambda chain: records.ChainRef(chain.id, _NO_FX),
    "drop": lambda chain: records.ChainDrop(chain.id, _NO_FX),
    "unlock": lambda chain: records.ChainUnlock(chain.id, _NO_FX),
    "setflush": lambda chain: records.ChainSetflush(chain.id, _NO_FX),
    "flush": lambda chain: records.Flush(chain.id, _NO_FX),
    "lock": lambda chain, how: records.ChainLock(chain.id, how, _NO_FX),
    "lookup": lambda parent, key_next, beg, end, flags: records.ChainLookup(
        parent.chain.id, key_next, beg, end, parent.cache_index, flags, _FOUND
    ),
    "next": lambda parent, chain, key_next, beg, end, flags: records.ChainNext(
        parent.chain.id, chain.id, key_next, beg, end, parent.cache_index, flags, _FOUND
    ),
    "create": lambda parent, item, pmp, key, keybits, type_, size, flags: records.ChainCreate(
        number(parent.chain), number(item.chain), number(pmp), key, keybits, type_, size, flags, _CREATED
    ),
    "rename": lambda parent, chain, bref, flags: records.ChainRename(
        number(parent.chain), chain.id, flags, None if bref is None else blockref_record(bref), records.Renamed()
    ),
    "delete": lambda parent, chain, flags: records.ChainDelete(number(parent), chain.id, flags, _NO_FX),
    "modify": lambda chain, flags: records.ChainModify(chain.id, flags, _NO_FX),
    "resize": lambda ip, parent, chain, nradix, flags: records.ChainResize(
        number(ip), parent.id, chain.id, nradix, flags, _NO_FX
    ),
    "inode_repoint": lambda ip, k: records.InodeRepoint(ip.id, None, k.id),
    "vsetisdirty": lambda ip: records.Vsetisdirty(ip.id),
    "dirhash": lambda name: records.Dirhash(len(name.encode())),
    "inode_create": lambda hmp, name, flags: records.InodeCreate(
        f"iroot:{hmp}", VDIR, 0o755, len(name.encode()), None, flags, _MADE
    ),
    "inode_unlock_ex": lambda ip, k: records.InodeUnlockEx(ip.id, k.id),
    "uuidgen": lambda chain, offset: records.Uuidgen(chain.id, offset, 1, records.Filled(byte=0)),
    "adjreadcounter": lambda chain: records.Adjreadcounter(chain.id, chain.bytes),
    "io_getblk": lambda iocb: records.IoGetblk(
        iocb.chain.hmp, iocb.chain.bref.data_off, iocb.chain.bytes, iocb.cluster.id
    ),
    "callback": lambda iocb: records.Callback(iocb.cluster.id, number(iocb.chain), iocb.lbase),
}
"""The record constructor for each method of the model."""


def bookkeeping(name: str, args: tuple[Any, ...], result: Any_) -> dict[int, tuple[int, int]]:
    """Return the changes to refs and locks that a replay applies by itself for a call (FORMAT.md 2.4)."""
    counts: dict[int, tuple[int, int]] = {}

    def count(chain: Chain, refs: int, locks: int) -> None:
        was = counts.get(chain.id, (0, 0))
        counts[chain.id] = (was[0] + refs, was[1] + locks)

    if name in ("ref", "drop"):
        count(args[0], 1 if name == "ref" else -1, 0)
    elif name == "lock":
        count(args[0], 0 if args[1] & Resolve.NOREF else 1, 1)
    elif name == "unlock":
        count(args[0], -1, -1)
    elif name in ("lookup", "next"):
        locks = 0 if args[-1] & Lookup.NOLOCK else 1
        if name == "next":
            count(args[1], -1, -locks)
        if result[0] is not None:
            count(result[0], 1, locks)
    return counts


BEFORE_EFFECTS: Final = frozenset({"ref", "drop", "lock", "unlock"})
"""The calls whose counting a replay applies before their effects, instead of after."""


class Recording:
    """A proxy between a client and its model that records every call.

    The trace ends before an operation that the format cannot express: one whose read fails at once (io_getblk has no
    effects), or one on a freed cluster.
    """

    def __init__(self, client: Client | Model) -> None:
        """Record all operations of a client, or those on a bare model that ``begins`` and ``ends`` announce."""
        self._model: Final[Any] = client if isinstance(client, Model) else client.model
        if not isinstance(client, Model):
            client.observer = self
            client.on = LoggingRunner(cast(ChainLayer, self), client.on.semantics, client.model.notes)
        for n, pfs in enumerate(self.pmps):
            pfs.id = n
        self._world: records.World | None = None
        self._steps: list[Any] = []
        self._doing: tuple[str, dict[str, Any]] = "", {}
        self._calls: list[Any] = []
        self.whole = True
        """Whether the trace contains all operations."""
        self.inodes = [Inode(inode.id, inode.vp, inode.flags) for inode in self._model.inodes]
        """The inodes as the trace has them, without the caller's own flag changes."""
        self._flags: list[int] = []
        self._watch = Watch(self)
        self._seen = self._watch.chains

    # ---- observed state

    @property
    def pmps(self) -> Sequence[Pfs]:
        """The PFSs by number."""
        return [pfs for pfs in (self._model.pfs, self._model.spmp) if pfs is not None]

    @property
    def chains(self) -> Sequence[Chain]:
        """The chains by number."""
        chains: Sequence[Chain] = self._model.chains
        return chains

    @property
    def clusters(self) -> Mapping[int, Cluster]:
        """The live clusters by number."""
        clusters: Mapping[int, Cluster] = self._model.clusters
        return clusters

    @property
    def freed(self) -> Sequence[int]:
        """All freed clusters."""
        freed: Sequence[int] = self._model.freed
        return freed

    # ---- chain layer

    def __getattr__(self, name: str) -> Callable[..., Any]:
        """Return a recording wrapper for a method of the model."""
        if name not in CALLS:
            raise AttributeError(name)
        inner = getattr(self._model, name)

        async def waiting(*args: Any) -> Any_:  # noqa: ANN401 - passes them on
            position, slots = self._begin(name, args)
            marks = {*self.pmps[0].behind}
            try:
                result = await inner(*args)
            except Misuse as misuse:  # the call has no effect, and the operation continues
                self._model.misuses.append(str(misuse))
                result = 0 if name == "create" else None
            self._end(name, position, slots, args, result)
            if gone := self.pmps[0].behind - marks:
                self._add_disconnects(position, sorted(gone))
            return result

        def plain(*args: Any) -> Any_:  # noqa: ANN401 - passes them on
            position, slots = self._begin(name, args)
            result = inner(*args)
            self.whole &= name != "io_getblk" or not self._has_failed(args[0])
            self._end(name, position, slots, args, result)
            return result

        call = waiting if inspect.iscoroutinefunction(inner) else plain
        self.__dict__[name] = call  # later lookups bypass __getattr__
        return call

    def _has_failed(self, iocb: Iocb) -> bool:
        """Return whether a read has already failed."""
        return bool(iocb.error) and all(other is not iocb for other in self._model.pending)

    def _begin(self, name: str, args: tuple[Any, ...]) -> tuple[int, list[Chain | None]]:
        self._calls.append(CALLS[name](*args) if name != "kmalloc" else records.Kmalloc(self._model.made))
        if hasattr(self._calls[-1], "fx"):
            self.look()  # as effects of this call, the operation's own edits would be handed to the port
        return len(self._calls) - 1, [arg.chain for arg in args if isinstance(arg, ClusterItem)]

    def _end(self, name: str, position: int, slots: list[Chain | None], args: tuple[Any, ...], result: Any_) -> None:
        call = self._calls[position]
        fx = getattr(call, "fx", UNSET)
        if fx is UNSET:
            return
        created = name == "create" and slots[1] is None and args[1].chain is not None
        counts = {args[1].chain.id: (1, 1)} if created else bookkeeping(name, args, result)
        fields: dict[str, Any] = self._changes(counts, before=name in BEFORE_EFFECTS)
        if slots and args[0].chain is not slots[0]:
            fields["parent"] = number(args[0].chain)
        match name:
            case "lookup" | "next":
                fields |= {"ret": number(result[0]), "key_next": result[1]}
                if args[0].cache_index != call.cache:
                    fields["cache"] = args[0].cache_index
            case "create":
                fields |= {"ret": result} | ({"chain": args[1].chain.id} if created else {})
            case "inode_create":
                ip, cluster, error = result
                made = None if cluster is None else cluster_record(cluster)
                fields |= {"ip": number(ip), "error": error, "cluster": made}
            case "uuidgen":
                fields = {"byte": self._model.uuids}
        fx = type(fx)(**fields)
        self._calls[position] = structs.replace(call, fx=UNSET if fx == records.Changes() else fx)

    def _add_disconnects(self, position: int, slots: list[int]) -> None:
        call = self._calls[position]
        effects = call.fx or (records.Renamed() if isinstance(call, records.ChainRename) else records.Changes())
        self._calls[position] = structs.replace(call, fx=structs.replace(effects, disconnects=slots))

    def _changes(self, counts: dict[int, tuple[int, int]], *, before: bool) -> dict[str, Any]:
        """Return the changes to chains since the last snapshot, minus the counting that a replay applies."""
        was = self._seen
        now = look(self.chains, self._seen)
        new = []
        assignments = []
        data = []
        for n in sorted({*now.differing(was), *counts}):
            refs, locks = counts.get(n, (0, 0))
            if n >= len(was.fields):
                record = now.record(n)
                new.append(structs.replace(record, refs=record.refs - refs, locks=record.locks - locks))
                continue
            *rest, old_refs, old_locks = was.fields[n]
            booked = (*rest, old_refs + refs, old_locks + locks)
            if now.fields[n] != booked:
                later = {} if before else {"refs": refs, "locks": locks}
                for name, value, old in zip(records.CHAIN_FIELDS, now.fields[n], booked, strict=False):
                    if value != old:
                        assignments.append((n, name, value - later[name] if name in later else written(name, value)))
            if now.data[n] is not was.data[n]:
                data.append((n, now.data_record(n)))
        self._seen = now
        changes = {"new": new, "set": assignments, "data": data}
        return {name: value for name, value in changes.items() if value}

    def take_effects(self) -> records.Changes | UnsetType:
        """Return the effects of the last call, if there was one since this was last asked."""
        calls, self._calls = self._calls, []
        return getattr(calls[-1], "fx", UNSET) if calls else UNSET

    def look(self) -> None:
        """Take a snapshot, so that earlier changes are not attributed to the next call."""
        self._seen = look(self.chains, self._seen)

    # ---- client events

    def begins(self, operation: str, args: dict[str, object]) -> None:
        """Start an operation, first recording the client's own edits."""
        if self._world is None:
            self._watch = Watch(self)
            self._seen = self._watch.chains
            self._world = self._current_world()
        else:
            self._note_edits()
        self._calls = []
        self._doing = operation, args
        self._flags = [inode.flags for inode in self._model.inodes]
        gone = [arg for arg in args.values() if isinstance(arg, Cluster) and arg.id not in self.clusters]
        self.whole &= not gone

    def ends(self, result: object) -> None:
        """Record an operation that returned."""
        operation, args = self._doing
        written = self._loaded(**args) if operation == "load_async" else result_record(operation, result)
        self._write("ok", written)

    def _loaded(self, cluster: Cluster, callback: Callable[[Iocb], None], ptr: object, **_: object) -> object:
        """Return the result of load_async, excluding the effects of a read that completed at once."""
        result = loaded(cluster, callback, ptr)
        reads = any(isinstance(call, records.IoGetblk) for call in self._calls)
        return structs.replace(result, error=0, dio_null=True) if reads else result

    def fails(self, end: Exception) -> None:
        """Record an operation that raised."""
        self._write(outcome_of(end), UNSET)

    def _write(self, outcome: str, result: object) -> None:
        for recorded, inode, flags in zip(self.inodes, self._model.inodes, self._flags, strict=True):
            recorded.flags = (recorded.flags | inode.flags & ~flags) & ~(flags & ~inode.flags)
        operation, args = self._doing
        fields = {} if result is UNSET else {"result": result}
        self._step(operation, _arguments(operation, args), outcome, self._calls, **fields)
        self._seen = self._watch.chains
        self._calls = []  # later calls, such as read completions, do not belong to the operation

    def _step(self, op: str, args: dict[str, Any], outcome: str, calls: list[Any], **result: object) -> None:
        cls = records.STEPS[op]
        state = self._watch.changes()
        if self.whole:
            self._steps.append(
                cls(args=cls.__annotations__["args"](**args), outcome=outcome, calls=calls, state=state, **result)
            )

    def _current_world(self) -> records.World:
        pmps = [records.PfsRecord([*pfs.pfs_types], pfs.pfs_nmasters, sorted(pfs.behind) or UNSET) for pfs in self.pmps]
        inodes = [records.InodeRecord(inode.vp, inode.flags) for inode in self._model.inodes]
        chains = self._seen.records()
        return records.World(pmps, inodes, chains, [cluster_record(cluster) for cluster in self.clusters.values()])

    def _note_edits(self) -> None:
        """Record the caller's own data writes, references and marks as an ``env`` step."""
        was = self._seen
        changes = self._changes({}, before=True)
        poke = [
            (n, position, 1, byte)
            for n, (new, old) in enumerate(zip(self._seen.data, was.data, strict=False))
            if new is not old and new is not None and old is not None
            for position, byte in enumerate(new)
            if old[position] != byte
        ]
        env = {
            "set": changes.get("set", UNSET),
            "poke": _runs(poke) or UNSET,
            "behind": self._watch.changed_marks() or UNSET,
        }
        if any(value is not UNSET for value in env.values()):
            self._step("env", env, "ok", [])

    def trace(self, name: str) -> records.Trace:
        """Return the recorded trace."""
        assert self._world is not None  # noqa: S101 - every program has an operation
        return records.Trace(name, "multi", self._world, self._steps)


def _runs(poke: list[tuple[int, int, int, int]]) -> list[tuple[int, int, int, int]]:
    """Merge adjacent equal bytes into runs."""
    runs: list[tuple[int, int, int, int]] = []
    for chain, position, length, byte in poke:
        if runs and runs[-1][0] == chain and runs[-1][1] + runs[-1][2] == position and runs[-1][3] == byte:
            runs[-1] = (chain, runs[-1][1], runs[-1][2] + length, byte)
        else:
            runs.append((chain, position, length, byte))
    return runs


def _arguments(operation: str, args: dict[str, object]) -> dict[str, Any]:
    """Convert an operation's arguments to record format."""
    names = {"ocluster": "cluster", "supplied": "cluster"}
    left_out = {"on", "callback", "ptr"}
    plain = {
        names.get(name, name): number(value) if isinstance(value, Chain | Cluster | Pfs | Inode) else value
        for name, value in args.items()
        if name not in left_out
    }
    if operation == "rename":
        key = args["key"]
        plain["bref"] = records.NewKey(*key) if isinstance(key, tuple) else None
        del plain["key"]
    return plain


def record_case(
    case: Case, picks: Sequence[int] | Script, semantics: Semantics, name: str
) -> tuple[records.Trace, bool]:
    """Record a run with scripted faults up to its first violation. Also return whether the trace is complete."""
    script = picks if isinstance(picks, Script) else Script(picks)
    client = Client(case.world.specs, case.world.nmasters, semantics, script)
    client.model.lenient = True
    recording = Recording(client)
    with suppress(Violation):
        case.program(client)
    return recording.trace(name), recording.whole
