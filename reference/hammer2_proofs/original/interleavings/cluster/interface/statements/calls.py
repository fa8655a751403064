"""The methods of the directory, and single operations under a lock."""

from collections.abc import Iterator
from dataclasses import astuple
from functools import partial
from typing import Any, Final, cast

from icontract import ViolationError

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.objects import Iocb
from hammer2_cluster.reference import (
    FILE_NAME,
    ExistsError,
    KernelAssert,
    LockState,
    NotFoundError,
    Phase,
    WouldBlockError,
)
from hammer2_cluster.reference import operations as op
from hammer2_cluster.reference.inspection import disks_of
from hammer2_proofs.original.interleavings.cluster.interface.clusters import ClusterInForm
from hammer2_proofs.original.interleavings.cluster.interface.elements import (
    FILE,
    FREE_KEY,
    find,
    make_block,
    make_inode,
)
from hammer2_proofs.original.interleavings.cluster.interface.forms import (
    A_SPARE_MASTER,
    SPACE_FOR_ENTRIES,
    WITH_LINKS,
    Form,
    Only,
)
from hammer2_proofs.original.interleavings.cluster.interface.kinds import NEW, OLD, SIZES
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import (
    Statements,
    expect,
    expect_health,
    heal,
    raising,
)

statement: Final = Statements()


@statement(SPACE_FOR_ENTRIES, size=SIZES)
def a_wrong_name_leaves_the_lock_held(size: str, form: Form) -> None:
    """It changes nothing, and one commit stores the other changes."""
    with ClusterInForm(form, size) as cluster:
        with cluster.lock_directory() as directory:
            directory.create(b"taken")
            for call in (
                directory.read,
                directory.delete,
                partial(directory.modify, data=NEW),
                partial(directory.rename, new=b"free"),
            ):
                with raising(NotFoundError):
                    call(b"absent")
            for add in (directory.create, partial(directory.rename, b"taken")):
                with raising(ExistsError):
                    add(b"taken")
        expect(cluster.entries(0), {**SIZES[size], b"taken": b""})


@statement(SPACE_FOR_ENTRIES)
def an_inode_away_from_its_name_is_listed_by_its_key(form: Form) -> None:
    """Each method accepts that as its name."""
    with ClusterInForm(form, caches=1) as cluster:
        with cluster.lock_directory() as directory:
            for key in (5, 6, 7):
                make_inode(directory, directory.cluster, key)
            directory.delete(b"0x5")
            directory.rename(b"0x6", b"six")
            directory.modify(b"0x7", NEW)
            for name in (b"0x5", b"%#x" % FILE):  # no inode is listed by these keys
                directory.create(name)
        heal(cluster)
        expect(cluster.entries(0), {FILE_NAME: OLD, b"six": b"", b"0x7": NEW, b"0x5": b"", b"%#x" % FILE: b""})
        expect(cluster.lock_read_only(name=b"0x7").data, NEW)
        with raising(NotFoundError):
            cluster.lock_read_only(1, name=b"%#x" % op.dirhash(b"six"))


@statement(SPACE_FOR_ENTRIES, name=[b"second", FILE_NAME], obstacle=["inode", "block"])
def an_entry_is_found_behind_another_element(name: bytes, obstacle: str, form: Form) -> None:
    """That element has the first key of the name, and is not taken for the entry."""
    with ClusterInForm(form, "empty", caches=1) as cluster:
        with cluster.lock_directory() as directory:
            block_type = op.BrefType.INODE if obstacle == "inode" else op.BrefType.DATA
            make_block(directory, directory.cluster, op.dirhash(name), 0, block_type=block_type)
        for take in (cluster.lock, partial(cluster.lock_read_only, name=name)):
            with raising(NotFoundError):
                take()
        with cluster.lock_directory() as directory:
            directory.create(name, NEW)
            expect(directory.read(name), NEW)
        heal(cluster)
        with cluster.lock_read_only(name=name) as lock:
            expect((lock.focus, lock.data), (form.masters, NEW))
        if name == FILE_NAME:
            cluster.write(OLD)
            expect(cluster.nodes[0].data, OLD)
        expect(cluster.leaks(), [])


