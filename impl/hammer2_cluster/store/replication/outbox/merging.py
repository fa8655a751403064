"""The change that takes a soft master's batches to the quorum. It reads one block of a file at a time."""

from collections import defaultdict
from collections.abc import Collection, Sequence
from hashlib import blake2b
from typing import Final, NamedTuple

from hammer2_cluster.core.errors import DamagedError, NotFoundError
from hammer2_cluster.store.files.directory import shown
from hammer2_cluster.store.files.filesystem import Filesystem, Flushed
from hammer2_cluster.store.files.replicas import Copies, leading
from hammer2_cluster.store.replication.outbox.batches import (
    NO_FILE,
    UNREADABLE,
    Batch,
    SoftView,
    pieces_of,
    summary_of,
)
from hammer2_cluster.store.replication.outbox.marks import Conflict, Mark, read_mark, write_mark
from hammer2_cluster.store.tree.inode_data import NAME_MAX, WHITEOUT
from hammer2_spec.store.merging import Verdict, Write, covered, verdicts
from hammer2_spec.vocabulary import DIRHASH_VISIBLE

MAX_UNTOLD: Final = 1000
"""The most conflicts of earlier automatic merges that a mark keeps."""
_DAMAGED_AT_THE_QUORUM: Final = b"no writer has seen this"


class _SoftWrite(NamedTuple):
    """One write of a batch."""

    rule_input: Write
    batch_id: bytes
    file: Copies
    size: int = 0
    hole_bytes: int = 0


class _Step(NamedTuple):
    """The change of one name at the quorum."""

    name: bytes
    old_key: int | None
    write: _SoftWrite


class Merged(NamedTuple):
    """The result of a merge."""

    mark: Mark
    new_conflicts: Sequence[Conflict]
    """All of the mark's conflicts, if an earlier attempt has committed it."""


async def merge_into(filesystem: Filesystem, source: SoftView, last_id: bytes | None, pfs_type: int) -> Merged:
    """Apply the batches up to ``last_id`` that the quorum lacks, as the only change of a write.

    Raises DamagedError, NoSpaceError, UnavailableError.
    """
    async with filesystem.flushed() as version:
        old_mark = await read_mark(version.replicas, version.live, source.node)
        merged = covered(source.ids, old_mark and old_mark.batch_id)
        batches = source.batches[merged : covered(source.ids, last_id)]
        if old_mark is not None and not batches:
            return Merged(old_mark, old_mark.conflicts)
        steps, conflicts = await _plan(version, await _writes_by_name(source, batches))
        for batch in batches:
            conflicts += await _released_removals(version, source, batch)
    for name, old_key, write in steps:
        if old_key is not None:  # a put would have to read the inode, which may be damaged on some masters
            await filesystem.replace_entry(old_key)
        if write.rule_input.content is not None:
            await filesystem.put(name, pieces_of(source.replicas, write.file), write.size, write.hole_bytes)
    untold = old_mark.conflicts[-MAX_UNTOLD:] if old_mark is not None and merged else ()
    mark = Mark(pfs_type, batches[-1].id, (*untold, *conflicts)) if batches else Mark(pfs_type)
    await write_mark(filesystem, source.node, mark)
    return Merged(mark, conflicts)


async def _writes_by_name(source: SoftView, batches: Sequence[Batch]) -> dict[bytes, list[_SoftWrite]]:
    writes = defaultdict(list)
    for batch in batches:
        for name, file in source.writes_in(batch):
            writes[name].append(await _read_write(source, batch, file))
    return writes


async def _read_write(source: SoftView, batch: Batch, file: Copies) -> _SoftWrite:
    if (inode := source.inode_of(file)) is None:
        return _SoftWrite(Write(UNREADABLE, UNREADABLE), batch.id, file)
    base = None if inode.pfs_clid == NO_FILE else inode.pfs_clid
    if inode.type == WHITEOUT:
        return _SoftWrite(Write(base, None), batch.id, file)
    try:
        digest, hole_bytes = await summary_of(source.replicas, file)
    except DamagedError:
        return _SoftWrite(Write(base, UNREADABLE), batch.id, file)
    return _SoftWrite(Write(base, digest), batch.id, file, inode.size, hole_bytes)


async def _plan(version: Flushed, writes_by_name: dict[bytes, list[_SoftWrite]]) -> tuple[list[_Step], list[Conflict]]:
    """Return the steps, at most one for each name, and the conflicts. Raises DamagedError."""
    steps: dict[bytes, _Step] = {}
    conflicts = []
    for name, writes in sorted(writes_by_name.items()):
        file = await _find(version, name)
        present = None if file is None else await _digest_of(version, file)
        for write, verdict in zip(writes, verdicts([write.rule_input for write in writes], present), strict=True):
            if verdict is Verdict.SKIP:
                continue
            if write.rule_input.content == UNREADABLE:
                undo = "remove it" if file is None else "put the masters' version"
                raise DamagedError(
                    f"node {next(iter(write.file))}: its write to {shown(name)} cannot be read; "
                    f"put the file there again, or {undo} there to give the write up"
                )
            if verdict is Verdict.APPLY:
                steps[name] = _Step(name, None if file is None else leading(file).key, write)
            elif write.rule_input.content is None:
                conflicts.append(Conflict(name, None))
            else:
                copy = await _free_name(version, name, write.batch_id, steps.keys(), writes_by_name.keys())
                steps[copy] = _Step(copy, None, write)
                conflicts.append(Conflict(name, copy))
    return [*steps.values()], conflicts


async def _released_removals(version: Flushed, source: SoftView, batch: Batch) -> list[Conflict]:
    """Return the removals of a release up to 0.5.0. It kept no record of the removed content, so none is applied."""
    if not batch.followed_tid:
        return []
    own_files = (await source.replicas.children(batch.root, DIRHASH_VISIBLE)).found
    files = (await version.replicas.children(version.live, DIRHASH_VISIBLE)).found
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


async def _digest_of(version: Flushed, file: Copies) -> bytes:
    try:
        return (await summary_of(version.replicas, file)).digest
    except DamagedError:
        return _DAMAGED_AT_THE_QUORUM


async def _free_name(version: Flushed, name: bytes, batch_id: bytes, *taken: Collection[bytes]) -> bytes:
    """Return NAME.conflict-ID, which neither the quorum nor this merge uses. A long name loses its end."""
    attempt = 0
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
