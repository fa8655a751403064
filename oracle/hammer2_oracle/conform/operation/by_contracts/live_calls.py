"""Perform a port's calls on the model of the chain layer, and log them for the contracts."""

from collections.abc import Coroutine, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final, cast

import msgspec
from msgspec import UNSET, structs

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.call_log import CallLog
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.objects import Blockref, Chain, Cluster, ClusterItem, Iocb
from hammer2_cluster.original.sequential import Sequential
from hammer2_oracle.conform.operation.by_contracts.clauses import (
    ENDS,
    KNOWN_OBJECTS,
    RIGHT_ARGUMENTS,
    Broken,
    broken,
    of_the_chain_layer,
)
from hammer2_oracle.conform.operation.by_contracts.model import RebuiltModel
from hammer2_oracle.conform.operation.case import MAX_CALLS, NOTHING, ModelledCase
from hammer2_oracle.conform.operation.checker import SAID
from hammer2_oracle.conform.operation.notices import Notices, name_of, read_error
from hammer2_oracle.conform.port.messages import AskedCall, Delivered, ShownMarks
from hammer2_oracle.operations import record as records
from hammer2_oracle.operations.kind import in_json
from hammer2_oracle.operations.recorded import VDIR, Diverged, blockref_record, unpack
from hammer2_oracle.operations.recorder import Recording
from hammer2_spec.breach import chain_text
from hammer2_spec.cluster_rules import owner_of
from hammer2_spec.effects.entry import Call
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import CLUSTER_ZFLAGS, INODE_BYTES, OFF_MASK_RADIX, ClusterFlag

MAX_UUIDS: Final = 100
"""One byte stands for an id, and must differ from the bytes of the model's own ids."""


def named[Thing](kind: str, objects: Sequence[Thing] | Mapping[int, Thing], number: int | None) -> Thing:
    """Return the object that a port names. Raise Broken."""
    if number is None or number not in (objects if isinstance(objects, Mapping) else range(len(objects))):
        raise broken(KNOWN_OBJECTS, f"the {kind}", "NULL" if number is None else f"number {number}", "one that exists")
    return objects[number]


def _require(condition: object, subject: str, found: object, allowed: object) -> None:
    if not condition:
        raise broken(RIGHT_ARGUMENTS, subject, found, allowed)