@statement(
    A_SPARE_MASTER.when(fault=["stale"]),
    WITH_LINKS.when(fault=["cut"]),
    lost=[0, 1, 2, 3],
    fault=["read", "cut", "stale"],
)
def a_load_gets_the_first_valid_reply(lost: int, fault: str, form: Form) -> None:
    """The first few masters crash, lose their links, or crash behind a stale one. The callback comes exactly once."""
    with ClusterInForm(form, clients=1) as cluster:
        sources = list(range(form.masters))
        if fault == "stale":
            cluster.fail(sources.pop(0))
            cluster.write()
            cluster.reconnect(0)
        with cluster.lock_directory(shared=True) as directory:
            unread = cluster.element.found_in(directory, op.Lookup.NODATA | op.Lookup.SHARED)
            for node in sources[:lost]:
                if fault == "cut":
                    cluster.cut(node, after=1)
                else:
                    cluster.fail(node, during=Phase.READ)
            loads: list[Iocb] = []
            directory.call(op.load_async, unread, loads.append, ptr="mine")
            text = cluster.element.text
            found = [(load.ptr, None if load.error else (load.lbase, cast("bytes", load.dio)[text])) for load in loads]
            reply = (sources[lost], NEW if fault == "stale" else OLD) if lost < len(sources) else None
            expect(found, [("mine", reply)])
        expect(cluster.leaks(), [])


@statement(mistake=["a step", "an interrupt", "an error"], is_loaded=[False, True])
def a_failed_callback_ends_only_its_lock(mistake: str, is_loaded: bool, form: Form) -> None:
    """The changes of that lock are discarded."""
    errors: dict[str, type[BaseException]] = {
        "a step": ValueError,
        "an interrupt": KeyboardInterrupt,
        "an error": KeyError,
    }
    with ClusterInForm(form, slaves=1) as cluster:

        def callback(_: Iocb) -> None:
            if mistake == "a step":
                cluster.restart()
            else:
                raise errors[mistake]

        with cluster.lock_read_only(1) as reader:
            directory = cluster.lock_directory()
            element = cluster.element.found_in(directory, op.Lookup.ALWAYS if is_loaded else op.Lookup.NODATA)
            make_inode(directory, directory.cluster, FREE_KEY)
            with raising(errors[mistake]):
                directory.call(op.load_async, element, callback, None)
            expect((directory.state, reader.data), (LockState.FAILED, OLD))
        heal(cluster)
        expect(cluster.entries(0), SIZES["small"])


@statement(Only("masters", (2, 3, 4, 5), "a master must be left beside one that is not intact"))
def narrowing_leaves_one_trusted_and_intact_member(form: Form) -> None:
    """That is the preferred one if it qualifies, and never a cache or a stale slave."""
    slave, stale, cache = range(form.masters, form.masters + 3)
    with ClusterInForm(form, slaves=2, caches=1) as cluster:
        cluster.write()
        cluster.resync(slave)
        cluster.resync(cache)
        with cluster.lock_directory(shared=True) as directory:
            unlocked = directory.call(op.copy, directory.cluster)
            for prefer, chosen in {None: 1, 0: 1, slave: slave, stale: 1, cache: 1}.items():
                view = directory.call(op.narrowed, unlocked, lambda node: node != 0, prefer)
                expect([node for node, _ in view.members()], [chosen])
            expect(directory.call(op.narrowed, unlocked, lambda node: node >= stale), None)
        expect(cluster.leaks(), [])


@statement(
    Only("masters", (2, 3, 4, 5), "it needs the chain of a second node"), ending=["unlock", "rollback", "an assertion"]
)
def the_end_of_a_lock_releases_all_its_clusters(ending: str, form: Form) -> None:
    """They have further references, no lock, or one member."""
    with ClusterInForm(form) as cluster:
        file = cluster.lock()
        file.call(op.ref, file.call(op.copy, file.cluster))
        file.call(op.ref, file.call(op.parent, file.cluster))
        first, second, *_ = (file.call(op.from_chain, chain) for _, chain in file.cluster.members())
        file.call(op.unlock, first)
        with raising(ValueError, "another node"):
            file.call(op.unlock, second)
        if ending == "an assertion":
            with raising(KernelAssert, "L1274"), file, raising(KernelAssert):
                file.call(op.wdata, file.cluster)
        else:
            getattr(file, ending)()
        expect_health(cluster)


