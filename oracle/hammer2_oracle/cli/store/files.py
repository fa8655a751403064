"""The output of ``store get``, ``store ls`` and ``store rescue``."""

import io
import json
import sys
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

import click

from hammer2_cluster.core.errors import DamagedError, NotFoundError
from hammer2_cluster.core.streams import Target
from hammer2_cluster.replication.outbox.batches import SoftView
from hammer2_cluster.storage.files.directory import printable, shown
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.files.view import Listing, View
from hammer2_cluster.store.api.reader import Reader, Rescue
from hammer2_cluster.store.api.soft import SoftMember
from hammer2_oracle.cli.store.directory import byte_progress, complete, name_in_json, name_of
from hammer2_oracle.terminal.files import sync_output
from hammer2_oracle.terminal.options import complain
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.support.words import counted

REWRITE: Final = (
    "get any file that you still need from the masters, and write the lost files again with 'store put --soft'; "
    "use 'store rm --soft' only on an entry 'damaged-0x...' that remains, and then run 'store merge'"
)


def _standard_output() -> Target:
    """Return standard output as a plain file, in which a download can leave holes, also with PYTHONUNBUFFERED."""
    if isinstance(sys.stdout.buffer, io.RawIOBase):
        with suppress(io.UnsupportedOperation):
            return io.FileIO(sys.stdout.fileno(), "w", closefd=False)
    return sys.stdout.buffer


def _tell_doubt(reader: Reader) -> None:
    if isinstance(reader, Rescue) and reader.doubt:
        complain(f"the last change may be missing: {reader.doubt}")


def copy_out(reader: Reader, directory: Path, name: str, file: Path | None, label: str | None) -> None:
    """Write a file of the store to ``file``, or to standard output."""
    _tell_doubt(reader)
    snapshot = None if label is None else name_of(label)
    try:
        size = reader.size(name_of(name), snapshot=snapshot)
    except NotFoundError:
        reader.get(name_of(name), snapshot=snapshot)  # fails too, and a soft member records that no file was seen
        raise

    def download(target: Target, flush: Callable[[], None]) -> None:
        def advance(count: int) -> None:
            flush()  # a content that cannot be delivered must not count as seen
            counter.advance(count)

        reader.download(name_of(name), target, snapshot=snapshot, progress=advance)

    with byte_progress("get", size) as counter:
        if file is None or file == Path("-"):
            download(_standard_output(), sys.stdout.buffer.flush)
            with suppress(io.UnsupportedOperation):  # a program has put another object in its place
                sync_output(sys.stdout.fileno())
        else:
            with complete(file, directory) as target:
                download(target, target.flush)


def _is_hidden(name: bytes, view: SoftView) -> bool:
    try:
        with suppress(NotFoundError):  # removed since the listing
            view.find(name)
    except DamagedError:
        return True
    return False


def _advice_for_one_node(listing: Listing, label: str | None, view: View) -> list[str]:
    """Say what to do about each damaged entry of a node that was read alone."""
    advice = dict.fromkeys(listing.damaged, "is damaged on this node; read it from the others, and run 'store resync'")
    if isinstance(view, SoftView) and (label is None or name_of(label) == LABEL):
        for name in advice.keys() & view.pending_names():
            advice[name] = f"is a pending write that cannot be read; {view.remedy if view.doubt else REWRITE}"
        # These files stay out of ``listing.damaged``, because a program may remove the entries of that list.
        if label is None and (hidden := [name for name in listing.sizes if _is_hidden(name, view)]):
            others = f"and {counted(len(hidden) - 1, 'other listed file')} " if len(hidden) > 1 else ""
            advice[hidden[0]] = f"{others}cannot be read here, because a lost write may have changed the content"
    return [f"{shown(name)} {text}" for name, text in advice.items()]


def show_listing(reader: Reader, label: str | None, json_fields: dict[str, object] | None) -> ExitStatus:
    """Print the files, as JSON if there are fields for it. Damage is named, and makes the status 1."""
    _tell_doubt(reader)
    listing = reader.listing(snapshot=None if label is None else name_of(label))
    sizes, damaged, is_complete = listing
    if json_fields is None:
        for name, size in sizes.items():
            click.echo(f"{size:>12} {printable(name)}")
    else:
        rows = [name_in_json(name) | {"size": size} for name, size in sizes.items()]
        click.echo(
            json.dumps(json_fields | {"files": rows, "damaged": [*map(name_in_json, damaged)], "complete": is_complete})
        )
    if damaged and isinstance(reader, SoftMember | Rescue):
        # Other nodes may have these files whole, so a removal could destroy good data.
        for advice in reader._read(None, partial(_advice_for_one_node, listing, label)):  # noqa: SLF001 - the advice needs the view, which no public method offers
            complain(advice)
    else:
        for name in damaged:
            complain(f"{shown(name)} is damaged on every node present; reconnect a node that has it, or remove it")
    if not is_complete:
        complain("files may be missing from this list: a directory block is lost")
    return ExitStatus.AGREE if is_complete and not damaged else ExitStatus.DIFFER
