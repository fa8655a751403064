"""The messages and disk writes that one fault has hit, as comments for a printed program."""

import sys
from collections.abc import Iterator
from pathlib import PurePath
from types import FrameType
from typing import Final

MAX_LISTED: Final = 16
"""Enough for every crash of a drawn fault. A partition may hit thousands of messages."""
CALLERS_SHOWN: Final = 3
"""The innermost ones are usually glue, which is the same for all messages."""
_Caller = tuple[str, str, int]
"""A function, its file and a line."""


class Hits:
    """The machine never sees a message or a write, so it knows each by its number and by the code that asked."""

    def __init__(self) -> None:
        self._numbers: Final[dict[tuple[int, tuple[int, ...], tuple[_Caller, ...]], list[int]]] = {}
        """By step, nodes and callers."""
        self._total = 0

    def add(self, step: int, nodes: tuple[int, ...], number: int) -> None:
        """Note the write of one node, or the message between two, about which the design is asking now."""
        self._total += 1
        if self._total <= MAX_LISTED:
            self._numbers.setdefault((step, nodes, _callers_in_the_design()), []).append(number)

    def comments(self) -> Iterator[str]:
        """Yield the lines that follow the fault's step."""
        for (step, nodes, callers), numbers in self._numbers.items():
            listed = ", ".join(map(str, numbers))
            plural = "s" if len(numbers) > 1 else ""
            if len(nodes) == 1:
                victims = f"write{plural} {listed} of node {nodes[0]}"
            else:
                victims = f"message{plural} {listed} from node {nodes[0]} to node {nodes[1]}"
            places = (f"{function} ({PurePath(file).name}:{line})" for function, file, line in callers)
            yield f"#   step {step}: hit {victims}, in {' > '.join(places)}"
        if self._total > MAX_LISTED:
            yield f"#   and {self._total - MAX_LISTED:,} more"
        if not self._total:
            yield "#   hit nothing"


def _callers_in_the_design() -> tuple[_Caller, ...]:
    callers: list[_Caller] = []
    frame: FrameType | None = sys._getframe(4)  # noqa: SLF001 - the inner frames are ours, and each would cost time
    while frame and len(callers) < CALLERS_SHOWN:
        if frame.f_globals.get("__package__") != __package__:
            callers.append((frame.f_code.co_name, frame.f_code.co_filename, frame.f_lineno))
        elif callers:
            break
        frame = frame.f_back
    return tuple(reversed(callers))
