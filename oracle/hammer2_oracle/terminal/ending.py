"""The exception that ends a command with one line and an exit status."""

from typing import IO, Any

import click

from hammer2_oracle.terminal.options import complain
from hammer2_oracle.terminal.status import Status


class Ending(click.ClickException):
    """A command ends early, with one line that says why."""

    def __init__(self, status: Status, message: str) -> None:
        super().__init__(message)
        self.status = status

    @property
    def exit_code(self) -> int:  # type: ignore[override]  # click has a plain attribute there
        """What click leaves with."""
        return self.status

    def show(self, file: IO[Any] | None = None) -> None:
        """Print the line."""
        del file
        complain(self.message)
