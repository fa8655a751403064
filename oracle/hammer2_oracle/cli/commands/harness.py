"""``hammer2-cluster harness``: write the code that connects a port to ``conform``, or a copy of the plain port."""

import re
import shlex
from pathlib import Path
from typing import Final

import click

from hammer2_oracle.terminal.words import escaped
from hammer2_proofs.support.command_lines import pasted, python
from hammer2_proofs.support.paths import EXAMPLES, PLAIN_PORT
from hammer2_proofs.support.status import ExitStatus

FILES: Final = {
    "c": "hammer2_conform.h",
    "c-cluster": "hammer2_conform_cluster.h",
    "c-example": "resolve_example.c",
    "c-operations": "hammer2_operations.h",
    "c-port": "hammer2_port.h",
    "c-port-example": "example_main.c",
    "c-vote": "hammer2_vote.h",
    "c-vote-example": "vote_example.c",
    "perl": "Hammer2Conform.pm",
    "python": "hammer2_conform.py",
    "rust": "hammer2_conform.rs",
}
OF_OPERATIONS: Final = (
    *("h2o_kernel.h", "h2o_names.h", "h2o_dispatch.h", "h2o_below.h", "h2o_world.h", "h2o_wire.h"),
    *("h2o_recovery.h", "sample_hammer2.h"),
)
COMPANIONS: Final = {
    "c-example": ("hammer2_conform.h",),
    "c-operations": (*OF_OPERATIONS, "operations_example.c"),
    "c-port": ("hammer2_vote.h",),
    "c-port-example": (
        "example_hammer2.h",
        "example_cluster.c",
        "example_xop.c",
        "repaired_cluster.c",
        "hammer2_port.h",
        "hammer2_vote.h",
    ),
    "rust": ("port.rs", "Cargo.toml", "rustfmt.toml"),
}
"""The files that are written with the main one."""
DIRECTORY: Final = Path(__file__).parents[2] / "harnesses"
SOURCE_MAIN: Final = "source_main.c"
SOURCE_COPY: Final = "source_copy.c"
_KERNEL_INCLUDE: Final = re.compile(rb'^(?=[ \t]*#[ \t]*include[ \t]*(?:<sys/|"hammer2\.h"))', re.MULTILINE)


@click.command("harness")
@click.argument("language", type=click.Choice([*FILES, "plain", "c-plain"]))
@click.argument("directory", type=click.Path(path_type=Path, file_okay=False), default=".")
@click.option(
    "--source",
    type=click.Path(path_type=Path, dir_okay=False, exists=True),
    metavar="FILE",
    help="With c-operations: also connect this file, such as hammer2_cluster.c of 2015. It may be a numbered listing.",
)
def harness(language: str, directory: Path, source: Path | None = None) -> ExitStatus:
    """Write the harness that connects a port to `conform` into DIRECTORY (default: the current one).

    For upstream's code of July 2020, c-port drives a port's own check, feed and collect, and c-port-example is a port
    that uses it. c-vote and c-vote-example are for a port with other structures, which supplies callbacks. All four
    need only libc.
    For the 2015 code and its repairs, rust and c-operations drive a port's own operations, all or some, and its
    recovery. Both come with types and examples. c is for resolve alone, c-example is the tutorial's port of it, and
    c-cluster adds whole clusters. perl and python support resolve and clusters.
    plain is an editable copy of the plain port, with its glue, its callers and an example on image files.
    c-plain is that port in C99, complete and with the harness c-operations. Start a repaired port in C from it.
    DIRECTORY is created if it is missing.
    """
    if source and language != "c-operations":
        raise click.UsageError(f"--source does not apply to {language}; leave it out")
    if language == "plain":
        return _copy_the_plain_port(directory)
    if language == "c-plain":
        return _copy_the_port_in_c(directory)
    names = (FILES[language], *COMPANIONS.get(language, ()))
    files = {directory / name: (DIRECTORY / name).read_bytes() for name in names}
    if source:
        files[directory / SOURCE_MAIN] = (DIRECTORY / SOURCE_MAIN).read_bytes()
        files[directory / SOURCE_COPY] = _for_userland(source)
    _write(files)
    first, *others = files
    click.echo(f"wrote {first}; its opening comment explains how to use it")
    if others:
        click.echo(f"also wrote {', '.join(map(str, others))}")
    if source:
        build = shlex.join(["cc", "-o", "port", str(directory / SOURCE_MAIN)])
        click.echo(f"Test {source} with: {build} && {pasted('conform', '--', './port')}")
    if language == "rust":
        project = _as_an_argument(directory)
        build = shlex.join(["cargo", "build", "--release", "--manifest-path", str(project / "Cargo.toml")])
        test = pasted("conform", "--properties-only", "--accept", "partial", "--", str(project / "target/release/port"))
        click.echo(f"Test port.rs with: {build} && {test}")
    return ExitStatus.AGREE


