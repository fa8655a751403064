"""Empty bytes are a content like any other, and no name."""

from typing import Final

from hammer2_cluster.reference import FILE_NAME
from hammer2_proofs.original.interleavings.cluster.interface.clusters import ClusterInForm, own_entries
from hammer2_proofs.original.interleavings.cluster.interface.forms import (
    SPACE_FOR_ENTRIES,
    Form,
)
from hammer2_proofs.original.interleavings.cluster.interface.kinds import (
    KINDS,
    NEW,
    OLD,
    modify,
    read,
)
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import (
    Statements,
    expect,
    expect_health,
    heal,
    raising,
)

statement: Final = Statements()


@statement(
    SPACE_FOR_ENTRIES.when(kind=["exclusive directory", "exclusive soft master"]),
    kind=[name for name, kind in KINDS.items() if kind.is_exclusive],
)
def empty_data_replaces_the_content(kind: str, form: Form) -> None:
    """The lock shows it, and all nodes get it."""
    with ClusterInForm(form, **KINDS[kind].followers) as cluster:
        with KINDS[kind].take(cluster) as lock:
            read(lock)  # a soft write replaces only what its client has read
            modify(lock, b"")
            expect(read(lock), b"")
        if KINDS[kind].is_soft:
            expect((cluster.pending(form.masters), cluster.merge(form.masters)), ({FILE_NAME: b""}, []))
        heal(cluster)
        expect((cluster.entries(0), cluster.lock_read_only().data), ({FILE_NAME: b""}, b""))


@statement(SPACE_FOR_ENTRIES, stored=[b"", OLD])
def an_empty_base_stands_for_an_empty_file(stored: bytes, form: Form) -> None:
    """The member's own copy is not empty, and does not count."""
    with ClusterInForm(form, soft_masters=1) as cluster:
        cluster.write(stored)
        with cluster.lock(soft=form.masters) as file:
            read(file)  # which would otherwise be the base
            file.modify(NEW, base=b"")
        conflicts = cluster.merge(form.masters)
        expect((len(conflicts), cluster.nodes[0].data), (1, OLD) if stored else (0, NEW))


@statement(SPACE_FOR_ENTRIES)
def an_entry_can_be_empty_but_not_its_name(form: Form) -> None:
    """The refusal leaves the lock held."""
    with ClusterInForm(form) as cluster:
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
            expect(own_entries(directory.entries()), {FILE_NAME: OLD, b"other": b""})
        expect_health(cluster)
