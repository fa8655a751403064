"""Two client processes and three node processes under SIGKILL, SIGSTOP and partitions.

`python -m bench.partitions --minutes 10` checks the history for linearizability, and measures the growth of memory.
"""

import json
import os
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from itertools import count
from pathlib import Path
from random import Random
from typing import NamedTuple

import click

import hammer2_cluster
from bench import ROOT, Figure
from bench._nodes import NodeProcess, Proxy, served
from hammer2_oracle.history import History, check_history

KEYS = "abcd"
FAULTS = ("kill client", "stop client", "kill node", "stop node", "partition", "drop requests", "drop replies")


def serve_requests(directory: str) -> None:
    """Act as a client: perform each operation from standard input, and print its outcome."""
    with hammer2_cluster.open(directory, timeout=5) as cluster:
        for line in sys.stdin:
            f, key, value = json.loads(line)
            outcome = "ok"
            try:
                if f == "write":
                    cluster.put(key, str(value).encode().ljust(value % 7 * 1000))
                else:
                    value = int(cluster.get(key))
            except hammer2_cluster.NotFoundError:
                value = None
            except hammer2_cluster.UnknownOutcomeError:
                outcome = "info"
            except (hammer2_cluster.NoQuorumError, hammer2_cluster.TimedOutError):
                outcome = "fail"
            print(json.dumps([outcome, value]), flush=True)


class Client:
    """A client process with its own proxy to each node. It is restarted after SIGKILL."""

    def __init__(self, directory: Path, nodes: list[NodeProcess]) -> None:
        self._directory = directory
        self.proxies = [Proxy(node.address) for node in nodes]
        for n, proxy in enumerate(self.proxies):
            hammer2_cluster.attach(directory, n, proxy.address)
        self._start()

    def _start(self) -> None:
        program = "import sys; from bench.partitions import serve_requests; serve_requests(sys.argv[1])"
        self.process = subprocess.Popen(
            [sys.executable, "-c", program, self._directory], stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=ROOT
        )

    def perform(self, f: str, key: str, value: int | None) -> tuple[str, int | None]:
        """Return the outcome of an operation, and the value read."""
        with suppress(BrokenPipeError):
            os.write((self.process.stdin or sys.stdin).fileno(), json.dumps([f, key, value]).encode() + b"\n")
        if line := (self.process.stdout or sys.stdin).readline():
            outcome, value = json.loads(line)
            return outcome, value
        self.process.communicate()
        if self.process.returncode != -signal.SIGKILL:
            raise RuntimeError(f"a client ended with status {self.process.returncode}")
        self._start()
        return "info", None

    def close(self) -> None:
        """End the process and the proxies."""
        self.process.kill()
        self.process.communicate()
        for proxy in self.proxies:
            proxy.close()


class Run(NamedTuple):
    """The result of a run."""

    history: History
    problems: list[str]
    """Why the final resync left a node out of sync."""
    growth: float
    """Of resident memory from the middle third to the last, in MiB: the larger of client 0 and node 0."""

    @property
    def acknowledged(self) -> Counter[str]:
        """The number of successful reads and writes."""
        return Counter(it.f for it in self.history.operations if it.outcome == "ok")


def _inject(fault: str, chance: Random, nodes: list[NodeProcess], clients: list[Client]) -> Callable[[], None]:
    """Start a fault, and return the function that ends it. Client 0 and node 0 are never killed, to show leaks."""
    if fault == "kill client":
        clients[1].process.kill()
        return lambda: None
    if fault == "kill node":
        (node := chance.choice(nodes[1:])).kill()
        return node.start
    if fault.startswith("stop"):
        process = (chance.choice(clients) if fault == "stop client" else chance.choice(nodes)).process
        process.send_signal(signal.SIGSTOP)
        return lambda: process.send_signal(signal.SIGCONT)
    alone = chance.randrange(3)
    cut = [clients[0].proxies[alone], *(it for n, it in enumerate(clients[1].proxies) if n != alone)]
    cut = chance.choice([cut, cut[:1], [cut[0], clients[1].proxies[alone - 1]]])
    for proxy in cut:
        if fault != "drop replies":
            proxy.requests.clear()
        if fault != "drop requests":
            proxy.replies.clear()

    def heal() -> None:
        for proxy in cut:
            proxy.heal()

    return heal


