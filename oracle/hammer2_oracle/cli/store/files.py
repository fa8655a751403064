"""The output of ``store get``, ``store ls`` and ``store rescue``."""

import io
import json
import sys
from contextlib import suppress
from pathlib import Path

import click

from hammer2_cluster.core.streams import Target
from hammer2_cluster.store.api.reader import Reader
from hammer2_cluster.store.files.directory import printable, shown
from hammer2_oracle.cli.store.directory import byte_progress, complete, name_in_json, name_of
from hammer2_oracle.terminal.files import sync_output
from hammer2_oracle.terminal.options import complain
from hammer2_oracle.terminal.status import ExitStatus


def _standard_output() -> Target:
    """Return standard output as a plain file, in which a download can leave holes, also with PYTHONUNBUFFERED."""
    if isinstance(sys.stdout.buffer, io.RawIOBase):
        with suppress(io.UnsupportedOperation):
            return io.FileIO(sys.stdout.fileno(), "w", closefd=False)
    return sys.stdout.buffer


def copy_out(reader: Reader, directory: Path, name: str, file: Path | None, label: str | None) -> None:
    """Write a file of the store to ``file``, or to standard output."""
    snapshot = None if label is None else name_of(label)
    with byte_progress("get", reader.size(name_of(name), snapshot=snapshot)) as counter:
        if file is None or file == Path("-"):
            reader.download(name_of(name), _standard_output(), snapshot=snapshot, progress=counter.advance)
            sys.stdout.buffer.flush()
            with suppress(io.UnsupportedOperation):  # a program has put another object in its place
                sync_output(sys.stdout.fileno())
        else:
            with complete(file, directory) as target:
                reader.download(name_of(name), target, snapshot=snapshot, progress=counter.advance)


def show_listing(reader: Reader, label: str | None, json_fields: dict[str, object] | None) -> ExitStatus:
    """Print the files, as JSON if there are fields for it. Damage is named, and makes the status 1."""
    sizes, damaged, is_complete = reader.listing(snapshot=None if label is None else name_of(label))
    if json_fields is None:
        for name, size in sizes.items():
            click.echo(f"{size:>12} {printable(name)}")
    else:
        rows = [name_in_json(name) | {"size": size} for name, size in sizes.items()]
        click.echo(
            json.dumps(json_fields | {"files": rows, "damaged": [*map(name_in_json, damaged)], "complete": is_complete})
        )
    for name in damaged:
        complain(f"{shown(name)} is damaged on every node present; reconnect a node that has it, or remove it")
    if not is_complete:
        complain("files may be missing from this list: a directory block is lost")
    return ExitStatus.AGREE if is_complete and not damaged else ExitStatus.DIFFER
