"""Text output: coloured on a terminal, plain in a pipe or without rich."""

import sys

import click

from hammer2_oracle.terminal.spelling import with_spelled_command
from hammer2_oracle.terminal.words import escaped
from hammer2_proofs.support.optional import missing


class Screen:
    """Standard output for people, line by line. A printed command has the user's name for a set of repairs."""

    def __init__(self) -> None:
        self._console = None
        if sys.stdout.isatty() and not missing("rich"):
            from rich.console import Console

            self._console = Console(highlight=False, markup=False, emoji=False, soft_wrap=True)

    def line(self, text: str = "", style: str = "") -> None:
        """Print exactly one line, with control characters escaped. The rich style applies on a terminal only."""
        text = escaped(with_spelled_command(text))
        if self._console:
            self._console.print(text, style=style)
        else:
            click.echo(text)