def _mebibytes(process: "subprocess.Popen[str] | subprocess.Popen[bytes]") -> float:
    return int(subprocess.check_output(["ps", "-o", "rss=", "-p", str(process.pid)])) / 1024


def run(directory: Path, seconds: float, seed: int, log: Callable[[str], None] = lambda _: None) -> Run:
    """Inject faults for so many seconds, and each kind at least once. Then repair the store, and read every key."""
    history, stop, values, chance = History(), threading.Event(), count(1), Random(seed)  # noqa: S311 - reproducible

    def work(c: int) -> None:
        mine = Random(f"{seed} {c}")  # noqa: S311 - reproducible
        while not stop.is_set():
            process, f, key = f"{c}.{len(history.operations)}", mine.choice(["read", "write"]), mine.choice(KEYS)
            history.invoke(process, f, key, value := next(values) if f == "write" else None)
            history.complete(process, *clients[c].perform(f, key, value))

    with served(directory / "store") as nodes:
        with ExitStack() as stack:
            clients = [stack.enter_context(closing(Client(directory / f"client{c}", nodes))) for c in range(2)]
            pool = stack.enter_context(ThreadPoolExecutor(2))
            workers = [pool.submit(work, c) for c in range(2)]
            stack.callback(stop.set)
            end = time.monotonic() + seconds
            memory: list[tuple[float, float]] = []
            while not memory or (time.monotonic() < end and not any(it.done() for it in workers)):
                for fault in chance.sample(FAULTS, len(FAULTS)):
                    time.sleep(1)
                    history.fault(fault)
                    heal = _inject(fault, chance, nodes, clients)
                    try:
                        time.sleep(chance.choice([0.2, 1, 3]))
                    finally:
                        heal()
                    memory.append((_mebibytes(clients[0].process), _mebibytes(nodes[0].process)))
                log(f"{len(history.operations)} operations, {len(history.faults)} faults")
        for worker in workers:
            worker.result()
        with hammer2_cluster.open(directory / "store") as cluster:
            problems = [node.why for node in cluster.resync() if not node.in_step]
            for key in KEYS:
                history.invoke("last", "read", key)
                history.complete("last", "ok", int(cluster.get(key)) if key in cluster.names() else None)
    third = len(memory) // 3
    growth = max(statistics.mean(it[-third:]) - statistics.mean(it[third:-third]) for it in zip(*memory, strict=True))
    return Run(history, problems, growth)


def figures(minutes: float = 1, seed: int = 0) -> Iterator[Figure]:
    """Run, and yield the figures."""
    with tempfile.TemporaryDirectory() as directory:
        result = run(Path(directory), 60 * minutes, seed, lambda text: print(text, file=sys.stderr))
    yield Figure("partitions: faults", len(result.history.faults), "")
    for f in ("read", "write"):
        yield Figure(f"partitions: acknowledged {f}s", result.acknowledged[f], "", at_least=1)
    yield Figure("partitions: linearizable", bool(check_history(result.history).linearizable), "", at_least=1)
    yield Figure("partitions: nodes out of sync after resync", len(result.problems), "", at_most=0)
    yield Figure("partitions: growth of memory", result.growth, "MiB", at_most=4)


@click.command
@click.option("--minutes", type=click.FloatRange(0), default=10, show_default=True)
@click.option("--seed", type=int, default=lambda: int.from_bytes(os.urandom(4)), help="Chooses faults and operations.")
def main(minutes: float, seed: int) -> None:
    """Run for a given time. Exit status 1 if a check fails."""
    print(f"seed {seed}", file=sys.stderr)
    found = [*figures(minutes, seed)]
    for figure in found:
        print(f"{figure.name}: {figure.value:g} {figure.unit}")
    if not all(figure.kept for figure in found):
        sys.exit(f"Reproduce with: python -m bench.partitions --minutes {minutes:g} --seed {seed}")


if __name__ == "__main__":
    main()
