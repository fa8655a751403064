"""Run a verification step on a Dask worker."""

import threading
from collections.abc import Callable
from functools import partial

from hammer2_oracle.selfcheck.verify import process
from hammer2_oracle.selfcheck.verify.step import Result, Step
from hammer2_proofs.common.dask_cluster import POLL_SECONDS, DaskCluster, WorkerLost
from hammer2_proofs.support.status import ExitStatus


def run_on(cluster: DaskCluster, step: Step, stopper: process.Stopper, say: Callable[[str], object]) -> Result:
    """Run a step as process.run does, but remotely. The result is undecided if no worker delivers one."""
    try:
        result: Result = cluster.call(partial(_on_worker, step), cancelled=lambda: stopper.interrupted)
    except WorkerLost as error:
        return Result(step, ExitStatus.UNDECIDED, str(error), "", 0, 0, 0, {})
    for line in result.output.splitlines(keepends=True):
        say(line)
    return result


def _on_worker(step: Step) -> Result:
    from distributed import get_worker

    if step.obstacle:
        return Result(step, ExitStatus.UNDECIDED, f"on the Dask worker: {step.obstacle}", "", 0, 0, 0, {})
    worker = get_worker()
    stopper = process.Stopper()
    finished = threading.Event()
    task = worker.state.tasks[worker.get_current_task()]

    def stop_when_abandoned() -> None:  # Dask cannot stop a running task itself
        while not finished.wait(POLL_SECONDS):
            if task.state == "cancelled":
                stopper.interrupt(0, None)

    threading.Thread(target=stop_when_abandoned, daemon=True).start()
    try:
        return process.run(step, stopper, lambda _: None)
    finally:
        finished.set()