def _copy_the_plain_port(folder: Path) -> ExitStatus:
    homes = {PLAIN_PORT: folder / PLAIN_PORT.name, EXAMPLES / "repaired": folder}
    homes[EXAMPLES / "repaired" / "real_disks"] = folder / "real_disks"
    sources = [file for home in homes for pattern in ("*.py", "README.md") for file in sorted(home.glob(pattern))]
    _write({homes[file.parent] / file.name: file.read_bytes() for file in sources})
    click.echo(
        f"wrote {escaped(str(homes[PLAIN_PORT]))}, and beside it its glue, its callers and the example real_disks"
    )
    start = _as_an_argument(folder)
    click.echo(f"Prove it with: {pasted('prove', '--source', str(start))}")
    click.echo(f"Test it with: {pasted('test', str(start))}")
    click.echo(f"Compare it with: {pasted('conform', '--', python(), str(start / 'port.py'))}")
    return ExitStatus.AGREE


def _copy_the_port_in_c(folder: Path) -> ExitStatus:
    harness_files = [DIRECTORY / name for name in (FILES["c-operations"], *OF_OPERATIONS)]
    _write(
        {folder / file.name: file.read_bytes() for file in (*sorted((DIRECTORY / "plain").iterdir()), *harness_files)}
    )
    click.echo(f"wrote the port and its harness to {escaped(str(folder))}; README.md there lists the files")
    start = _as_an_argument(folder)
    click.echo(f"Build it with: cc -o port {shlex.quote(str(start))}/*.c")
    click.echo(f"Test it with: {pasted('conform', '--', './port')}")
    proof = pasted("prove", "--source", str(start / "vote.c"), "--semantics", "repaired")
    click.echo(f"With the extra provers, prove its vote with: {proof}")
    return ExitStatus.AGREE


def _as_an_argument(folder: Path) -> Path:
    """Return a path that a printed command cannot take for an option."""
    return folder.absolute() if str(folder).startswith("-") else folder


def _write(files: dict[Path, bytes]) -> None:
    """Write all files, or none if one of them has been edited."""
    for file, content in files.items():
        if file.exists() and not _has_lines_of(file, content):
            raise click.ClickException(f"{file} exists with different content; rename it, or use another directory")
    for file, content in files.items():
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content)


def _has_lines_of(file: Path, content: bytes) -> bool:
    """Return whether a file differs at most in its line ends, which cannot double its size."""
    is_comparable = file.is_file() and file.stat().st_size <= 2 * len(content)
    return is_comparable and file.read_bytes().splitlines() == content.splitlines()


def _for_userland(source: Path) -> bytes:
    """Read C as the prover does, and turn the includes of the kernel into comments. Each line keeps its number."""
    from hammer2_proofs.c_prover.plain_text import require_plain_c
    from hammer2_proofs.c_prover.program import Unsupported
    from hammer2_proofs.c_prover.tokens import decoded, read

    try:
        text = read(source)
        require_plain_c(decoded(text), str(source))
    except Unsupported as error:
        raise click.ClickException(str(error)) from None
    if b"hammer2_cluster_" not in text:
        raise click.ClickException(f"{source} has no function hammer2_cluster_*; name the file with the operations")
    return _KERNEL_INCLUDE.sub(b"// ", b"\n".join([*text.splitlines(), b""]))
