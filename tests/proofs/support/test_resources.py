"""The limits of a container, as both versions of control groups state them."""

import os

import pytest

from hammer2_proofs.support import resources
from hammer2_proofs.support.options import CORES, usable_cores

VERSION_1 = "4:memory:/docker/a\n3:cpuset:/\n2:cpu,cpuacct:/docker/a\n0::/\n"
AVAILABLE = 9000 * 1024
MACHINES = {
    "no control groups": ("", {}, 64, AVAILABLE),
    "no limits": ("0::/\n", {"cpu.max": "max 100000", "memory.max": "max"}, 64, AVAILABLE),
    "a container": ("0::/\n", {"cpu.max": "350000 100000", "memory.max": "4096"}, 3, 4096),
    "less than a core": ("0::/\n", {"cpu.max": "5000 100000"}, 1, AVAILABLE),
    "a tighter parent": (
        "0::/a/b:c\n",
        {"a/cpu.max": "2000 1000", "a/b:c/cpu.max": "8000 1000", "a/memory.high": "512", "a/b:c/memory.max": "4096"},
        2,
        512,
    ),
    "version 1, mounted at the container's group": (
        VERSION_1,
        {"cpu/cpu.cfs_quota_us": "4000", "cpu/cpu.cfs_period_us": "1000", "memory/memory.limit_in_bytes": "4096"},
        4,
        4096,
    ),
    "version 1 without limits": (
        VERSION_1,
        {"cpu/cpu.cfs_quota_us": "-1", "cpu/cpu.cfs_period_us": "1000", "memory/memory.limit_in_bytes": str(2**63)},
        64,
        AVAILABLE,
    ),
}


@pytest.mark.parametrize("machine", MACHINES)
def test_the_tightest_limit_counts(machine, tmp_path, monkeypatch):
    groups, limits, cores, memory = MACHINES[machine]
    files = {f"sys/fs/cgroup/{name}": f"{text}\n" for name, text in limits.items()}
    for name, text in {**files, "proc/self/cgroup": groups, "proc/meminfo": "MemAvailable:    9000 kB\n"}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    monkeypatch.setattr(resources, "ROOT", tmp_path)
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: range(64), raising=False)
    monkeypatch.delenv(CORES, raising=False)
    assert (usable_cores(), resources.usable_memory()) == (cores, memory)