@statement()
def a_reader_cannot_write_or_displace_another(form: Form) -> None:
    """It cannot use the other's cluster either."""
    with ClusterInForm(form) as cluster:
        with cluster.lock(1, shared=True) as other:
            file = cluster.lock(shared=True)
            with raising(ViolationError, "exclusive"):
                file.call(op.modify, file.cluster, 0)
            with raising(ValueError, "does not belong"):
                file.call(op.unlock, other.cluster)
            with raising(WouldBlockError):
                file.call(op.parent, file.cluster)
            cluster.lock(shared=True).unlock()
        expect_health(cluster)


@statement(Only("links", [False], "it compares a run without links to one with them"), size=["small", "large"])
def links_change_no_result_and_no_disk(size: str, form: Form) -> None:
    """Each call of the chain layer crosses a link, and each mirror then shows what its node has."""
    plain, linked = (list(_results_of_all_calls(size, form._replace(links=links))) for links in (False, True))
    expect([number for number, result in enumerate(plain) if result != linked[number]], [])


def _results_of_all_calls(size: str, form: Form) -> Iterator[object]:
    with ClusterInForm(form, size) as cluster:
        for client in (0, 1):
            with cluster.lock_directory(client) as lock:
                parent, element = find(lock, lock.cluster, cluster.element.key)
                calls: list[tuple[Any, ...]] = [
                    (op.set_chainflags, element, op.ChainFlag.UNLINKED),
                    (op.modify, element, 0),
                    (op.clr_chainflags, element, op.ChainFlag.UNLINKED),
                    (op.setflush, element),
                    (op.resize, None, parent, element, 11 - client, 0),
                    (op.delete, parent, element, 0),
                    (op.rename, parent, element, 0, None),
                    (op.snapshot, lock.cluster, "étiquette"),
                    (op.setmethod_check, element, client),
                ]
                for call in calls:
                    yield lock.call(*call)
                    for _, chain in element.members():
                        yield (
                            astuple(chain.bref),
                            bytes(deref(chain.data)),
                            chain.flags,
                            chain.bytes,
                            chain.parent is None,
                        )
            yield [disk.durable.pages for disk in disks_of(cluster)]
        expect_health(cluster)


@statement(lost=[1, 2, 3], is_loaded=[False, True])
def a_move_outlasts_a_minority(lost: int, is_loaded: bool, form: Form) -> None:
    """The first few masters crash between ``delete`` and ``rename``. The element is never lost."""
    with ClusterInForm(form, clients=1) as cluster:
        with cluster.lock_directory() as directory:
            flags = op.Lookup.ALWAYS if is_loaded else op.Lookup.NODATA
            parent, element = find(directory, directory.cluster, cluster.element.key, flags)
            expect(directory.call(op.delete, parent, element, 0), 0)
            for node in range(min(lost, form.masters)):
                cluster.fail(node)
            error = directory.call(op.rename, parent, element, 0, None)
            expect(bool(error), lost > form.spare_masters)
            if error:
                directory.rollback()
        heal(cluster)
        expect((cluster.entries(0), cluster.text(0)), (SIZES["small"], OLD))


@statement()
def a_move_gives_an_element_a_new_tid(form: Form) -> None:
    """That is the tid of its commit, even at the same key, and a resync takes it to a slave."""
    with ClusterInForm(form, slaves=1) as cluster:
        with cluster.lock_directory() as directory:
            parent, element = find(directory, directory.cluster, cluster.element.key)
            expect(directory.call(op.delete, parent, element, 0), 0)
            expect(directory.call(op.rename, parent, element, 0, None), 0)
        committed = cluster.nodes[0].tid
        heal(cluster)
        with cluster.lock_directory(shared=True) as directory:
            element = cluster.element.found_in(directory, op.Lookup.ALWAYS | op.Lookup.SHARED)
            expect(directory.call(op.bref, element).mirror_tid, committed)
