"""The exception that ends a command with one line and an exit status."""

from typing import IO, Any

import click

from hammer2_oracle.terminal.options import complain
from hammer2_proofs.support.status import ExitStatus


class Ending(click.ClickException):
    """Ends a command early with a message and an exit status."""

    def __init__(self, status: ExitStatus, message: str) -> None:
        super().__init__(message)
        self.status = status

    @property
    def exit_code(self) -> int:  # type: ignore[override]  # click has a plain attribute there
        """The exit status, under the name that click uses."""
        return self.status

    def show(self, file: IO[Any] | None = None) -> None:
        """Print the message."""
        del file
        complain(self.message)
