"""The CPU time after which ``make fuzz`` finds each real disk fault whose fix is undone, beside that of 0.12.0."""

import json
import math
import statistics
import subprocess
import sys
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Final, NamedTuple

from bench import ROOT, Figure
from bench._process import Command
from bench._release import python_of
from hammer2_proofs.engines.mutation.injection import Edit, read_bugs
from hammer2_proofs.support.options import usable_cores

SEEDS: Final = (1, 2, 3)
LIMIT_SECONDS: Final = 180
RELEASE: Final = "0.12.0"

_OF_THE_SWEEPS: Final = read_bugs(ROOT / "tests/reference/proofs/store/sweep_bugs.toml")
_OF_THE_MACHINE: Final = read_bugs(ROOT / "tests/reference/proofs/original/interleavings/fault_bugs.toml")
_FIXES: Final = {
    name: bug.edits
    for name, bug in (_OF_THE_SWEEPS | _OF_THE_MACHINE).items()
    if bug.description not in ("invented", "the same edit as another")
}
_ONLY_IN_THE_STORE: Final = ("a compaction moves a flipped block", "the list of snapshots ignores an unreadable table")
_READ_ONCE: Final = ("a block that decides something is read once", "a freed table is read once")
"""With these, one error does the work of two. They run apart, or the others would be easier to find."""
_IN_THE_RELEASE: Final = {
    _READ_ONCE[0]: (
        Edit(
            "hammer2_cluster.storage.files.replicas:Replicas.rereading", "partial(read_twice, self.read)", "self.read"
        ),
    ),
    _READ_ONCE[1]: (
        Edit(
            "hammer2_cluster.storage.tree.flush:_table_below",
            "await _read(volume, entry) or await _read(volume, entry)",
            "await _read(volume, entry)",
        ),
    ),
    **{
        name: _FIXES[name]
        for name in ("a mount trusts an unsynced header", "a resync takes a failed search for a removal")
    },
}
"""The fixes that it has. It has all the other faults by itself."""


class _Group(NamedTuple):
    """Bugs that are injected together."""

    label: str
    python: Command
    machine: str
    bugs: Mapping[str, tuple[Edit, ...]]

    def hunt(self, seed: int) -> dict[str, float]:
        argument = json.dumps([self.machine, seed, LIMIT_SECONDS, self.bugs])
        command = [*self.python, "-P", ROOT / "bench/_hunt.py", argument]
        found: dict[str, float] = json.loads(subprocess.check_output(command, cwd=ROOT))
        return found


def _groups() -> Iterator[_Group]:
    own = (sys.executable,)
    apart = (*_READ_ONCE, *_ONLY_IN_THE_STORE)
    yield _Group("", own, "interleavings", {name: edits for name, edits in _FIXES.items() if name not in apart})
    yield _Group("", own, "interleavings", {name: _FIXES[name] for name in _READ_ONCE})
    yield _Group("make fuzz-all: ", own, "cluster", {name: _FIXES[name] for name in _ONLY_IN_THE_STORE})
    if released := python_of(RELEASE):
        yield _Group(f"{RELEASE}: ", released, "interleavings", _IN_THE_RELEASE)


def figures() -> Iterator[Figure]:
    """A bug that most seeds miss within the limit has an infinite time."""
    with ThreadPoolExecutor(usable_cores()) as pool:
        hunts = [(group, [pool.submit(group.hunt, seed) for seed in SEEDS]) for group in _groups()]
        for group, futures in hunts:
            results = [future.result() for future in futures]
            names = {name: name for name in group.bugs}
            if group.bugs is _IN_THE_RELEASE:
                names[""] = "any of the faults that were fixed later"
            for name, shown in names.items():
                seconds = [found.get(name, math.inf) for found in results]
                print(f"  {group.label}{shown}: {', '.join(f'{each:.0f}' for each in seconds)}", file=sys.stderr)
                yield Figure(f"{group.label}{shown}", statistics.median(seconds), "CPU-s")
