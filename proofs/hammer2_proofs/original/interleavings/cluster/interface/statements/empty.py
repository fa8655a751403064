"""Empty bytes are a content like any other, and no name."""

from typing import Final

from hammer2_cluster.reference import FILE_NAME
from hammer2_proofs.original.interleavings.cluster.interface.kinds import (
    KINDS,
    NEW,
    OLD,
    SOFT_MEMBER,
    cluster_of,
    modify,
    read,
    write,
)
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import (
    Statements,
    expect,
    expect_health,
    heal,
    raising,
)

statement: Final = Statements()


@statement(kind=[name for name, kind in KINDS.items() if kind.is_exclusive])
def empty_data_replaces_the_content(kind: str, links: bool) -> None:
    """The lock shows it, and all nodes get it."""
    with cluster_of(links, **KINDS[kind].nodes) as cluster:
        with KINDS[kind].take(cluster) as lock:
            modify(lock, b"")
            expect(read(lock), b"")
        if KINDS[kind].is_soft:
            expect((cluster.pending(SOFT_MEMBER), cluster.merge(SOFT_MEMBER)), ({FILE_NAME: b""}, []))
        heal(cluster)
        expect((cluster.entries(0), cluster.lock_read_only().data), ({FILE_NAME: b""}, b""))


@statement(stored=[b"", OLD])
def an_empty_base_stands_for_an_empty_file(stored: bytes) -> None:
    """The member's own copy is not empty, and does not count."""
    with cluster_of(False, masters=1, soft_masters=1) as cluster:
        write(cluster, stored)
        with cluster.lock(soft=SOFT_MEMBER) as file:
            file.modify(NEW, base=b"")
        conflicts = cluster.merge(SOFT_MEMBER)
        expect((len(conflicts), cluster.nodes[0].data), (1, OLD) if stored else (0, NEW))


@statement()
def an_entry_can_be_empty_but_not_its_name(links: bool) -> None:
    """The refusal leaves the lock held."""
    with cluster_of(links, masters=1) as cluster:
        with raising(ValueError, "name"):
            cluster.lock_read_only(name=b"")
        with cluster.lock_directory() as directory:
            for method, *arguments in (
                ("read", b""),
                ("create", b""),
                ("delete", b""),
                ("modify", b"", NEW),
                ("rename", b"", b"other"),
                ("rename", FILE_NAME, b""),
            ):
                with raising(ValueError, "name"):
                    getattr(directory, method)(*arguments)
            directory.create(b"empty", b"")
            directory.rename(b"empty", b"other")
            expect(directory.entries(), {FILE_NAME: OLD, b"other": b""})
        expect_health(cluster)
