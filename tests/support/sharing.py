"""Costly directories that all processes of a test run share."""

import fcntl
import os
import shutil


def made_once(tmp_path_factory, name, make):
    """Return a directory that ``make`` has filled, in this process or in another one of the run."""
    mine = tmp_path_factory.getbasetemp()
    directory = (mine.parent if "PYTEST_XDIST_WORKER" in os.environ else mine) / name
    done = directory.with_suffix(".done")
    with directory.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not done.exists():
            shutil.rmtree(directory, ignore_errors=True)  # an earlier attempt has failed
            make(directory)
            done.touch()
    return directory