class LiveCalls:
    """The chain layer of one case. After a call that breaks a rule, the others have no effect."""

    def __init__(self, case: ModelledCase, semantics: Semantics) -> None:
        self.model: Final = RebuiltModel(case)
        self._arguments: Final = case.question.args
        self.recording: Final = Recording(self.model)
        self.log: Final = CallLog(cast(ChainLayer, self.recording))
        self.on: Final = Sequential(cast(ChainLayer, self.log), semantics)
        self.model.note_disconnect = lambda slot: self.log.calls.append(Call("disconnect", slot))
        self.notices: Final = Notices()
        self.answered: Final[list[records.AnyCall]] = []
        """The calls with their effects."""
        self.broken: Broken | None = None
        self.reads: Final[list[Iocb]] = []
        self.deliveries: Final[list[Iocb]] = []
        self.ptr: Final = object()
        self._unshown_flushes: Final[list[Chain]] = []
        self._messages = 0
        cparent = self.model.clusters.get(self._arguments.get("cparent", -1))
        self._parent_slots: Final = (
            {owner_of(chain): cparent.array[slot] for slot, chain in cparent.members()} if cparent else {}
        )

    def __call__(self, said: AskedCall, behind: ShownMarks) -> dict[str, Any]:
        """Return the effects of a message. Raise Diverged after too many."""
        self._messages += 1
        if self._messages > MAX_CALLS:
            self.broken = self.broken or broken(ENDS, "the number of calls", "unlimited", f"at most {MAX_CALLS:,}")
            raise Diverged(ENDS.name, None, None)
        of_a_notice = self.notices.answer(said, behind)
        if self.broken is None:
            try:
                return self._answer(said) if of_a_notice is None else self._note(said) or of_a_notice
            except Broken as error:
                subject = f"in {in_json(said)}, {error.breach.subject}"
                self.broken = Broken(error.clause, replace(error.breach, subject=subject))
        return NOTHING.get(SAID[type(said)], {}) if of_a_notice is None else of_a_notice

    def _answer(self, said: AskedCall) -> dict[str, Any]:
        earlier = {chain.id: (chain.refs, chain.locks, chain.parent) for chain in self._named_chains(said)}
        started = self._start(said)
        if isinstance(started, Coroutine):
            self.on.run(started)
        effects = started if isinstance(started, records.Changes) else self.recording.take_effects()
        fields: dict[str, Any] = structs.asdict(said) | ({"fx": effects} if effects else {})
        self.answered.append(SAID[type(said)](**fields))
        if self.model.misuses:
            assumption, _, chain = self.model.misuses[0].partition(" (")
            states = [
                f"chain {number} has refs {refs}, locks {locks} and the parent {chain_text(parent)}"
                for number, (refs, locks, parent) in earlier.items()
            ]
            found = " ".join(["called", *(f"while {state}" for state in states)])
            allowed = f"preceded by calls that make this true of {chain.rstrip(')')}, or left out: {assumption}"
            self.broken = broken(of_the_chain_layer(assumption), name_of(said), found, allowed)
        return {} if effects is UNSET else msgspec.to_builtins(effects)

    def _named_chains(self, said: AskedCall) -> list[Chain]:
        numbers = (getattr(said, field, -1) for field in ("chain", "parent"))
        return [self.model.chains[number] for number in numbers if number in range(len(self.model.chains))]

    def _chain(self, number: int | None) -> Chain:
        return named("chain", self.model.chains, number)

    def _cluster(self, number: int | None) -> Cluster:
        return named("cluster", self.model.clusters, number)

    def _parent_slot(self, number: int | None) -> ClusterItem:
        """The protocol names only the parent's chain, but the contracts tell the calls apart by its slot."""
        parent = self._chain(number)
        _require(
            owner_of(parent) in self._parent_slots, "the parent", chain_text(parent), "the chain in a slot of cparent"
        )
        slot = self._parent_slots[owner_of(parent)]
        slot.chain = parent
        return slot

    def _start(self, call: Any) -> object:  # noqa: ANN401 - any call
        log, name = self.log, name_of(call)
        match name:
            case "chain_ref" | "chain_drop" | "chain_unlock" | "chain_setflush":
                return getattr(log, name.removeprefix("chain_"))(self._chain(call.chain))
            case "chain_lock":
                return log.lock(self._chain(call.chain), call.how)
            case "chain_modify":
                return log.modify(self._chain(call.chain), call.flags)
            case "chain_delete":
                return log.delete(self._chain(call.parent), self._chain(call.chain), call.flags)
            case "kprintf" | "dirhash" | "adjreadcounter":
                return None
        return getattr(self, f"_{name}")(call)

    # ---- the kernel

    def _kmalloc(self, call: records.Kmalloc) -> None:
        _require(call.cluster == self.model.made, "the new cluster's number", call.cluster, self.model.made)
        self.log.kmalloc()

    def _kfree(self, call: records.Kfree) -> None:
        """No reply shows a freed cluster. If it still held anything, that is now a leak."""
        cluster = self._cluster(call.cluster)
        cluster.refs, cluster.focus = 0, None
        cluster.flags &= ~(CLUSTER_ZFLAGS | ClusterFlag.LOCKED)
        for item in cluster.array:
            item.chain = None
        self.log.kfree(cluster)

    def _tsleep(self, call: records.Tsleep) -> None:
        self.log.tsleep(None if call.ident is None else self._chain(call.ident), call.ticks)

    def _uuidgen(self, call: records.Uuidgen) -> records.Filled:
        """The port stores the ids itself, in a chain or in a variable."""
        self.model.uuids += call.count
        _require(self.model.uuids <= MAX_UUIDS, "the number of ids", self.model.uuids, f"at most {MAX_UUIDS}")
        return records.Filled(byte=self.model.uuids - call.count + 1)

    # ---- chains

    def _chain_lookup(self, call: records.ChainLookup) -> object:
        return self.log.lookup(self._parent_slot(call.parent), call.key_next, call.key_beg, call.key_end, call.flags)

    def _chain_next(self, call: records.ChainNext) -> object:
        parent, chain = self._parent_slot(call.parent), self._chain(call.chain)
        return self.log.next(parent, chain, call.key_next, call.key_beg, call.key_end, call.flags)

    def _require_passed_on(self, call: records.AnyCall, *names: str) -> None:
        for name in names:
            found, given = getattr(call, name), self._arguments.get(name)
            _require(found == given, name, found, f"{given}, the caller's")

    def _require_attachable(self, number: int | None, parent: ClusterItem) -> Chain:
        chain = self._chain(number)
        element = self.model.clusters.get(self._arguments.get("cluster", -1))
        is_member = element is not None and element.slot_of(chain) is not None
        node = deref(parent.chain).hmp
        _require(
            is_member and chain.hmp == node, "the chain", chain_text(chain), f"the cluster's member on node {node}"
        )
        return chain

    def _chain_create(self, call: records.ChainCreate) -> object:
        self._require_passed_on(call, "key", "keybits", "type", "bytes")
        parent = self._parent_slot(call.parent)
        item = ClusterItem(None if call.chain is None else self._require_attachable(call.chain, parent))
        pfs = None if call.pmp is None else named("PFS", self.model.world.pmps, call.pmp)
        return self.log.create(parent, item, pfs, call.key, call.keybits, call.type, call.bytes, call.flags)

    def _chain_rename(self, call: records.ChainRename) -> object:
        parent = self._parent_slot(call.parent)
        chain = self._require_attachable(call.chain, parent)
        bref = None if call.bref is None else Blockref(*structs.astuple(call.bref))
        if bref is not None:  # the chain layer takes the type and the size from there
            found, own = ((each.type, each.data_off & OFF_MASK_RADIX) for each in (bref, chain.bref))
            _require(found == own, "(type, size radix) of the blockref", found, f"{own}, as in the chain")
        return self.log.rename(parent, chain, bref, call.flags)

    def _chain_resize(self, call: records.ChainResize) -> object:
        self._require_passed_on(call, "ip", "nradix")
        inode = self.model.world.inode(call.ip)
        return self.log.resize(inode, self._chain(call.parent), self._chain(call.chain), call.nradix, call.flags)

    def _flush(self, call: records.Flush) -> None:
        """The chain stays modified, as it may, so the port keeps its data until the reply shows all edits."""
        chain, shown = self._chain(call.chain), self.notices.flushes[-1]
        self.model.require(chain.locks > 0, "a chain is flushed only while it is locked", chain)
        if shown is None:
            self._unshown_flushes.append(chain)
        else:
            _require(shown.chain == call.chain, "the chain in the notice before it", shown.chain, call.chain)
            self._log_flush(chain, unpack(shown.data), shown.bref)

    def _log_flush(self, chain: Chain, data: bytearray | None, bref: records.BlockrefRecord) -> None:
        content = bytes(data or b"").ljust(INODE_BYTES, b"\0")
        self.log.calls.append(Call("flush", chain, (content, bref.mirror_tid, bref.bflags)))

    def assume_final_data_was_flushed(self) -> None:
        """Log the flushes whose data the port has not shown. Its reply must already be laid over the model."""
        for chain in self._unshown_flushes:
            self._log_flush(chain, chain.data, blockref_record(chain.bref))

    # ---- inodes

    def _inode_repoint(self, call: records.InodeRepoint) -> None:
        _require(call.pip is None, "pip", call.pip, "NULL, so that the inode keeps its parent")
        self.log.inode_repoint(named("inode", self.model.inodes, call.ip), self._cluster(call.cluster))

    def _vsetisdirty(self, call: records.Vsetisdirty) -> None:
        self.log.vsetisdirty(named("inode", self.model.inodes, call.ip))

    def _inode_create(self, call: records.InodeCreate) -> object:
        name = self._arguments.get("name", "")
        node = named("device", self.model.nodes, None if call.dip is None else int(call.dip.removeprefix("iroot:")))
        found, asked = (
            (call.va_type, call.va_mode, call.name_len, call.cluster),
            (VDIR, 0o755, len(name.encode()), None),
        )
        _require(found == asked, "(va_type, va_mode, name_len, cluster)", found, asked)
        return self.log.inode_create(node.number, name, call.flags)

    def _inode_unlock_ex(self, call: records.InodeUnlockEx) -> None:
        self.log.inode_unlock_ex(named("inode", self.model.inodes, call.ip), self._cluster(call.cluster))

    # ---- loads. A call shows only a part of its control block, and the result has the rest.

    def _control_block(self, chain: Chain | None, lbase: int, error: int = 0) -> Iocb:
        return Iocb(lambda _: None, self._cluster(self._arguments.get("cluster")), chain, self.ptr, lbase, error=error)

    def _begin_read(self, call: records.IoGetblk) -> Iocb:
        self._require_passed_on(call, "cluster")
        for slot, chain in self._cluster(call.cluster).members():
            if (chain.hmp, chain.bref.data_off, chain.bytes) == (call.hmp, call.data_off, call.bytes):
                self.reads.append(self._control_block(chain, slot, read_error(call.data_off)))
                return self._control_block(chain, slot)
        raise broken(
            RIGHT_ARGUMENTS, "(hmp, data_off, bytes)", (call.hmp, call.data_off, call.bytes), "those of a member"
        )

    def _io_getblk(self, call: records.IoGetblk) -> None:
        _require(not self.reads, "the control block", "in use by an earlier read", "used for one read at a time")
        self.log.calls.append(Call("io_getblk", self._begin_read(call)))

    def _callback(self, call: records.Callback) -> None:
        self._require_passed_on(call, "cluster")
        chain = None if call.chain is None else self._chain(call.chain)
        self.log.calls.append(Call("callback", self._control_block(chain, call.lbase)))

    def _note(self, said: AskedCall) -> dict[str, Any]:
        """Follow a notice, or a call that comes after the end of a read. Return the effects of such a call."""
        if isinstance(said, Delivered):
            block = self._control_block(None if said.chain is None else self._chain(said.chain), said.lbase, said.error)
            block.ptr = self.ptr if said.ptr_ok else None
            self.deliveries.append(block)
        elif name_of(said) == "io_getblk":
            self._begin_read(cast(records.IoGetblk, said))
        elif type(said) in SAID:
            return self._answer(said)
        return {}
