"""The change that takes a soft master's batches to the quorum. It reads one block of a file at a time."""

from collections import defaultdict
from collections.abc import Collection, Sequence
from contextlib import suppress
from hashlib import blake2b
from typing import Final, NamedTuple

from hammer2_cluster.core.errors import DamagedError, NotFoundError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.unknown import Unknown, known
from hammer2_cluster.replication.outbox import restores
from hammer2_cluster.replication.outbox.batches import (
    LOST_ID,
    AfterLoss,
    Batch,
    SoftView,
    StoredWrite,
    pieces_of,
)
from hammer2_cluster.replication.outbox.digests import NO_FILE, UNREADABLE, outline_of, stamp_of, summary_of
from hammer2_cluster.replication.outbox.marks import Conflict, LostMark, Mark, Unread, read_marks, write_mark
from hammer2_cluster.storage.files.directory import shown
from hammer2_cluster.storage.files.filesystem import Filesystem, Flushed
from hammer2_cluster.storage.files.replicas import Copies, leading
from hammer2_cluster.storage.tree.inode_data import NAME_MAX, SUPERSEDED, WHITEOUT
from hammer2_models.replication.merging import Verdict, Write, covered, verdicts
from hammer2_spec.vocabulary import DIRHASH_LOMASK, DIRHASH_VISIBLE

MAX_UNTOLD: Final = 1000
"""The most conflicts of earlier automatic merges that a mark keeps."""


class _SoftWrite(NamedTuple):
    """One write of a batch."""

    rule_input: Write
    batch_id: bytes
    place: Unread
    file: Copies | None = None
    """None if its content cannot be read."""
    size: int = 0
    hole_bytes: int = 0
    after_loss: int = 0
    is_lost: bool = False
    """Whether it has had a content, and that is unknown."""


class _Step(NamedTuple):
    """The change of one name at the quorum."""

    name: bytes
    old_key: int | None
    write: _SoftWrite


class Merged(NamedTuple):
    """The result of a merge."""

    mark: Mark
    conflicts: Sequence[Conflict]
    """Those that no requested merge has returned."""
    new_conflicts: Sequence[Conflict]
    """All of the mark's conflicts, if an earlier attempt has committed it."""
    damage: str = ""
    """Names the writes that were left out, if any."""
    is_restored: bool = False


class _Plan(NamedTuple):
    """The decisions of a merge."""

    steps: dict[bytes, _Step]
    conflicts: list[Conflict]
    unread: dict[Unread, bytes]
    """The writes that cannot be read, with their names."""
    waiting: dict[Unread, bytes]
    """The whole writes that are left out with them, because they may build on them, or replace their last copy."""
    uncompared: dict[Unread, bytes]
    """The writes that are left out because the quorum cannot read its file of their name."""


async def merge_into(filesystem: Filesystem, source: SoftView, last_id: bytes | None, pfs_type: int) -> Merged:
    """Apply the whole writes up to the batch ``last_id`` that the quorum lacks, as the only change of a write.

    Raises DamagedError, NoSpaceError, UnavailableError.
    """
    async with filesystem.flushed() as version:
        own_mark, old_mark = await read_marks(
            (source.replicas, source.live), (version.replicas, version.live), source.node
        )
        if isinstance(old_mark, LostMark):
            raise old_mark.error(source.node)
        merged = covered(source.ids, old_mark and old_mark.batch_id)
        sealed = source.batches[: max(merged, covered(source.ids, last_id))]
        batches = [batch for batch in source.unmerged(old_mark) if sealed and batch.key <= sealed[-1].key]
        is_restored, is_stray = _comparison(source, own_mark, old_mark)
        later = source.batches[len(sealed) :]
        writes = await _writes_by_name(source, batches)
        has_lost_batch = any(batch.id == LOST_ID for batch in later)
        plan = await _plan(version, source, writes, is_restored=is_restored, has_lost_batch=has_lost_batch)
        for batch in sealed[merged:]:
            plan.conflicts.extend(await _unrecorded_removals(version, source, batch))
    for name, old_key, write in plan.steps.values():
        if old_key is not None:  # a put would have to read the inode, which may be damaged on some masters
            await filesystem.replace_entry(old_key)
        if write.rule_input.content is not None:
            await filesystem.put(name, pieces_of(source.replicas, deref(write.file)), write.size, write.hole_bytes)
    mark = old_mark or Mark(pfs_type)
    if batches:
        untold = mark.conflicts[-MAX_UNTOLD:] if merged else ()
        left_out = *plan.unread, *plan.waiting, *plan.uncompared
        mark = Mark(pfs_type, sealed[-1].id, (*untold, *plan.conflicts), left_out, mark.stray_id)
    if is_stray and isinstance(own_mark, Mark):
        mark = mark._replace(stray_id=own_mark.batch_id)
    if mark != old_mark:
        await write_mark(filesystem, source.node, mark)
    lost = {*plan.unread.values()}
    for batch in later:
        names = {write.name for write in source.writes_in(batch)}
        lost = lost | names if batch.id == LOST_ID else lost - names
    conflicts = mark.conflicts if sealed else ()
    damage = _damage(source, lost, {*plan.waiting.values()}) or _damage_at_quorum(source, {*plan.uncompared.values()})
    return Merged(mark, conflicts, plan.conflicts if batches else conflicts, damage, is_restored)


