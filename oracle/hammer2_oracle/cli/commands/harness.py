"""``hammer2-cluster harness``: write the code that connects a port to ``conform``."""

from pathlib import Path
from typing import Final

import click

from hammer2_oracle.terminal.status import ExitStatus

FILES: Final = {
    "c": "hammer2_conform.h",
    "c-cluster": "hammer2_conform_cluster.h",
    "c-example": "resolve_example.c",
    "c-port": "hammer2_port.h",
    "c-port-example": "example_main.c",
    "c-vote": "hammer2_vote.h",
    "c-vote-example": "vote_example.c",
    "perl": "Hammer2Conform.pm",
    "python": "hammer2_conform.py",
}
COMPANIONS: Final = {
    "c-example": ("hammer2_conform.h",),
    "c-port": ("hammer2_vote.h",),
    "c-port-example": (
        "example_hammer2.h",
        "example_cluster.c",
        "example_xop.c",
        "repaired_cluster.c",
        "hammer2_port.h",
        "hammer2_vote.h",
    ),
}
"""The files that are written with the main one."""
DIRECTORY: Final = Path(__file__).parents[2] / "harnesses"


@click.command("harness")
@click.argument("language", type=click.Choice(list(FILES)))
@click.argument("directory", type=click.Path(path_type=Path, file_okay=False, exists=True), default=".")
def harness(language: str, directory: Path) -> ExitStatus:
    """Write the harness that connects a port to `conform` into DIRECTORY (default: the current one).

    For current HAMMER2, c-port drives a port's own check, feed and collect, and c-port-example is a port that uses it.
    c-vote and c-vote-example are for a port with other structures, which supplies callbacks. All four need only libc.
    c is for the 2015 resolve, c-example is the tutorial's port of it, and c-cluster adds whole clusters. perl and
    python support both.
    """
    names = (FILES[language], *COMPANIONS.get(language, ()))
    files = {directory / name: (DIRECTORY / name).read_bytes() for name in names}
    for file, content in files.items():
        if file.exists() and file.read_bytes().splitlines() != content.splitlines():
            raise click.ClickException(f"{file} exists with different content; rename it, or use another directory")
    for file, content in files.items():
        file.write_bytes(content)
    first, *others = files
    click.echo(f"wrote {first}; its opening comment explains how to use it")
    if others:
        click.echo(f"also wrote {', '.join(map(str, others))}")
    return ExitStatus.AGREE
