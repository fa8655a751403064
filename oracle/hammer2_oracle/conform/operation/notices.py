"""The optional messages by which a port shows what the caller and the disk get.

An operation trace lacks the data at a flush, the errors of the operations that are void in C, and the end of a read.
A test case therefore lacks them too, and the reference runs again to predict them.
"""

from collections.abc import Sequence
from itertools import zip_longest
from typing import Any, Final, NamedTuple, cast

from msgspec import UNSET, structs

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.data import load_async
from hammer2_cluster.original.objects import Chain, Iocb
from hammer2_oracle.conform.operation.case import OperationCase, disconnects_in, world_of
from hammer2_oracle.conform.operation.hypotheses import Listening
from hammer2_oracle.conform.operation.states import compare_values, maximal_runs
from hammer2_oracle.conform.port.messages import (
    AskedCall,
    Delivered,
    Done,
    Flushing,
    HasRoom,
    IoDone,
    Notice,
    OperationQuestion,
    Returned,
    ShownMarks,
)
from hammer2_oracle.operations import record as records
from hammer2_oracle.operations.recorded import Diverged, RecordedWorld, blockref_record, number, pack
from hammer2_oracle.operations.replay import Replay
from hammer2_oracle.terminal.restrictions import Gap
from hammer2_spec.semantics import Semantics, keeps_one_file
from hammer2_spec.vocabulary import INODE_BYTES, OFF_MASK_RADIX, Error

RETURNS_AN_ERROR: Final = {
    "lock": "failed_lock",
    "resize": "rechecked_write",
    "modify": "rechecked_write",
    "modsync": "tolerant_modsync",
    "rename": "reported_rename",
    "delete": "reported_delete",
}
"""The operations that are void in C, each with the repair that gives it a result."""
MARKING: Final = ("modify", "modify_ip", "modsync", "resize", "create", "rename", "delete")
"""The operations that mark nodes."""
WRITES: Final = ("chain_modify", "chain_resize", "chain_create", "chain_rename", "chain_delete")
"""The calls that need space."""
MARKS_AT_AN_UNLOCK: Final = "marks at the unlock of chains"
"""The field that differs if a node is marked too late."""
UNSHOWN: Final = {
    Gap.NO_FLUSHED_DATA: "the data at a flush",
    Gap.NO_RETURNED_ERRORS: "the returned error",
    Gap.NO_FAILED_READS: "the next attempt after a failed read",
    Gap.NO_MARKS_AT_CALLS: "the order of marks and unlocks",
    Gap.NO_RESERVATIONS: "the call of has_room, without which one write to full disks marks all masters,",
}
"""What cannot be checked without each kind of message."""


class LateMark(NamedTuple):
    """The unlock of a member whose node was marked only later."""

    chain: int
    shown: list[int]
    due: list[int]


def name_of(call: AskedCall) -> str:
    """Return the name of a call or notice in the protocol."""
    return str(call.__struct_config__.tag)


def read_error(data_off: int) -> int:
    """Return the result of reading a block. The offsets are random, so two of three blocks are bad."""
    return int(Error.IO) if data_off // (OFF_MASK_RADIX + 1) % 3 else 0