def _comparison(source: SoftView, own: Mark | Unknown | None, quorum: Mark | None) -> tuple[bool, bool]:
    """Return ``is_restored`` and ``is_stray``. Raises DamagedError if the merge depends on one that is unknown."""
    is_restored = restores.is_restored(source.batches, own, quorum)
    is_stray = restores.is_stray(source.batches, own, quorum)
    if source.batches and (isinstance(is_restored, Unknown) or (is_restored and isinstance(is_stray, Unknown))):
        remedy = "run resync" if isinstance(own, Unknown) else source.remedy
        raise DamagedError(f"node {source.node}: it cannot read which of its writes are merged, so all stay; {remedy}")
    return is_restored is True, is_stray is True


def _listed(names: Collection[bytes]) -> str:
    return ", ".join(map(shown, sorted(names)))


def _damage_at_quorum(source: SoftView, names: Collection[bytes]) -> str:
    if not names:
        return ""
    return (
        f"node {source.node}: its writes to {_listed(names)} wait, because the masters cannot read those files; "
        "run resync, and if that does not help, remove the files from the masters"
    )


def _damage(source: SoftView, lost: Collection[bytes], waiting: Collection[bytes]) -> str:
    outcome = "all other writes are merged"
    if waiting:
        outcome = (
            f"so the writes to {_listed(waiting)} wait too; "
            "if the lost content came from those files, get it from the masters first"
        )
    return f"node {source.node}: {_listed(lost)} cannot be read, {outcome}; {source.remedy}" if lost else ""


async def _writes_by_name(source: SoftView, batches: Sequence[Batch]) -> dict[bytes, list[_SoftWrite]]:
    writes = defaultdict[bytes, list[_SoftWrite]](list)
    for batch in batches:
        for stored in source.writes_in(batch):
            write, earlier = await _read_write(source, batch, stored), writes[stored.name]
            if write.after_loss & AfterLoss.GIVES_IT_UP and earlier and earlier[-1].is_lost:
                earlier.pop()
            earlier.append(write)
    return writes


async def _read_write(source: SoftView, batch: Batch, stored: StoredWrite) -> _SoftWrite:
    _, keys, file, inode = stored
    batch_id, place = batch.id, Unread(batch.key, *keys)
    if isinstance(file, Unknown):
        return _SoftWrite(Write(UNREADABLE, place), batch_id, place)  # no write replaces a table
    if isinstance(inode, Unknown):
        return _SoftWrite(Write(UNREADABLE, place), batch_id, place, is_lost=True)
    base = None if inode.pfs_clid == NO_FILE else inode.pfs_clid
    write = _SoftWrite(
        Write(base, place if inode.pfs_fsid == NO_FILE else inode.pfs_fsid),
        batch_id,
        place,
        after_loss=inode.pfs_subtype,
    )
    if inode.type == WHITEOUT:
        return write._replace(rule_input=Write(base, None), file=file)
    if inode.type == SUPERSEDED:
        return write
    try:
        digest, hole_bytes = await summary_of(source.replicas, file)
    except DamagedError:
        return write._replace(is_lost=True)
    return write._replace(rule_input=Write(base, digest), file=file, size=inode.size, hole_bytes=hole_bytes)


