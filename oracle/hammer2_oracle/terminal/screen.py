"""Text output: coloured on a terminal, plain in a pipe."""

import os
import sys

import click

from hammer2_oracle.terminal.spelling import with_spelled_command
from hammer2_oracle.terminal.words import escaped


class Screen:
    """Standard output for people, line by line. A printed command has the user's name for a set of repairs."""

    def __init__(self) -> None:
        self._has_styles = sys.stdout.isatty() and not os.environ.get("NO_COLOR") and os.environ.get("TERM") != "dumb"

    def line(self, text: str = "", style: str = "") -> None:
        """Print exactly one line, with control characters escaped. A style is bold or dim, a colour, or both."""
        text = escaped(with_spelled_command(text))
        if style and self._has_styles:
            colour = style.removeprefix("bold").removeprefix("dim").strip()
            text = click.style(text, colour or None, bold="bold" in style or None, dim="dim" in style or None)
        click.echo(text)
