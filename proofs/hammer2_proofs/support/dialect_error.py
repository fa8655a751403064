"""The error for source code that the lifter or the explorer cannot translate."""

import click

from hammer2_proofs.support.status import Status


class DialectError(click.ClickException):
    """Source code is outside the dialect. Every command reports the file, line and cause, and exits with 2."""

    exit_code = Status.BAD_INPUT

    def format_message(self) -> str:
        """Return the line that a command prints."""
        return f"outside the dialect: {self.message}"
