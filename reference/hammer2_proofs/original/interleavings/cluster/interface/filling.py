"""Each way of filling a disk meets each amount of free space.

A run repeats one kind of commit until it is refused. The refusal must be NoSpaceError, and must change nothing. Files
and snapshots must then be deletable, until a large write fits. A node must catch up whatever it has missed.
"""

from collections.abc import Callable, Iterator, Mapping
from contextlib import nullcontext, suppress
from functools import partial
from itertools import count, product
from random import Random
from typing import Final

from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.reference import Lock, NodeState, NoSpaceError, Phase, UnknownOutcomeError
from hammer2_cluster.reference import operations as op
from hammer2_cluster.reference.inspection import engine_of
from hammer2_cluster.replication.disks.tree_diff import entries_below
from hammer2_cluster.storage.tree.volume import content_of
from hammer2_proofs.original.interleavings.cluster.interface.clusters import ClusterInForm
from hammer2_proofs.original.interleavings.cluster.interface.elements import (
    FILE,
    LARGEST_BLOCK,
    fill,
    find,
    make_block,
    make_inode,
    super_root,
    writable,
)
from hammer2_proofs.original.interleavings.cluster.interface.forms import Form
from hammer2_proofs.original.interleavings.cluster.interface.kinds import NEW, SIZES
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import (
    Outcome,
    expect,
    expect_health,
    heal,
    nodes_in,
)
from hammer2_spec.vocabulary import SET_COUNT

_BALLAST: Final = 1 << 50
"""The key of the file that takes most of the disk."""
_FIRST_KEY: Final = 100
_FREE_KIB: Final = range(16, 48)
_SMALL_AMOUNTS: Final = 12
_AT_ONCE: Final = 8
_DEEP_DRAWS: Final = 8
_HALF_A_DISK: Final = range(0, 4 * LARGEST_BLOCK, LARGEST_BLOCK)


def _snapshot(directory: Lock, number: int) -> None:
    expect(directory.call(op.snapshot, directory.cluster, str(number)), 0)


def _delete(directory: Lock, above: op.Cluster, key: int) -> None:
    expect(directory.call(op.delete, *find(directory, above, key), op.Delete.PERMANENT), 0)


def _delete_entry(cluster: ClusterInForm, key: int) -> None:
    with cluster.lock_directory() as directory:
        _delete(directory, directory.cluster, key)


def _delete_snapshots(cluster: ClusterInForm) -> None:
    for label in cluster.snapshots(0):
        with cluster.lock_directory() as directory:
            _delete(directory, super_root(directory), op.dirhash(label))


def _innermost(directory: Lock) -> op.Cluster:
    above = directory.cluster
    while (below := find(directory, above, _FIRST_KEY)[1]) is not None:
        above = below
    return above


def _move(directory: Lock, number: int) -> None:
    """Without a new element, a rename adds an indirect block, or copies one that a snapshot has."""
    if number % 2 == 0:
        make_inode(directory, directory.cluster, _FIRST_KEY + number)
    parent, entry = find(directory, directory.cluster, _FIRST_KEY + number - number % 2)
    if number % 2:
        directory.call(op.delete, parent, entry, 0)
        ballast = find(directory, directory.cluster, _BALLAST)[1]
        expect(directory.call(op.rename, find(directory, ballast, number)[0], entry, 0, (number, 0)), 0)


