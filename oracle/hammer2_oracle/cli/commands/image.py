"""``hammer2-cluster image``: read, verify and compare real HAMMER2 images.

These are disks in DragonFly's format, not the images of ``store``. ``hammer2_oracle.image`` reads them, and
``reports.image`` formats the results. The exit status tells damage in an image from a file that cannot be used at all.
A block with an unknown check method makes an otherwise good result undecided, and so does a tree that may be outdated.
"""

import json
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from hammer2_oracle.terminal.ending import Ending
from hammer2_oracle.terminal.options import complain, json_option
from hammer2_oracle.terminal.restrictions import (
    Gap,
    Restriction,
    accept_option,
    restricted,
    restrictions_json,
    show_restrictions,
    unless_accepted,
)
from hammer2_oracle.terminal.screen import Screen
from hammer2_proofs.common.garbage import rare_garbage_collection
from hammer2_proofs.support.command_lines import pasted
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.status import ExitStatus

if TYPE_CHECKING:
    from hammer2_oracle.image import Image

image_argument = click.argument("file", metavar="IMG")
pfs_option = click.option("--pfs", metavar="NAME", help="The PFS to read. Optional where only one makes sense.")
partition_option = click.option(
    "--partition",
    "partitions",
    metavar="NAME",
    multiple=True,
    help="The partition of a whole disk, such as 2 or 1d, if several hold HAMMER2. Once, or once for each file.",
)
header_option = click.option(
    "--header",
    "headers",
    metavar="N",
    type=click.IntRange(0, 3),
    multiple=True,
    help="Read the tree of this copy of the volume header instead of the newest. Once, or once for each image.",
)


def _for_each[T](values: Sequence[T], count: int, option: str, noun: str) -> list[T | None]:
    if len(values) not in {0, 1, count}:
        raise click.UsageError(f"expected {option} once, or once for each {noun} ({count}); got {len(values)}")
    return [*values] if len(values) == count else [values[0] if values else None] * count


@contextmanager
def _opened(
    files: Sequence[str], partitions: Sequence[str], headers: Sequence[int], *, warn: bool = True, progress: bool = True
) -> Iterator[list["Image"]]:
    """Open images, warn of damaged disks, bad headers and unverified blocks, and turn failures into one line."""
    from hammer2_oracle.image import Damage, Image, ImageError
    from hammer2_oracle.image.device import files_of

    counts = [len(files_of(file)) for file in files]
    wanted = iter(_for_each(partitions, sum(counts), "--partition", "file"))
    try:
        with rare_garbage_collection(), ExitStack() as stack:
            shown = [stack.enter_context(progress_display("reading", in_bytes=True))] if progress else []
            images = [
                stack.enter_context(Image(file, *shown, partition=[next(wanted) for _ in range(count)], header=header))
                for file, count, header in zip(
                    files, counts, _for_each(headers, len(files), "--header", "image"), strict=True
                )
            ]
            if warn:
                for opened in images:
                    _warn_of_damage(opened)
            yield images
            for opened in images:
                if warn and opened.volume.unverified:
                    complain(
                        f"{opened.volume.name}: some blocks have an unknown check method, and were read unverified"
                    )
    except ImageError as error:
        raise Ending(ExitStatus.BAD_INPUT, str(error)) from None
    except Damage as damage:
        options = [
            *(f"--partition={partition}" for partition in partitions),
            *(f"--header={header}" for header in headers),
        ]
        remedy = f"{pasted('image', 'fsck', *options, files[0])} lists the affected paths and any intact older header"
        raise Ending(ExitStatus.DIFFER, f"{files[0]} is damaged: {damage}; {remedy}") from None


def _warn_of_damage(opened: "Image") -> None:
    for location in opened.locations:
        for damage in location.damage:
            complain(f"warning: {location.file}: {damage}")
        if location.damage:
            complain(f"warning: {location.file}: the disk is damaged; reading partition {location.partition.name}")
    if opened.volume.current:
        for damage in opened.volume.header_damage():
            complain(f"warning: {opened.volume.name}: {damage}")


def _status(images: Sequence["Image"], failed: bool, interrupted: bool = False) -> ExitStatus:
    outdated = [image.volume for image in images if image.volume.may_be_outdated]
    for volume in outdated:
        if volume.current:
            complain(
                f"{volume.name}: its newest state may be lost; accept this one with --header {volume.current.copy}"
            )
    if failed:
        return ExitStatus.DIFFER
    is_doubtful = interrupted or outdated or any(image.volume.unverified for image in images)
    return ExitStatus.UNDECIDED if is_doubtful else ExitStatus.AGREE


def _finish(
    result: dict[str, Any],
    text: Callable[[Any], Iterable[str]],
    status: ExitStatus,
    as_json: bool,
    restrictions: Sequence[Restriction] | None = None,
) -> ExitStatus:
    """Print a result. Only a command that gives a verdict has ``restrictions``."""
    if restrictions is not None:
        status = restricted(status, restrictions)
        result = result | {"restrictions": restrictions_json(restrictions)}
    if as_json:
        click.echo(
            json.dumps({"command": f"image {click.get_current_context().info_name}", **result, "status": status})
        )
    else:
        screen = Screen()
        for line in text(result):
            screen.line(line)
        show_restrictions(status, restrictions or ())
    if result.get("interrupted"):
        complain("stopped before everything was read")
    return status


