"""Measure the CPU time and peak memory of one command."""

import os
import subprocess
import sys
from typing import NamedTuple

# A child inherits its parent's peak memory, so a small launcher starts the command.
LAUNCHER = """import os, sys
_, status, usage = os.wait4(os.spawnvp(os.P_NOWAIT, sys.argv[1], sys.argv[1:]), 0)
print(usage.ru_utime + usage.ru_stime, usage.ru_maxrss, file=sys.stderr)
sys.exit(os.waitstatus_to_exitcode(status))"""


class Usage(NamedTuple):
    """The cost and output of a run."""

    cpu_seconds: float
    megabytes: float
    output: str


def usage_of(*command: str | os.PathLike[str], status: int = 0) -> Usage:
    """Return the fastest of three runs. Raise CalledProcessError unless each ends with the status."""
    runs = []
    for _ in range(3):
        run = subprocess.run([sys.executable, "-Sc", LAUNCHER, *command], capture_output=True, text=True, check=False)
        if run.returncode != status:
            raise subprocess.CalledProcessError(run.returncode, command, stderr=run.stderr)
        seconds, peak = map(float, run.stderr.split()[-2:])
        runs.append(Usage(seconds, peak / (2**20 if sys.platform == "darwin" else 2**10), run.stdout))
    return min(runs)