def _grow(directory: Lock, number: int) -> None:
    key = (_FIRST_KEY + number // 2) * LARGEST_BLOCK
    if number % 2:
        directory.call(op.resize, None, *find(directory, directory.cluster, key), 12, 0)
    else:
        make_block(directory, directory.cluster, key)


def _in_turn_with_snapshots(change: Callable[[Lock, int], object]) -> Callable[[Lock, int], object]:
    return lambda directory, number: change(directory, number // 2) if number % 2 else _snapshot(directory, number)


_CHANGES: Final[Mapping[str, Callable[[Lock, int], object]]] = {
    "files": lambda directory, number: make_inode(directory, directory.cluster, _FIRST_KEY + number),
    "directories": lambda directory, _: make_inode(directory, _innermost(directory), _FIRST_KEY),
    "renames": _move,
    "resizes": _grow,
}
WAYS: Final[Mapping[str, Callable[[Lock, int], object]]] = {
    **_CHANGES,
    **{f"{name} and snapshots": _in_turn_with_snapshots(change) for name, change in _CHANGES.items()},
    "edits and snapshots": _in_turn_with_snapshots(
        lambda directory, _: writable(directory, find(directory, directory.cluster, FILE)[1])
    ),
    "snapshots": _snapshot,
}


def _leave_free(cluster: ClusterInForm, free_kib: int) -> None:
    with cluster.lock_directory() as directory:
        ballast = make_inode(directory, directory.cluster, _BALLAST)
        fill(directory, ballast, engine_of(cluster).roots()[0].volume.freemap, free_kib << 10)


def _until_refused(cluster: ClusterInForm, commit: Callable[[int], None]) -> None:
    for number in count():
        before = cluster.entries(0), cluster.snapshots(0)
        try:
            commit(number)
        except NoSpaceError:
            expect((cluster.entries(0), cluster.snapshots(0)), before)
            expect_health(cluster)
            return


def _fits(cluster: ClusterInForm, change: Callable[[Lock, int], object], number: int) -> bool:
    try:
        with cluster.lock_directory() as directory:
            change(directory, number)
    except NoSpaceError:
        return False
    return True


def _empty(cluster: ClusterInForm) -> None:
    """Delete the deepest file, further ones if possible, each snapshot and the ballast. A large write must then fit."""
    with cluster.lock_directory() as directory:
        above, key = directory.cluster, FILE
        if (innermost := _innermost(directory)) is not directory.cluster:
            above, key = directory.call(op.parent, innermost), _FIRST_KEY
        _delete(directory, above, key)
    with suppress(NoSpaceError):  # the snapshots may keep their tables
        for name in sorted(SIZES["large"].keys() & cluster.entries(0)):
            with cluster.lock_directory() as directory:
                directory.delete(name)
    cluster.lock_directory().unlock()
    _delete_snapshots(cluster)
    _delete_entry(cluster, _BALLAST)
    with cluster.lock_directory() as directory:
        for offset in _HALF_A_DISK:
            make_block(directory, directory.cluster, _BALLAST + offset, size=LARGEST_BLOCK)
    expect_health(cluster)


def a_full_disk_is_no_dead_end(way: str, size: str, free_kib: int, form: Form) -> None:
    """At the end, the file is changed beside more and more other copies, until that fails too."""

    def commit(number: int) -> None:
        with cluster.lock_directory() as directory:
            WAYS[way](directory, number)

    def modify_last(blocks: int) -> None:
        with cluster.lock() as file:
            above = file.call(op.parent, file.cluster)
            for number in range(blocks):
                make_block(file, above, _BALLAST * 2 + number * LARGEST_BLOCK)
            file.modify(NEW)
            file.rollback()

    with ClusterInForm(form, size, clients=1) as cluster:
        _leave_free(cluster, free_kib)
        _until_refused(cluster, commit)
        _until_refused(cluster, modify_last)
        _empty(cluster)


def a_full_node_follows_an_emptied_cluster(way: str, size: str, free_kib: int, slaves: int, form: Form) -> None:
    """The last node gets one deletion, which may use up its reserve, and misses all others."""
    last = form.masters + slaves - 1
    with ClusterInForm(form, size, clients=1, slaves=slaves) as cluster:
        _leave_free(cluster, free_kib)
        for number in count():
            expect(cluster.resync(last), True)
            if not _fits(cluster, WAYS[way], number):
                break
        keys = [key for key in _keys_in_directory(cluster) if key != FILE]
        _delete_entry(cluster, keys.pop(0))
        cluster.resync(last)
        cluster.fail(last)
        _delete_snapshots(cluster)
        for key in reversed(keys):
            _delete_entry(cluster, key)
        cluster.reconnect(last)
        if not slaves:
            cluster.fail(0)  # so it may not give up its version
        expect(cluster.resync(last), True)
        expect((cluster.entries(last), cluster.snapshots(last)), (cluster.entries(0), {}))
        heal(cluster)


def _scatter(dice: Random, directory: Lock, blocks: int) -> None:
    for _ in range(blocks):
        make_block(directory, directory.cluster, dice.getrandbits(62), keybits=0)


def _fill_with_scattered_keys(cluster: ClusterInForm) -> None:
    scatter = partial(_scatter, Random(1))  # noqa: S311 - a test must repeat its draws
    for blocks in (_AT_ONCE**2, _AT_ONCE, 1):
        while _fits(cluster, scatter, blocks):
            pass


def _rewrite_ballast(cluster: ClusterInForm) -> None:
    free_kib = engine_of(cluster).roots()[0].volume.freemap.free_bytes >> 10
    _delete_entry(cluster, _BALLAST)
    _leave_free(cluster, max(free_kib, _FREE_KIB.start))


def _rewrite_and_share(cluster: ClusterInForm) -> None:
    _rewrite_ballast(cluster)
    for number in range(2 * SET_COUNT):
        _fits(cluster, WAYS["edits and snapshots"], number)


def _delete_scattered_keys(cluster: ClusterInForm) -> None:
    for key in _keys_in_directory(cluster)[1::_AT_ONCE]:
        if key not in (FILE, _BALLAST):
            _delete_entry(cluster, key)


_Work = Callable[[ClusterInForm], None]
ABSENCES: Final[Mapping[str, tuple[_Work, _Work]]] = {
    "scattered deletions": (_fill_with_scattered_keys, _delete_scattered_keys),
    "a rewrite": (partial(_leave_free, free_kib=_FREE_KIB.stop), _rewrite_ballast),
    "a rewrite and snapshots": (partial(_leave_free, free_kib=_FREE_KIB.stop), _rewrite_and_share),
}
"""The work that a node takes part in, and the work that it misses."""


def a_node_catches_up_whatever_it_has_missed(absence: str, slaves: int, draw: int, form: Form) -> None:
    """Its first resync loses a node, which the draw selects together with the moment. All clients then crash."""
    last = form.masters + slaves - 1
    before, missed = ABSENCES[absence]
    dice = Random(draw)  # noqa: S311 - a test must repeat its draws
    with ClusterInForm(form, clients=1, slaves=slaves) as cluster:
        before(cluster)
        expect(cluster.resync(last), True)
        cluster.fail(last)
        missed(cluster)
        acknowledged = cluster.entries(0), cluster.snapshots(0), _keys_in_directory(cluster)
        cluster.reconnect(last)
        lost, phase = dice.choice([(0, Phase.READ), *((last, phase) for phase in Phase)])
        cluster.fail(lost, during=phase)
        with suppress(NoSpaceError) if lost != last else nullcontext():  # it may then have to keep its version
            cluster.resync(last)
        cluster.cancel_planned_failures()
        for node in nodes_in(cluster, NodeState.FAILED):
            cluster.reconnect(node)
        cluster.restart()
        expect(cluster.resync(last), True)
        heal(cluster)
        expect((cluster.entries(last), cluster.snapshots(last), _keys_in_directory(cluster)), acknowledged)


def an_empty_master_restores_the_quorum(form: Form) -> None:
    """The others have filled their disks at scattered keys, for which an insertion in key order needs more tables."""
    with ClusterInForm(form, clients=1) as cluster:
        cluster.fail(2)
        _fill_with_scattered_keys(cluster)
        cluster.fail(0)
        cluster.reconnect(2)
        expect(cluster.resync(2), True)
        heal(cluster)


def _keys_in_directory(cluster: ClusterInForm) -> list[int]:
    root = engine_of(cluster).roots()[0]
    read = partial(content_of, root.volume)
    return [entry.key for entry in at_once(entries_below(read, root.bref.type, at_once(read(root.entry()))))]


def a_version_that_too_few_can_copy_blocks_nothing(free_kib: int, form: Form) -> None:
    """One master alone stores a move out of a snapshot. That needs no space there, but a copy needs it again."""
    others = range(1, form.masters)
    with ClusterInForm(form, clients=1) as cluster:
        with cluster.lock_directory() as directory:
            moved = make_inode(directory, directory.cluster, _FIRST_KEY)
            for number in range(3 * SET_COUNT):
                make_block(directory, moved, number * LARGEST_BLOCK)
        with cluster.lock_directory() as directory:
            _snapshot(directory, 0)
            _delete(directory, directory.cluster, _FIRST_KEY)
        _leave_free(cluster, free_kib)
        with suppress(UnknownOutcomeError, NoSpaceError), cluster.lock_directory() as directory:
            parent, moved = find(directory, find(directory, super_root(directory), op.dirhash(b"0"))[1], _FIRST_KEY)
            directory.call(op.delete, parent, moved, 0)
            directory.call(op.rename, find(directory, directory.cluster, 1)[0], moved, 0, (1, 0))
            for node in others:
                cluster.fail(node, during=Phase.BLOCKS)
        cluster.cancel_planned_failures()
        for node in nodes_in(cluster, NodeState.FAILED):
            cluster.reconnect(node)
        for node in others:
            cluster.resync(node)
        heal(cluster)
        _empty(cluster)


def fillings(seed: int, *, deep: bool) -> Iterator[Outcome]:
    """Yield a run at each amount of free space, or only for the ways with snapshots at some small ones.

    Snapshots alone get every third, so that the super-root's first indirect block once takes the last free space.
    """
    dice = Random(seed)  # noqa: S311 - a test must repeat its draws

    def amounts(step: int) -> range:
        return _FREE_KIB if deep else _FREE_KIB[dice.randrange(step) : _SMALL_AMOUNTS : step]

    def form(*masters: int) -> Form:
        return Form(dice.choice(masters), restarts=dice.random() < 1 / 4, links=dice.random() < 1 / 8)

    for way in (way for way in WAYS if deep or way not in _CHANGES):
        for free_kib in amounts(3 if way == "snapshots" else _SMALL_AMOUNTS):
            arguments = {"way": way, "size": dice.choice(["small", "large"]), "free_kib": free_kib}
            yield Outcome(a_full_disk_is_no_dead_end, {**arguments, "form": form(1, 1, 2, 3)})
    for free_kib in amounts(_SMALL_AMOUNTS):
        yield Outcome(a_version_that_too_few_can_copy_blocks_nothing, {"free_kib": free_kib, "form": form(3, 3, 4, 5)})
    for way in WAYS if deep else ("files", "files and snapshots", "snapshots"):
        for free_kib in amounts(_SMALL_AMOUNTS):
            arguments = {"way": way, "size": dice.choice(["small", "large"]), "free_kib": free_kib}
            yield Outcome(a_full_node_follows_an_emptied_cluster, {**arguments, "slaves": 0, "form": form(3)})
            yield Outcome(a_full_node_follows_an_emptied_cluster, {**arguments, "slaves": 1, "form": form(1)})
    yield Outcome(an_empty_master_restores_the_quorum, {"form": Form(3)})
    for absence, _ in product(ABSENCES, range(_DEEP_DRAWS if deep else 1)):
        slaves = dice.choice([0, 0, 1])
        arguments = {"absence": absence, "slaves": slaves, "draw": dice.getrandbits(16)}
        yield Outcome(
            a_node_catches_up_whatever_it_has_missed, {**arguments, "form": form(1, 2) if slaves else form(3)}
        )
