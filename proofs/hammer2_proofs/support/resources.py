"""The CPU time and the memory that a container allows, from Linux's control groups of either version."""

import os
import re
from collections.abc import Iterator
from pathlib import Path, PurePosixPath

ROOT = Path("/")


def cpu_quota() -> float | None:
    """Return the tightest quota in cores, or None if there is none."""
    quotas = []
    for group in _groups("cpu"):
        of_version_1 = _numbers(group / "cpu.cfs_quota_us") + _numbers(group / "cpu.cfs_period_us")
        match _numbers(group / "cpu.max") or of_version_1:
            case [microseconds, period]:
                quotas.append(microseconds / period)
    return min(quotas, default=None)


def usable_memory() -> int:
    """Return the bytes that are available on this machine, or a container's limit if that is lower."""
    limits = [os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")]
    if available := re.search(r"MemAvailable: +(\d+) kB", _text(ROOT / "proc/meminfo")):
        limits.append(1024 * int(available[1]))
    for group in _groups("memory"):
        for name in ("memory.max", "memory.high", "memory.limit_in_bytes"):
            limits += _numbers(group / name)
    return min(limits)


def _groups(controller: str) -> Iterator[Path]:
    """Yield this process's group and all above it. In a container, often only the top one exists."""
    for line in _text(ROOT / "proc/self/cgroup").splitlines():
        _, controllers, name = line.split(":", 2)
        if not controllers:
            mount = ROOT / "sys/fs/cgroup"
        elif controller in controllers.split(","):
            mount = ROOT / "sys/fs/cgroup" / controller
        else:
            continue
        group = PurePosixPath(name.lstrip("/"))
        for path in (group, *group.parents):
            yield mount / path


def _numbers(file: Path) -> list[int]:
    """Leave out "max" and "-1", which stand for no limit."""
    return [int(word) for word in _text(file).split() if word.isdecimal()]


def _text(file: Path) -> str:
    try:
        return os.fsdecode(file.read_bytes())
    except OSError:
        return ""
