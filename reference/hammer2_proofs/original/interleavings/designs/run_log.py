"""The program of the present run, in a file that remains only if the process dies, as at an assert in C."""

import os
from contextlib import suppress
from tempfile import NamedTemporaryFile
from typing import IO, Final

from hammer2_proofs.original.interleavings.subject import Step

PREFIX: Final = "hammer2-run-"
HEADING: Final = "# The process ended in the last call of this program, unless it is still running."


class RunLog:
    """Each call is written before it is made. A log that is not open, or cannot be written, does nothing."""

    def __init__(self) -> None:
        self._file: IO[bytes] | None = None
        self._has_last_call = False

    def open(self, search_seed: int | None) -> None:
        """Create the file in the working directory, or else in the temporary one."""
        for directory in (os.curdir, None):
            with suppress(OSError):
                self._file = NamedTemporaryFile(buffering=0, prefix=PREFIX, suffix=".txt", dir=directory)  # noqa: SIM115 - until close
                break
        self.add(HEADING)
        if search_seed is not None:
            self.add(f"# Reproduce with: seed={search_seed}")

    def add(self, *lines: str) -> None:
        """Append lines."""
        if self._file is not None:
            with suppress(OSError):
                self._file.write("".join(f"{line}\n" for line in lines).encode())

    def add_step(self, step: Step) -> None:
        """Append a step. Those that ``teardown`` takes by itself are comments."""
        self.add(f"#   {step}" if self._has_last_call else f"machine.{step}")

    def add_teardown(self) -> None:
        """End the program with the call that recovers and closes the design."""
        if not self._has_last_call:
            self.add("machine.teardown()")
            self._has_last_call = True

    def delete(self) -> None:
        """Remove the file."""
        file, self._file = self._file, None
        if file is not None:
            with suppress(OSError):
                file.close()
