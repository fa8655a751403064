"""``hammer2-cluster image``: read, verify and compare real HAMMER2 images."""

import json
import sys
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from hammer2_cluster.core.program import pasted
from hammer2_oracle.terminal.ending import Ending
from hammer2_oracle.terminal.options import complain, json_option
from hammer2_oracle.terminal.screen import Screen
from hammer2_oracle.terminal.status import Status
from hammer2_proofs.support.progress import progress_display

if TYPE_CHECKING:
    from hammer2_oracle.image import Image

image_argument = click.argument("file", metavar="IMG")
pfs_option = click.option("--pfs", metavar="NAME", help="The PFS to read. Optional where only one makes sense.")


@contextmanager
def _opened(*files: str, warn: bool = True, progress: bool = True) -> Iterator[list["Image"]]:
    """Open images, warn of bad headers, and turn failures into one line."""
    from hammer2_oracle.image import Damage, Image, ImageError

    try:
        with ExitStack() as stack:
            shown = [stack.enter_context(progress_display("reading", in_bytes=True))] if progress else []
            images = [stack.enter_context(Image(it, *shown)) for it in files]
            for it in images:
                for header in it.volume.header_damage() if warn and it.volume.current else ():
                    complain(f"warning: {it.volume.name}: {header}")
            yield images
    except ImageError as error:
        raise Ending(Status.BAD_INPUT, str(error)) from None
    except Damage as damage:
        remedy = f"{pasted('image', 'fsck', files[0])} lists the affected paths"
        raise Ending(Status.DIFFER, f"{files[0]} is damaged: {damage}; {remedy}") from None


def _finish(result: dict[str, Any], text: Callable[[Any], Iterable[str]], failed: bool, as_json: bool) -> Status:
    status = Status.DIFFER if failed else Status.UNDECIDED if result.get("interrupted") else Status.AGREE
    if as_json:
        click.echo(
            json.dumps({"command": f"image {click.get_current_context().info_name}", **result, "status": status})
        )
    else:
        screen = Screen()
        for line in text(result):
            screen.line(line)
    if result.get("interrupted"):
        complain("stopped before everything was read")
    return status


@click.group("image")
def image() -> None:
    """Read, verify and compare real HAMMER2 images or block devices. They are opened read-only."""


@image.command()
@image_argument
@json_option
def info(file: str, as_json: bool) -> Status:
    """Show the volume headers and the PFSs."""
    from hammer2_oracle.cli.reports.image import info_json, info_text

    with _opened(file, warn=False, progress=False) as (opened,):
        return _finish(info_json(opened), info_text, bool(opened.lost), as_json)


@image.command()
@image_argument
@click.argument("path", default="/")
@pfs_option
@click.option("-R", "-r", "--recursive", is_flag=True, help="List subdirectories too.")
@json_option
def ls(file: str, path: str, pfs: str | None, recursive: bool, as_json: bool) -> Status:
    """List a directory: type, mode, size and path."""
    from hammer2_oracle.cli.reports.image import entry_json, entry_text

    with _opened(file) as (opened,):
        chosen = opened.pfs(pfs)
        entries = [entry_json(chosen, it) for it in chosen.walk(path, recursive=recursive)]
    result = {"image": file, "pfs": chosen.name, "entries": entries}
    return _finish(result, lambda _: map(entry_text, entries), any("damage" in it for it in entries), as_json)


@image.command()
@image_argument
@click.argument("path")
@pfs_option
def cat(file: str, path: str, pfs: str | None) -> None:
    """Print a file's verified bytes. Stop with status 1 before the first bad block."""
    if sys.stdout is not None:
        with _opened(file, progress=not sys.stdout.isatty()) as (opened,):
            sys.stdout.buffer.writelines(opened.pfs(pfs).read(path))


@image.command()
@image_argument
@json_option
def fsck(file: str, as_json: bool) -> Status:
    """Verify every check code, and list bad blocks with their paths. Exit 0 if clean, 1 if damaged."""
    from hammer2_oracle.cli.reports.image import fsck_json, fsck_text
    from hammer2_oracle.image import integrity

    with _opened(file, warn=False) as (opened,):
        report = integrity.fsck(opened)
    return _finish(fsck_json(file, report), fsck_text, bool(report.findings), as_json)


@image.command()
@click.argument("files", metavar="IMG IMG...", nargs=-1, required=True)
@pfs_option
@click.option(
    "--nmasters", type=click.IntRange(1, 255), help="Masters in the cluster, including those without an image."
)
@json_option
def compare(files: tuple[str, ...], pfs: str | None, nmasters: int | None, as_json: bool) -> Status:
    """Compare replicas, and show the quorum for each path that differs. Exit 0 if they agree, else 1."""
    from hammer2_oracle.cli.reports.image import compare_json, compare_text
    from hammer2_oracle.image import comparison

    with _opened(*files) as images:
        result = comparison.compare(images, pfs, nmasters)
    if len({Path(it).resolve() for it in files}) < len(files):
        complain("warning: an image is given more than once, and votes each time")
    return _finish(compare_json(files, result), compare_text, result.agree is False, as_json)
