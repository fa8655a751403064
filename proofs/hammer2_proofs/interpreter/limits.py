"""The limits of the interpreter, and the error for a source that it does not begin or finish."""

from typing import Final

FILES: Final = 100
FILE_BYTES: Final = 100_000
NESTING: Final = 50
"""The depth of a syntax tree."""
LENGTH: Final = 4096
"""The items of a range or a container."""
UNKNOWN_ELEMENTS: Final = 32
"""The elements of a set that are no constants. Each is compared with each."""
BITS: Final = 256
"""The size of a computed constant."""
CALLS: Final = 24
"""The depth of calls."""
ROUNDS: Final = 32
"""The rounds of a while loop."""
STEPS: Final = 5_000_000
"""The work of one interpreter."""


class Refused(Exception):
    """A source is refused as a whole, whichever runs it has."""

    def __init__(self, file: str, line: int, cause: str) -> None:
        super().__init__(f"{file}:{line}: {cause}")
        self.file, self.line, self.cause = file, line, cause
