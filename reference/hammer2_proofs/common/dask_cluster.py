"""Connect to a Dask scheduler whose workers run this very code, and detect the loss of a worker.

Commands with ``--scheduler`` use Dask to spread their work over several machines. A worker with other source files
would check another program, so each one's hash is compared at the start. Work is restricted to these workers, and could
wait forever once they are gone. So ``result`` polls the list of workers while it waits.
"""
# ruff: noqa: ANN401 - distributed is optional, so its objects are Any

import logging
import warnings
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import cache
from hashlib import sha256
from importlib.util import find_spec
from pathlib import Path
from typing import Any, Final

import click

from hammer2_proofs.support.paths import PACKAGES

CONNECT_SECONDS = 10.0
"""Time to wait for the scheduler, and for its first worker."""
POLL_SECONDS: Final = 0.5


class WorkerLost(Exception):
    """The Dask cluster did not deliver a result, so the work is undecided."""


@cache
def code_hash() -> str:
    """Hash the Python files of the packages. The cache exposes a worker that was not restarted after an update."""
    files: dict[tuple[str, Path], Path] = {}
    for package in filter(None, map(find_spec, PACKAGES)):
        for portion in map(Path, package.submodule_search_locations or ()):  # a wheel joins those of a namespace
            for file in portion.rglob("*.py"):
                files.setdefault((package.name, file.relative_to(portion)), file)
    return sha256(b"".join(files[name].read_bytes() for name in sorted(files))).hexdigest()


class DaskCluster:
    """A client, and the workers that were present and checked when it connected. No other worker gets work."""

    def __init__(self, client: Any) -> None:
        self.client = client
        self.threads: dict[str, int] = client.nthreads()
        """By the worker's address."""

    def call(self, function: Callable[..., Any], *arguments: object, cancelled: Callable[[], bool] = bool) -> Any:
        """Run a function on any worker. Dask repeats it on another if that one dies. Raise WorkerLost."""
        future = self.client.submit(function, *arguments, workers=[*self.threads], pure=False)
        try:
            return self.result(future, any, cancelled)
        finally:
            future.release()

    def result(
        self, future: Any, enough: Callable[[Iterator[bool]], bool], cancelled: Callable[[], bool] = bool
    ) -> Any:
        """Wait for a future while ``any`` or ``all`` of the workers are alive. Raise WorkerLost."""
        try:
            while not cancelled():
                with suppress(TimeoutError):
                    return future.result(timeout=POLL_SECONDS)
                alive = self.client.nthreads()
                if not enough(address in alive for address in self.threads):
                    break
        except Exception as error:
            raise WorkerLost(f"a Dask worker or the scheduler failed ({error}); restart it and run again") from error
        raise WorkerLost("interrupted" if cancelled() else "a Dask worker was lost")


@contextmanager
def connected(address: str | None) -> Iterator[DaskCluster | None]:
    """Connect to a scheduler, if one is named. Raise click.ClickException if it or a worker cannot be used."""
    if address is None:
        yield None
        return
    if find_spec("distributed") is None:
        raise click.ClickException('--scheduler needs Dask: pip install ".[distributed]"')
    import distributed  # noqa: PLC0415 - optional

    for name in ("distributed", "distributed.client", "tornado"):  # failures are reported in one line instead
        logging.getLogger(name).setLevel(logging.CRITICAL + 1)
    warnings.filterwarnings("ignore", module="distributed")
    try:
        client = distributed.Client(address, timeout=CONNECT_SECONDS)
    except (OSError, ValueError, TypeError) as error:
        raise click.ClickException(f"cannot reach a Dask scheduler at {address}: {error}") from None
    with client:
        try:
            client.wait_for_workers(1, timeout=CONNECT_SECONDS)
        except TimeoutError:
            raise click.ClickException(f"the scheduler has no workers; start one with: dask worker {address}") from None
        cluster = DaskCluster(client)
        ours = code_hash()
        for worker, theirs in client.run(code_hash, workers=[*cluster.threads], on_error="return").items():
            if theirs != ours:
                raise click.ClickException(
                    f"Dask worker {worker} has other code; install the same hammer2-cluster there and restart it"
                )
        yield cluster
