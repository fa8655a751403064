"""A step's connection to the queue of `verify`.

A *job* is the right to keep one process busy. A step starts with one. If it has several pieces, it asks for a job for
each, and gives back those that it does not use. It sends lines of text, and gets one byte for each job.
"""

import os
from enum import StrEnum, auto
from functools import cache
from typing import Final

QUEUE: Final = "HAMMER2_QUEUE"
"""The environment variable with the process id of `verify`, and the descriptor of the connection."""
LONGEST_LINE: Final = 500
"""In bytes. Short lines of several processes do not mix."""


class Message(StrEnum):
    """The first word of a line."""

    SAMPLE_PIECE = auto()
    OTHER_PIECE = auto()
    SAMPLE_PASSED = auto()
    RELEASE = auto()
    FAILURE = auto()


class Connection:
    """The jobs of one step. It asks for one job at a time."""

    def __init__(self, descriptor: int) -> None:
        self.owner: Final = os.getpid()
        self._descriptor: Final = descriptor
        self._held = 1
        self._has_asked = False

    def fileno(self) -> int:
        """Return a descriptor that becomes readable when the job is granted."""
        return self._descriptor

    def send(self, message: Message, text: str = "") -> None:
        """Send a line."""
        line = f"{message} {text}".encode(errors="backslashreplace")
        os.write(self._descriptor, line[:LONGEST_LINE] + b"\n")

    def ask(self, *, is_in_sample: bool) -> None:
        """Ask for a job, unless a request is open."""
        if not self._has_asked:
            self._has_asked = True
            self.send(Message.SAMPLE_PIECE if is_in_sample else Message.OTHER_PIECE)

    def take(self) -> None:
        """Accept the job that was granted."""
        if not os.read(self._descriptor, 1):
            raise ConnectionError("verify has ended")
        self._has_asked = False
        self._held += 1

    def keep(self, count: int) -> None:
        """Give back all other jobs."""
        while self._held > count:
            self._held -= 1
            self.send(Message.RELEASE)


@cache
def _inherited() -> Connection | None:
    """A program that the step starts inherits the variable, but not the descriptor."""
    parent, _, descriptor = os.environ.get(QUEUE, "").partition(" ")
    return Connection(int(descriptor)) if parent == str(os.getppid()) else None


def connection() -> Connection | None:
    """Return the connection if this is the main process of a step."""
    inherited = _inherited()
    return inherited if inherited and inherited.owner == os.getpid() else None


def announce_failure(report: str) -> None:
    """Let `verify` show the first line of a report now, although the step goes on. Do nothing outside `verify`."""
    if inherited := _inherited():
        inherited.send(Message.FAILURE, report.partition("\n")[0])