class Notices:
    """Separates the notices of one operation from its calls, and ends its reads."""

    def __init__(self) -> None:
        self.flushes: Final[list[Flushing | None]] = []
        """The notice that came just before each flush."""
        self.returned: int | None = None
        self.after_the_call: Final[list[AskedCall]] = []
        """All messages from the end of the first read on."""
        self._pending_offsets: Final[list[int]] = []
        self._previous: AskedCall | None = None
        self._names: Final[set[str]] = set()
        self._marks_at_unlocks: Final[dict[int | None, ShownMarks]] = {}

    def answer(self, said: AskedCall, behind: ShownMarks = UNSET) -> dict[str, Any] | None:
        """Return the effects of a message, or None if it is a call of the operation itself."""
        previous, self._previous = self._previous, said
        self._names.add(name_of(said))
        if isinstance(said, HasRoom):
            return {"ret": True}  # the reference reserves nothing, so only the sequences have full nodes
        if name_of(said) == "io_getblk":
            self._pending_offsets.append(cast(records.IoGetblk, said).data_off)
        if name_of(said) == "chain_unlock":  # only the last one lets another thread in
            self._marks_at_unlocks[cast(records.ChainUnlock, said).chain] = behind
        if name_of(said) == "flush":
            self.flushes.append(_normalized(previous) if isinstance(previous, Flushing) else None)
        if isinstance(said, Returned):
            self.returned = said.error
        elif self.after_the_call or isinstance(said, IoDone | Delivered):
            self.after_the_call.append(said)
        elif not isinstance(said, Notice):
            return None
        if isinstance(said, IoDone):
            return {"error": read_error(self._pending_offsets.pop(0)) if self._pending_offsets else 0}
        return {}

    @property
    def has_any(self) -> bool:
        """Whether the port has sent a notice."""
        return any(self.flushes) or self.returned is not None or bool(self.after_the_call)

    def unchecked(self, op: str, semantics: Semantics) -> list[Gap]:
        """Return the parts of an operation that the port has not shown."""
        is_missing = {
            Gap.NO_FLUSHED_DATA: None in self.flushes,
            Gap.NO_RETURNED_ERRORS: self.returned is None and _returns_an_error(op, semantics),
            Gap.NO_FAILED_READS: self._pending_offsets and semantics.valid_data,
            Gap.NO_MARKS_AT_CALLS: UNSET in self._marks_at_unlocks.values()
            and op in MARKING
            and semantics.marked_nodes,
            Gap.NO_RESERVATIONS: "has_room" not in self._names
            and not self._names.isdisjoint(WRITES)
            and op in MARKING
            and keeps_one_file(semantics),
        }
        return [gap for gap in UNSHOWN if is_missing[gap]]

    def late_mark(self, question: OperationQuestion, done: Done, calls: Sequence[records.AnyCall]) -> LateMark | None:
        """Find a member of an argument that was unlocked before the operation marked its node."""
        if question.op == "create" and isinstance(done.result, dict) and done.result.get("error") == 0:
            return None  # it keeps a quorum locked, and could not know earlier that it would stand
        for name in ("cluster", "cparent"):
            cluster = question.world.clusters.get(question.args.get(name, -1))
            if cluster is None or cluster.pmp is None:
                continue
            for slot in sorted({*(done.state.behind or {}).get(cluster.pmp, ())} - disconnects_in(calls)):
                chain = cluster.slots[slot]
                marks = self._marks_at_unlocks.get(chain, UNSET)
                if chain is not None and marks is not UNSET and slot not in (shown := marks.get(cluster.pmp, [])):
                    return LateMark(chain, sorted(shown), sorted([*shown, slot]))
        return None

    def compare(self, case: OperationCase, done: Done, semantics: Semantics) -> None:
        """Compare the notices with those of the reference, after all else has agreed. Raise Diverged."""
        if case.asserts:
            return
        if late := self.late_mark(case.question, done, case.calls):
            raise Diverged(f"{MARKS_AT_AN_UNLOCK}[{late.chain}]", late.due, late.shown)
        if not self.has_any:
            return
        expected = predicted(case, semantics)
        for index, (right, got) in enumerate(zip(expected.flushes, self.flushes, strict=True)):
            if got is not None:
                compare_values(f"flushing[{index}]", right, got)
        if self.returned is not None and _returns_an_error(case.question.op, semantics):
            compare_values("returned.error", expected.returned, self.returned)
        if self.after_the_call:
            for index, pair in enumerate(zip_longest(expected.after_the_call, self.after_the_call)):
                compare_values(f"after_the_call[{index}]", *pair)


def _returns_an_error(op: str, semantics: Semantics) -> bool:
    return op in RETURNS_AN_ERROR and getattr(semantics, RETURNS_AN_ERROR[op])


def _normalized(notice: Flushing) -> Flushing:
    """Only inodes are flushed, and memory beyond their size is no part of them."""
    return structs.replace(notice, data=notice.data and maximal_runs(notice.data, INODE_BYTES))


class _Noticing(Listening):
    """Adds the notices to the calls, as the glue of a port does."""

    def __init__(self, world: RecordedWorld) -> None:
        super().__init__(world)
        self._pending: Final[list[Iocb]] = []

    async def flush(self, chain: Chain) -> None:
        data = None if chain.data is None else pack(chain.data)
        self.said.append(Flushing(chain.id, blockref_record(chain.bref), data))
        await super().flush(chain)

    def io_getblk(self, iocb: Iocb) -> None:
        super().io_getblk(iocb)
        self._pending.append(iocb)

    def deliver(self, iocb: Iocb) -> None:
        if IoDone() in self.said:
            self.said.append(Delivered(number(iocb.chain), iocb.lbase, iocb.error, iocb.ptr is self))

    def end_reads(self) -> None:
        while self._pending:
            iocb = self._pending.pop(0)
            self.said.append(IoDone())
            iocb.error = read_error(deref(iocb.chain).bref.data_off)
            iocb.callback(iocb)


def predicted(case: OperationCase, semantics: Semantics) -> Notices:
    """Return the notices of the reference."""
    op = case.question.op
    world = world_of(case.question.world)
    layer = _Noticing(world)
    layer.expect(case.calls)
    replay = Replay(world, semantics, layer, accepts_misuse=True)
    args = records.decode_arguments(op, case.question.args)
    if op == "load_async":
        load_async(replay.on, replay.cluster(args.cluster), layer.deliver, layer)
        layer.end_reads()
    elif isinstance(result := replay.operate(op, args), int):
        layer.said.append(Returned(int(result)))
    notices = Notices()
    for said in layer.said:
        notices.answer(said)
    return notices
