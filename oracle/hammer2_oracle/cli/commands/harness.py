"""``hammer2-cluster harness``: write the code that connects a port to ``conform``."""

from pathlib import Path
from typing import Final

import click

from hammer2_oracle.terminal.status import ExitStatus

FILES: Final = {
    "c": "hammer2_conform.h",
    "c-cluster": "hammer2_conform_cluster.h",
    "c-vote": "hammer2_vote.h",
    "c-vote-example": "vote_example.c",
    "perl": "Hammer2Conform.pm",
    "python": "hammer2_conform.py",
}
DIRECTORY: Final = Path(__file__).parents[2] / "harnesses"


@click.command("harness")
@click.argument("language", type=click.Choice(list(FILES)))
@click.argument("directory", type=click.Path(path_type=Path, file_okay=False, exists=True), default=".")
def harness(language: str, directory: Path) -> ExitStatus:
    """Write the harness that connects a port to `conform` into DIRECTORY (default: the current one).

    c-vote is for check and collect of current HAMMER2, and needs only libc; c-vote-example is a port that uses it. c is
    for the 2015 resolve, and c-cluster adds whole clusters. perl and python support both.
    """
    file = directory / FILES[language]
    text = (DIRECTORY / file.name).read_text()
    if file.exists() and file.read_text() != text:
        raise click.ClickException(f"{file} exists with different content; remove it first")
    file.write_text(text)
    click.echo(f"wrote {file}; its opening comment explains how to use it")
    return ExitStatus.AGREE
