"""The sweeps find each fault under failed reads once its fix is undone, and their faults are what they claim."""

from pathlib import Path

import pytest

from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.reference.disk import Disk
from hammer2_cluster.storage.device.device import DeviceError
from hammer2_proofs.engines.mutation.injection import read_bugs
from hammer2_proofs.original.interleavings import parts
from hammer2_proofs.original.interleavings.__main__ import STANDARD
from hammer2_proofs.original.interleavings.cluster.striking import Strike, Striker
from hammer2_proofs.original.interleavings.cluster.sweeps.programs import OnReference
from hammer2_proofs.original.interleavings.cluster.sweeps.sweep import Sweep, sweeps_of
from hammer2_proofs.store.sweeps import programs

BUGS = read_bugs(Path(__file__).with_name("sweep_bugs.toml"))
NAMES = {"Sweep": Sweep, "Strike": Strike, "OnReference": OnReference, "OnStore": programs.OnStore}


@pytest.mark.slow
@pytest.mark.parametrize("bug", BUGS.values(), ids=list(BUGS))
def test_a_standard_sweep_finds_each_fault(bug):
    sweep = eval(bug.check, NAMES)  # noqa: S307 - the list beside this file
    assert parts.DiskErrors.PROGRAMS in STANDARD
    assert repr(sweep) in map(repr, [*parts.DiskErrors.PROGRAMS.cases(), *sweeps_of(programs.STANDARD)])
    sweep.run(None)  # the prepared disks are kept, so they must not have the bug
    with bug.injected():
        failure = sweep.failure()
    assert bug.shows in repr(failure.error)
    exec(failure.program, {})  # noqa: S102 - our own output


@pytest.mark.parametrize(
    ("strike", "results"),
    [
        (Strike.ONCE, "good error good good good good"),
        (Strike.TWICE, "good error error good good good"),
        (Strike.FOR_GOOD, "good error good error good good"),
        (Strike.OFTEN, "good error error error good error"),
        (Strike.FLIP, "good wrong good good good good"),
        (Strike.FLIP_TWICE, "good wrong wrong good good good"),
    ],
)
def test_each_strike_of_a_read(strike, results):
    disk = Disk()
    Striker(strike, after=1).start({0: disk})

    def result_of(call):
        try:
            return "wrong" if any(at_once(call) or b"") else "good"
        except DeviceError:
            return "error"

    calls = [disk.read(offset, 1024) for offset in (0, 0, 1024, 0)] + [disk.write(0, bytes(1024)), disk.read(0, 1024)]
    assert [*map(result_of, calls)] == results.split()
