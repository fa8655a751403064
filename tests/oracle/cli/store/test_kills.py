"""Acknowledged writes survive a kill -9 of a writing process or command."""

import multiprocessing
import random
import signal
import time
from contextlib import suppress
from pathlib import Path
from shutil import copytree

import pytest
from hypothesis import settings

import hammer2_cluster
from hammer2_cluster.storage.device.file import FileDevice
from tests.support.store_command_kit import good
from tests.support.store_kit import content_of, mounted, problems, reopen
from tests.support.store_writer import NAMES, file_of, run_until_killed, write_files

THOROUGH = settings.default is not None and settings.default.max_examples > 1000
KILLS = 1000 if THOROUGH else 60
COMMANDS_KILLED = 60 if THOROUGH else 10
PROCESSES = multiprocessing.get_context("forkserver")
PROCESSES.set_forkserver_preload([write_files.__module__, "hammer2_oracle.cli.store.resync"])
"""Starts each process with all modules imported, if the tests run from the project root."""


@pytest.mark.slow
@pytest.mark.timeout(max(600, KILLS * 5))
def test_nothing_acknowledged_is_lost_when_the_process_is_killed(tmp_path: Path) -> None:
    """A process puts files one by one and reports each flush on a pipe; SIGKILL comes at a random moment."""
    chance = random.Random(20150330)
    directory = tmp_path / "store"
    good("init", directory, "--masters", "3", "--size", "4M")
    files: dict[bytes, bytes] = {}
    interrupted = flushes = 0
    for kill in range(KILLS):
        begun, done = write_until_killed(directory, kill, chance.randrange(3), chance.uniform(0.0, 0.03))
        assert begun - done in (0, 1)
        acknowledged = files | dict(file_of(kill, n) for n in range(done))
        in_progress = dict(file_of(kill, n) for n in range(done, begun))
        flushes, interrupted = flushes + done, interrupted + len(in_progress)
        devices = [FileDevice(directory / f"{n}.img") for n in range(3)]
        where = f"kill {kill}, after {done} flushes"
        assert problems(devices) == [], where
        store = reopen(devices)
        filesystem = mounted(store)
        files = content_of(store, filesystem)
        assert files in [acknowledged, acknowledged | in_progress], where
        assert sum(map(bool, filesystem.left_out)) <= 1, where
        for device in devices:
            device.close()
        if any(filesystem.left_out):
            good("resync", directory)
    assert len(files) >= NAMES // 2
    assert interrupted >= KILLS // 4
    assert flushes >= KILLS // 4


def write_until_killed(directory: Path, run_: int, flushes: int, seconds: float) -> tuple[int, int]:
    """Kill the writer some time after so many flushes. Return how many files it began, and how many were durable."""
    ours, theirs = PROCESSES.Pipe(duplex=False)
    process = PROCESSES.Process(target=write_files, args=(directory, run_, theirs))
    process.start()
    theirs.close()
    told = [ours.recv() for _ in range(2 * flushes + 1)]
    time.sleep(seconds)
    process.kill()
    process.join()
    assert process.exitcode == -signal.SIGKILL
    with ours, suppress(EOFError):
        while True:
            told.append(ours.recv())
    return told[-1], (len(told) - 1) // 2


def everything_in(directory):
    with hammer2_cluster.open(directory) as cluster:
        labels = [None, *cluster.snapshots()]
        return {(at, name): cluster.get(name, snapshot=at) for at in labels for name in cluster.names(snapshot=at)}


@pytest.mark.long
@pytest.mark.parametrize("command", ["put - a", "rm a", "snapshot new", "snapshot old --delete", "resync", "replace 0"])
def test_nothing_acknowledged_is_lost_when_a_command_is_killed(tmp_path, command):
    """SIGKILL at random system calls of the command, and at its first and its last."""
    good("init", base := tmp_path / "base", "--slaves", "1", "--size", "512K")
    good("put", base, "-", "a", stdin=b"first" * 300)
    good("snapshot", base, "old")
    good("put", base, "-", "a", stdin=b"second" * 300)
    ours, theirs = PROCESSES.Pipe(duplex=False)

    def after_kill_at(call):
        store, (verb, *rest) = copytree(base, tmp_path / str(call)), command.split()
        process = PROCESSES.Process(target=run_until_killed, args=([verb, store, *rest], call, theirs))
        process.start()
        process.join()
        assert process.exitcode == (0 if call is None else -signal.SIGKILL)
        found = everything_in(store)
        good("resync", store)
        good("fsck", store)
        assert everything_in(store) == found, call
        return found

    before, after, calls = everything_in(base), after_kill_at(None), ours.recv()
    assert (after_kill_at(0), after_kill_at(calls - 1)) == (before, after)
    for call in random.Random(command).sample(range(1, calls - 1), min(COMMANDS_KILLED, calls - 2)):
        assert after_kill_at(call) in (before, after), call
