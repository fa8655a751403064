"""The error for source code that the lifter or the explorer cannot translate."""

import click

from hammer2_proofs.support.status import ExitStatus


class DialectError(click.ClickException):
    """Source code is outside the dialect. Every command reports the file, line and cause, and exits with 2."""

    exit_code = ExitStatus.BAD_INPUT

    def format_message(self) -> str:
        """Return the line that a command prints."""
        return f"outside the dialect: {self.message}"