def _chosen_headers(headers: Sequence[int]) -> list[Restriction]:
    options = " ".join(f"--header {header}" for header in headers)
    return [Restriction("only the tree of the chosen header", options)] if headers else []


@click.group("image")
def image() -> None:
    """Read, verify and compare real HAMMER2 images or block devices. They are opened read-only.

    IMG is a bare volume, a whole disk, or the files of a volume set as a:b:c.
    """


@image.command()
@image_argument
@partition_option
@header_option
@json_option
def info(file: str, as_json: bool, partitions: Sequence[str] = (), headers: Sequence[int] = ()) -> ExitStatus:
    """Show the volume headers and the PFSs."""
    from hammer2_oracle.cli.reports.image import info_json, info_text

    with _opened([file], partitions, headers, warn=False, progress=False) as (opened,):
        return _finish(info_json(opened), info_text, _status([opened], bool(opened.lost)), as_json)


@image.command()
@image_argument
@click.argument("path", default="/")
@pfs_option
@click.option("-R", "-r", "--recursive", is_flag=True, help="List subdirectories too.")
@partition_option
@header_option
@json_option
def ls(
    file: str,
    path: str,
    pfs: str | None,
    recursive: bool,
    as_json: bool,
    partitions: Sequence[str] = (),
    headers: Sequence[int] = (),
) -> ExitStatus:
    """List a directory: type, mode, size and path."""
    from hammer2_oracle.cli.reports.image import entry_json, entry_text, location_json

    with _opened([file], partitions, headers) as (opened,):
        chosen = opened.pfs(pfs)
        entries = [entry_json(chosen, entry) for entry in chosen.walk(path, recursive=recursive)]
    volumes = [location_json(location) for location in opened.locations]
    result = {"image": file, "volumes": volumes, "pfs": chosen.name, "entries": entries}
    return _finish(
        result,
        lambda _: map(entry_text, entries),
        _status([opened], any("damage" in entry for entry in entries)),
        as_json,
    )


@image.command()
@image_argument
@click.argument("path")
@pfs_option
@partition_option
@header_option
def cat(
    file: str, path: str, pfs: str | None, partitions: Sequence[str] = (), headers: Sequence[int] = ()
) -> ExitStatus:
    """Print a file's verified bytes. Stop with status 1 before the first bad block."""
    if sys.stdout is None:
        return ExitStatus.BAD_INPUT
    with _opened([file], partitions, headers, progress=not sys.stdout.isatty()) as (opened,):
        sys.stdout.buffer.writelines(opened.pfs(pfs).read(path))
    return _status([opened], failed=False)


@image.command()
@image_argument
@partition_option
@header_option
@json_option
def fsck(file: str, as_json: bool, partitions: Sequence[str] = (), headers: Sequence[int] = ()) -> ExitStatus:
    """Verify the partition table and every check code, and list the damage. Exit 0 if clean, 1 if damaged."""
    from hammer2_oracle.cli.reports.image import fsck_json, fsck_text
    from hammer2_oracle.image import integrity

    with _opened([file], partitions, headers, warn=False) as (opened,):
        report = integrity.fsck(opened)
    status = {True: ExitStatus.AGREE, False: ExitStatus.DIFFER, None: ExitStatus.UNDECIDED}[report.clean]
    return _finish(fsck_json(file, report), fsck_text, status, as_json, _chosen_headers(headers))


@image.command()
@click.argument("files", metavar="IMG IMG...", nargs=-1, required=True)
@pfs_option
@click.option(
    "--nmasters", type=click.IntRange(1, 255), help="Masters in the cluster, including those without an image."
)
@partition_option
@header_option
@accept_option(Gap.SAME_IMAGE, text="Pass although an image is given more than once.")
@json_option
def compare(
    files: tuple[str, ...],
    pfs: str | None,
    nmasters: int | None,
    as_json: bool,
    partitions: Sequence[str] = (),
    headers: Sequence[int] = (),
    accept: Sequence[str] = (),
) -> ExitStatus:
    """Compare replicas, and show the quorum for each path that differs. Exit 0 if they agree, else 1."""
    from hammer2_oracle.cli.reports.image import compare_json, compare_text
    from hammer2_oracle.image import comparison

    with _opened(files, partitions, headers) as images:
        result = comparison.compare(images, pfs, nmasters)
    sources = {
        (
            Path(image.volume.members[0].device.name).resolve(),
            image.volume.members[0].partition,
            image.volume.current and image.volume.current.copy,
        )
        for image in images
    }
    restrictions = _chosen_headers(headers)
    if len(sources) < len(files):
        restrictions.append(unless_accepted("an image was compared with itself", Gap.SAME_IMAGE, accept))
        complain("warning: an image is given more than once, and votes each time")
    status = _status(images, result.agree is False, result.interrupted)
    return _finish(compare_json(files, result), compare_text, status, as_json, restrictions)
