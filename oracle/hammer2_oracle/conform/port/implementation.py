"""The process under test: line-based I/O with timeouts, and cleanup.

The oracle talks to a port in JSON lines over its standard input and output, starting with a handshake. Both pipes are
non-blocking, and ``receive`` keeps writing while it waits. Otherwise a large request could deadlock with a port that is
blocked on its own output. The port has its own process group, so that killing it also ends its children.
"""

import contextlib
import os
import select
import shutil
import signal
import subprocess
import time
from collections.abc import Sequence
from enum import Enum
from importlib.metadata import version
from types import TracebackType
from typing import IO, Final, Self, cast

import msgspec

from hammer2_cluster.core.nesting import shallow
from hammer2_oracle.conform.port.log import PortLog
from hammer2_oracle.conform.port.messages import PROTOCOL, Introduction, Opening, Start, Started, Stop
from hammer2_oracle.records.reading import LINE_LIMIT, key_twice

PIECE: Final = 2**18
"""Bytes to read or write at a time."""
SHOWN: Final = 60
"""Bytes of an unexpected line to show."""
ENCODE: Final = msgspec.json.Encoder().encode
STOPPING_SECONDS: Final = 0.02
"""The polling interval while waiting for the process to exit."""
LAST_WORDS_SECONDS: Final = 2.0
"""The time to wait for the exit status after the process closes its output."""
WATCHDOG: Final = ("/bin/sh", "-c", 'read -r _; kill -s KILL -- "-$0"')
"""Kills a process group when its own input closes, so that the port ends even if this process is killed."""


class ProtocolErrorKind(Enum):
    """The kinds of protocol error."""

    NOT_STARTED = "could not be started"
    VERSION = "uses another protocol version"
    SILENT = "timed out"
    SLOW = "timed out in the middle of a reply"
    DIED = "exited"
    GARBLED = "sent a malformed message"
    WRONG_NUMBER = "replied with the wrong run number"
    WRONG_ANSWER = "sent an invalid reply"
    KEY_TWICE = "sent a duplicate key"
    TOO_EARLY = "replied before the request"


class ProtocolError(Exception):
    """The implementation broke the protocol and was killed.

    ``by_many`` means that this happened for a batch, and for none of its test cases alone.
    """

    def __init__(self, kind: ProtocolErrorKind, detail: str, *, by_many: bool = False) -> None:
        super().__init__(f"{kind.value}: {detail}")
        self.kind = kind
        self.detail = detail
        self.by_many = by_many


def _why_not_started(program: str, error: OSError | ValueError) -> str:
    """Return the cause, with a remedy if the file exists, because the system's message then misleads."""
    if os.path.isfile(program):  # noqa: PTH113 - Path.is_file raises if the name is too long or its directory is closed
        if not os.access(program, os.X_OK):
            return f"{program} is not executable; compile it, name its interpreter, or use chmod +x"
        if shutil.which(program) is None:
            return f"{program} is not on PATH; write ./{program}"
        if isinstance(error, FileNotFoundError):
            return f"the interpreter of {program} is missing; in a script, check the #! line and its line ending"
    reason = getattr(error, "strerror", None) or str(error)
    return f"{program}: {reason}"