async def _plan(
    version: Flushed,
    source: SoftView,
    writes_by_name: dict[bytes, list[_SoftWrite]],
    *,
    is_restored: bool,
    has_lost_batch: bool,
) -> _Plan:
    """Decide about each write, with at most one step for each name. Raises DamagedError."""
    steps, conflicts, unread, waiting, uncompared = plan = _Plan({}, [], {}, {}, {})
    decisions = []
    for name, writes in sorted(writes_by_name.items()):
        file = await _find(version, name)
        present = None
        try:
            if file is not None:
                present = await _digest_of(version, source, file, is_restored=is_restored)
                await _replace_stamps(writes, version, file, present)
        except DamagedError:
            uncompared.update((write.place, name) for write in writes)
            continue
        if present is None and writes[0].after_loss & AfterLoss.CREATES:  # the write that created the file is gone
            writes[0] = writes[0]._replace(rule_input=writes[0].rule_input._replace(base=None))
        while True:  # leaving a write out uncovers the one that it has replaced
            results = verdicts([write.rule_input for write in writes], present, is_restored=is_restored)
            needed = [
                (write, verdict) for write, verdict in zip(writes, results, strict=True) if verdict is not Verdict.SKIP
            ]
            if (lost := next((write for write, _ in needed if write.file is None), None)) is None:
                break
            unread[lost.place] = name
            writes.remove(lost)
        decisions.append((name, None if file is None else leading(file).key, needed))
    for name, old_key, needed in decisions:
        if (unread or has_lost_batch) and (old_key is not None or not _only_creates(writes_by_name[name], needed)):
            waiting.update((write.place, name) for write in writes_by_name[name])
            continue
        for write, verdict in needed:
            if verdict is Verdict.APPLY:
                steps[name] = _Step(name, old_key, write)
            elif write.rule_input.content is None:
                conflicts.append(Conflict(name, None))
            else:
                copy = await _free_name(version, name, write, steps.keys(), writes_by_name.keys())
                steps[copy] = _Step(copy, None, write)
                conflicts.append(Conflict(name, copy))
    return plan


def _only_creates(writes: Sequence[_SoftWrite], needed: Sequence[tuple[_SoftWrite, Verdict]]) -> bool:
    """Return whether the writes to a new name build on no other, which may be among those that cannot be read."""
    builds_on_nothing = all(write.rule_input.base is None and not write.after_loss for write in writes[:1])
    return builds_on_nothing and all(verdict is Verdict.APPLY for _, verdict in needed)


async def _replace_stamps(writes: list[_SoftWrite], version: Flushed, file: Copies, digest: bytes) -> None:
    """Give the digest of the quorum's file to the writes whose base is its stamp."""
    if all(write.rule_input.base in (None, digest) for write in writes):
        return
    stamp = stamp_of(await version.replicas.layout(file))
    for position, write in enumerate(writes):
        base, content = write.rule_input
        if base == stamp:
            writes[position] = write._replace(rule_input=Write(digest, content))


async def _unrecorded_removals(version: Flushed, source: SoftView, batch: Batch) -> list[Conflict]:
    """Return the removals of a release up to 0.5.0. It kept no record of the removed content, so none is applied."""
    if not batch.followed_tid:
        return []
    own_files = known(await source.replicas.children(batch.root, DIRHASH_VISIBLE), f"node {source.node}: its directory")
    files = known(await version.replicas.children(version.live, DIRHASH_VISIBLE), "the directory of the masters")
    removed = (file for key, file in files.items() if key not in own_files)
    return [
        Conflict(await version.replicas.name(file), None)
        for file in removed
        if leading(file).mirror_tid <= batch.followed_tid
    ]


async def _find(version: Flushed, name: bytes) -> Copies | None:
    try:
        return await version.replicas.find(version.live, name)
    except NotFoundError:
        return None


async def _digest_of(version: Flushed, source: SoftView, file: Copies, *, is_restored: bool) -> bytes:
    """Return the digest of the quorum's file. It is downloaded only if the member has no copy of it.

    Raises DamagedError.
    """
    key = leading(file).key
    if not is_restored and isinstance(own := await source.replicas.element(source.live, key), dict):
        with suppress(DamagedError):
            if await outline_of(source.replicas, own) == await outline_of(version.replicas, file):
                return (await summary_of(source.replicas, own)).digest
    return (await summary_of(version.replicas, file)).digest


async def _free_name(version: Flushed, name: bytes, write: _SoftWrite, *taken: Collection[bytes]) -> bytes:
    """Return NAME.conflict-ID, which neither the quorum nor this merge uses. A long name loses its end."""
    batch_id = write.batch_id
    attempt = write.place.first & DIRHASH_LOMASK  # a batch can have many writes to one name
    while True:
        suffix = b".conflict-" + blake2b(b"%d %s" % (attempt, name), key=batch_id, digest_size=4).hexdigest().encode()
        copy = _shortened(name, NAME_MAX - len(suffix)) + suffix
        if not any(copy in names for names in taken) and await _find(version, copy) is None:
            return copy
        attempt += 1


def _shortened(name: bytes, limit: int) -> bytes:
    """Return the longest beginning within a limit that cuts no UTF-8 character in two."""
    text = name.decode("utf-8", "surrogateescape")
    while len(beginning := text.encode("utf-8", "surrogateescape")) > limit:
        text = text[:-1]
    return beginning
