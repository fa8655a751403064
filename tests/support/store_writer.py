"""Processes that work on a store and report their progress, for tests that kill them."""

import itertools
import os
import random
import signal
from functools import partial
from multiprocessing.connection import Connection
from pathlib import Path

from hammer2_cluster.core.retry import RetryPolicy
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.storage.device.file import FileDevice
from hammer2_cluster.store.service import Service
from tests.support.store_command_kit import run as run_command

NAMES = 12


def file_of(run: int, n: int) -> tuple[bytes, bytes]:
    """Return the name and content of a run's n-th file."""
    chance = random.Random(f"{run} {n}")
    return b"f%d" % chance.randrange(NAMES), chance.randbytes(chance.choice([0, 100, 600, 5000, 70_000]))


def write_files(directory: Path, run: int, pipe: "Connection[int, None]") -> None:
    """Put files forever, reporting the count before and after each: 0, 1, 1, 2, 2, ..."""
    engine = Engine(Inline(3), [FileDevice(directory / f"{n}.img") for n in range(3)])
    filesystem = engine.clients[0].filesystem
    for n in itertools.count():
        pipe.send(n)
        name, data = file_of(run, n)
        pipe.send(n + 1)
        engine.write(0, partial(filesystem.put, name, [data], len(data)))


def resynchronize(directory: Path, pipe: "Connection[int, None]") -> None:
    """Resync all nodes, reporting the blocks copied to the last one, and finally -1."""
    service = Service([FileDevice(directory / f"{n}.img") for n in range(3)])
    service.run(0, service.clients[0].session.open, RetryPolicy(again=False, ticks=20 * service.grace))
    service.wait_for_nodes(60, lambda: pipe.send(service.watchers[2].progress.copied))
    pipe.send(service.watchers[2].progress.copied)
    pipe.send(-1)
    signal.pause()


def run_until_killed(arguments, calls_left, pipe) -> None:
    """Run a store command, and die of SIGKILL after ``calls_left`` writes, syncs and renames."""
    calls = itertools.count()

    def counted(call):
        def or_die(*args, **kwargs):
            if next(calls) == calls_left:
                os.kill(os.getpid(), signal.SIGKILL)
            return call(*args, **kwargs)

        return or_die

    for name in ("pwrite", "fsync", "link", "replace", "unlink"):
        setattr(os, name, counted(getattr(os, name)))
    assert run_command(*arguments, stdin=b"new" * 300).exit_code == 0
    pipe.send(next(calls))