class Implementation:
    """A running implementation, whose standard error goes to a log.

    ``timeout`` is the number of seconds to wait for a line. Any method may kill the process and raise ProtocolError.
    """

    def __init__(self, command: Sequence[str], timeout: float, log: PortLog | None = None) -> None:
        self.timeout = timeout
        self._log = log or PortLog()
        self.timed_out = False
        self._out = bytearray()
        self._in = bytearray()
        self._outstanding = 0
        """The number of outstanding replies."""
        self._early_reply: bytes | bytearray | None = None
        """A line that arrived before its request."""
        try:
            self.process = subprocess.Popen(  # noqa: S603 - the user's command
                command,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                bufsize=0,
                start_new_session=True,
            )
        except (OSError, ValueError) as error:
            raise ProtocolError(ProtocolErrorKind.NOT_STARTED, _why_not_started(command[0], error)) from None
        self._log.follow(cast("IO[bytes]", self.process.stderr))
        self._watchdog = subprocess.Popen(  # noqa: S603 - a fixed script
            [*WATCHDOG, str(self.process.pid)],
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            start_new_session=True,
        )
        self._pipes = cast("tuple[IO[bytes], IO[bytes]]", (self.process.stdin, self.process.stdout))
        self._stdin, self._stdout = (pipe.fileno() for pipe in self._pipes)
        os.set_blocking(self._stdin, False)
        os.set_blocking(self._stdout, False)
        self._answers = select.poll()
        self._both = select.poll()
        self._answers.register(self._stdout, select.POLLIN)
        self._both.register(self._stdout, select.POLLIN)
        self._both.register(self._stdin, select.POLLOUT)
        try:
            self.introduction: Introduction = self._introduce()
        except BaseException:
            self.end()
            self._log.close()
            raise

    def _introduce(self) -> Introduction:
        self.send(Start(Opening(PROTOCOL, f"hammer2-cluster {version('hammer2-cluster')}")))
        line = self.receive()
        try:
            introduction = msgspec.json.decode(shallow(line), type=Started).started
            if (key := key_twice(line)) is not None:
                raise self.misbehaved(ProtocolErrorKind.KEY_TWICE, f"{key!r} in {shown(line)}")
            return self._checked(introduction)
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            raise self.misbehaved(ProtocolErrorKind.GARBLED, f"{shown(line)} is not a handshake: {error}") from None

    def _checked(self, introduction: Introduction) -> Introduction:
        if introduction.protocol != PROTOCOL:
            raise self.misbehaved(ProtocolErrorKind.VERSION, f"{introduction.protocol}, expected {PROTOCOL}")
        return introduction

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.end()

    # ---- input and output

    def send(self, message: msgspec.Struct) -> None:
        """Queue a message. Bytes that do not fit into the pipe are written while waiting for replies."""
        if not isinstance(message, Start):
            self._detect_early_reply()
        self._outstanding += 1  # each message gets one line in reply
        self._out += ENCODE(message)
        self._out += b"\n"
        self._write()

    def _detect_early_reply(self) -> None:
        """Detect a reply that precedes its request, whatever its run number."""
        with contextlib.suppress(BlockingIOError):
            self._in += os.read(self._stdout, PIECE)
        if self._early_reply is None and self._in.count(b"\n") > self._outstanding:
            self._early_reply = self._in.split(b"\n")[self._outstanding]

    def receive(self) -> bytes:
        """Return the next line, without its line end."""
        if self._early_reply is not None:
            raise self.misbehaved(ProtocolErrorKind.TOO_EARLY, shown(bytes(self._early_reply)))
        searched = 0
        has_partial_line = bool(self._in)
        deadline = time.monotonic() + self.timeout
        while (end := self._in.find(b"\n", searched)) < 0:
            searched = len(self._in)
            if searched > LINE_LIMIT:
                raise self.misbehaved(ProtocolErrorKind.GARBLED, f"a line of more than {LINE_LIMIT:,} bytes")
            waiting = self._both if self._out else self._answers
            ready = waiting.poll(max(0.0, deadline - time.monotonic()) * 1000)
            if not ready:
                if self.process.poll() is not None:  # a child of the process holds the pipe open
                    raise self._died()
                raise self.expired(ProtocolErrorKind.SLOW if has_partial_line else ProtocolErrorKind.SILENT, "no line")
            for pipe, _ in ready:
                if pipe == self._stdout:
                    has_partial_line |= self._read()
                else:
                    self._write()
        line = bytes(self._in[:end])
        del self._in[: end + 1]
        self._outstanding -= 1
        return line

    def has_output(self, seconds: float) -> bool:
        """Wait up to some seconds for output, and return whether there is any."""
        if self._out:
            self._write()
        return bool(self._in or self._answers.poll(seconds * 1000))

    def _read(self) -> bool:
        try:
            piece = os.read(self._stdout, PIECE)
        except BlockingIOError:
            return False
        if not piece:
            raise self._died()
        self._in += piece
        return True

    def _write(self) -> None:
        try:
            del self._out[: os.write(self._stdin, self._out[:PIECE])]
        except BlockingIOError:
            pass
        except BrokenPipeError:
            self._out.clear()  # it stopped reading; wait for its output or exit

    # ---- shutdown

    def _died(self) -> ProtocolError:
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(LAST_WORDS_SECONDS)
        return self.misbehaved(ProtocolErrorKind.DIED, self._describe_exit())

    def _describe_exit(self) -> str:
        status = self.process.poll()
        if status is None:
            return "it closed its standard output"
        if status < 0:
            names = {number.value: number.name for number in signal.Signals}
            return f"killed by {names.get(-status, f'signal {-status}')}"
        return f"exit status {status}"

    def misbehaved(self, kind: ProtocolErrorKind, detail: str) -> ProtocolError:
        """Kill the process, and return the exception to raise."""
        self.end()
        return ProtocolError(kind, detail)

    def expired(self, kind: ProtocolErrorKind, missing: str) -> ProtocolError:
        """Kill the process after a timeout, and return the exception to raise."""
        self.timed_out = True
        return self.misbehaved(kind, f"{missing} within {self.timeout:g} s")

    def stop(self) -> None:
        """Send stop, and check that the process exits with status 0 and no further output."""
        self.send(Stop(stop=True))
        deadline = time.monotonic() + self.timeout
        while self.process.poll() is None:
            if not self._out:
                self._pipes[0].close()
            left = deadline - time.monotonic()
            if left <= 0:
                detail = f"still running {self.timeout:g} s after stop"
                raise self.misbehaved(ProtocolErrorKind.SILENT, detail)
            waiting = self._both if self._out else self._answers
            for pipe, _ in waiting.poll(min(left, STOPPING_SECONDS) * 1000):
                if pipe == self._stdin:
                    self._write()
                elif not self._drain():
                    time.sleep(STOPPING_SECONDS)  # it closed its output and is exiting
        self._drain()
        if self.process.returncode:
            raise self.misbehaved(ProtocolErrorKind.DIED, f"after stop: {self._describe_exit()}")
        if self._in:
            raise self.misbehaved(ProtocolErrorKind.GARBLED, f"after its last reply: {shown(bytes(self._in[:PIECE]))}")
        self.end()

    def _drain(self) -> bool:
        """Read pending output, keeping only the part to show. Return whether more may follow."""
        try:
            piece = os.read(self._stdout, PIECE)  # only once: a port may write without end
        except BlockingIOError:
            return True
        self._in += piece[: SHOWN + 1]
        del self._in[SHOWN + 1 :]
        return bool(piece)

    def end(self) -> None:
        """Kill the process group."""
        if self._pipes[1].closed:  # ended before, so its id may belong to another process by now
            return
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self.process.pid, signal.SIGKILL)
        with self._watchdog:
            self._watchdog.kill()
        self._log.process_ended(crashed=self.process.wait() not in (0, -signal.SIGKILL))
        for pipe in self._pipes:
            with contextlib.suppress(OSError):
                pipe.close()


def shown(line: bytes) -> str:
    """Return the escaped start of an unexpected line."""
    return repr(line[:SHOWN])[1:] + ("..." if len(line) > SHOWN else "")
