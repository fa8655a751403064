"""Make the short timeouts of these tests independent of the machine's load."""

import select
from contextlib import suppress
from pathlib import Path
from types import SimpleNamespace

import pytest

from hammer2_oracle.conform.cluster import concurrent, scenarios
from hammer2_oracle.conform.port import examination, implementation
from hammer2_oracle.conform.port.implementation import Implementation
from tests.support.clock_kit import UnloadedClock
from tests.support.waiting import wait_until

SHORT_TIMEOUT_SECONDS = 10


def is_busy(pid: int) -> bool:
    """Return whether a thread of a process runs or waits for a CPU or a disk. Always false without /proc."""
    with suppress(OSError):
        tasks = Path(f"/proc/{pid}/task").iterdir()
        return any((task / "stat").read_text().rpartition(")")[2].split()[0] in "RD" for task in tasks)
    return False


def extended_while_busy(poller: "select.poll", pid: int) -> SimpleNamespace:
    """Wrap a poll object so that it reports silence only once the process is asleep or has exited."""

    def poll(milliseconds: float) -> list[tuple[int, int]]:
        if ready := poller.poll(milliseconds):
            return ready
        wait_until(lambda: poller.poll(0) or not is_busy(pid))
        return poller.poll(0)

    return SimpleNamespace(poll=poll)


@pytest.fixture(autouse=True)
def _time_out_only_idle_ports(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let a short timeout or recovery window expire for a port that hangs, but not for one that is held up."""
    introduce = Implementation._introduce  # noqa: SLF001 - the first use of the poll objects
    clock = UnloadedClock()
    for module in (concurrent, examination, implementation, scenarios):
        monkeypatch.setattr(module, "time", clock.as_time_module())

    def introduce_with_extended_polls(port: Implementation) -> object:
        clock.children = [port.process.pid]
        for name in ("_answers", "_both") if port.timeout <= SHORT_TIMEOUT_SECONDS else ():
            setattr(port, name, extended_while_busy(getattr(port, name), port.process.pid))
        return introduce(port)

    monkeypatch.setattr(Implementation, "_introduce", introduce_with_extended_polls)
