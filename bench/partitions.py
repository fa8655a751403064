"""Two client processes and three node processes under SIGKILL, SIGSTOP and partitions.

`python -m bench.partitions --minutes 10` checks the history for linearizability, and measures the growth of memory.
The clients get, list, put, partly overwrite and rename four files. Client 0 waits for a quorum, and client 1 does not.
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
from functools import partial
from itertools import count
from pathlib import Path
from random import Random
from typing import NamedTuple

import click

import hammer2_cluster
from bench import ROOT, Figure
from bench._group_history import CHANGES, GroupHistory, Outcome, Request, Result, Unexplained, first_unexplained
from bench._nodes import NodeProcess, Proxy, served
from bench._workload import NAMES, perform, random_request
from hammer2_oracle.history.budget import Budget

KINDS = ("get", "list", "put", "write", "rename")
FAULTS = ("kill client", "stop client", "kill node", "stop node", "partition", "drop requests", "drop replies")
MAX_WAITING_ROUNDS = 5
"""A store that acknowledges nothing must not keep a run from ending."""
SHOWN_EVENTS = 60
"""How far the report of a violation looks back."""


class Client:
    """A client process with its own proxy to each node. It is restarted after SIGKILL."""

    def __init__(self, directory: Path, nodes: list[NodeProcess], *options: str) -> None:
        self._command = [sys.executable, "-m", "bench._workload", str(directory), *options]
        self.proxies = [Proxy(node.address) for node in nodes]
        for n, proxy in enumerate(self.proxies):
            hammer2_cluster.attach(directory, n, proxy.address, keys=nodes[n].keys)
        self._start()

    def _start(self) -> None:
        self.process = subprocess.Popen(self._command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd=ROOT)

    def perform(self, request: Request) -> tuple[Outcome, Result]:
        """Return the outcome of a request, and its result."""
        with suppress(BrokenPipeError):
            os.write((self.process.stdin or sys.stdin).fileno(), json.dumps(request).encode() + b"\n")
        if line := (self.process.stdout or sys.stdin).readline():
            outcome, result = json.loads(line)
            return outcome, tuple(result) if isinstance(result, list) else result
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

    history: GroupHistory
    problems: list[str]
    """Why the final resync left a node out of sync, and the files that could not be read afterwards."""
    growth: float
    """Of resident memory from the middle third to the last, in MiB: the larger of client 0 and node 0."""

    def calls(self, outcome: Outcome) -> Counter[str]:
        """Return the number of calls of each kind that had an outcome."""
        return Counter(call.request.kind for call in self.history.calls if call.outcome == outcome)

    def violation(self) -> str:
        """Describe why the history is not linearizable, or return the empty string. Raises LimitReached."""
        unexplained = first_unexplained(self.history.calls, Budget())
        return "" if unexplained is None else _in_words(unexplained, self.history)


def _in_words(unexplained: Unexplained, history: GroupHistory) -> str:
    """Show the calls before a violation, because the seed does not repeat the timing that led to it."""
    first = unexplained.call.start - SHOWN_EVENTS
    last = unexplained.call.end
    events = {call.start: str(call) for call in history.calls if call.end >= first and call.start <= last}
    events |= {fault.at: f"fault at {fault.at}: {fault.f}" for fault in history.faults if first <= fault.at <= last}
    lines = [events[event] for event in sorted(events)]
    lines.append(f"no order of the calls explains {unexplained.call}")
    lines += [f"the files can have been {dict(sorted(files))}" for files in unexplained.states]
    return "\n".join(lines)


def _inject(fault: str, rng: Random, nodes: list[NodeProcess], clients: list[Client]) -> Callable[[], None]:
    """Start a fault, and return the function that ends it. Client 0 and node 0 are never killed, to show leaks."""
    if fault == "kill client":
        clients[1].process.kill()
        return lambda: None
    if fault == "kill node":
        (node := rng.choice(nodes[1:])).kill()
        return node.start
    if fault.startswith("stop"):
        process = (rng.choice(clients) if fault == "stop client" else rng.choice(nodes)).process
        process.send_signal(signal.SIGSTOP)
        return lambda: process.send_signal(signal.SIGCONT)
    alone = rng.randrange(3)
    cut = [clients[0].proxies[alone], *(proxy for n, proxy in enumerate(clients[1].proxies) if n != alone)]
    cut = rng.choice([cut, cut[:1], [cut[0], clients[1].proxies[alone - 1]]])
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


def _must_go_on(history: GroupHistory, end: float) -> bool:
    """Return whether another round of faults is due. A busy machine may need several for each kind of call."""
    acknowledged = {call.request.kind for call in history.calls if call.outcome == "ok"}
    lacks_a_kind = acknowledged != {*KINDS} and len(history.faults) < MAX_WAITING_ROUNDS * len(FAULTS)
    return lacks_a_kind or time.monotonic() < end


def run(directory: Path, seconds: float, seed: int, log: Callable[[str], None] = lambda _: None) -> Run:
    """Inject faults for so many seconds, and each kind at least once. Then repair the store, and read every file."""
    history = GroupHistory()
    stop = threading.Event()
    numbers = count(1)
    rng = Random(seed)  # noqa: S311 - reproducible

    def work(index: int) -> None:
        own_rng = Random(f"{seed} {index}")  # noqa: S311 - reproducible
        while not stop.is_set():
            history.record(random_request(own_rng, next(numbers)), clients[index].perform)

    with served(directory / "store") as nodes:
        with ExitStack() as stack:
            clients = [
                stack.enter_context(closing(Client(directory / "client0", nodes, "--wait-for-quorum"))),
                stack.enter_context(closing(Client(directory / "client1", nodes))),
            ]
            pool = stack.enter_context(ThreadPoolExecutor(2))
            workers = [pool.submit(work, index) for index in range(2)]
            stack.callback(stop.set)
            end = time.monotonic() + seconds
            memory: list[tuple[float, float]] = []
            while not memory or (_must_go_on(history, end) and not any(worker.done() for worker in workers)):
                for fault in rng.sample(FAULTS, len(FAULTS)):
                    time.sleep(1)
                    history.fault(fault)
                    heal = _inject(fault, rng, nodes, clients)
                    try:
                        time.sleep(rng.choice([0.2, 1, 3]))
                    finally:
                        heal()
                    memory.append((_mebibytes(clients[0].process), _mebibytes(nodes[0].process)))
                log(f"{len(history.calls)} calls, {len(history.faults)} faults")
        for worker in workers:
            worker.result()
        with hammer2_cluster.open(directory / "store") as cluster:
            problems = [node.why for node in cluster.resync() if not node.in_step]
            for name in NAMES:
                history.record(Request("get", name), partial(perform, cluster))
    problems += [
        f"the last get of {call.request.name} failed" for call in history.calls[-len(NAMES) :] if call.outcome == "fail"
    ]
    third = len(memory) // 3
    growth = max(
        statistics.mean(samples[-third:]) - statistics.mean(samples[third:-third])
        for samples in zip(*memory, strict=True)
    )
    return Run(history, problems, growth)


def figures(minutes: float = 3, seed: int = 0) -> Iterator[Figure]:
    """Run, and yield the figures. The caches take a minute to fill, which must not count as growth of memory."""
    with tempfile.TemporaryDirectory() as directory:
        result = run(Path(directory), 60 * minutes, seed, lambda text: print(text, file=sys.stderr))
    yield Figure("partitions: faults", len(result.history.faults), "")
    yield Figure("partitions: kills", sum(fault.f.startswith("kill") for fault in result.history.faults), "")
    for kind in KINDS:
        yield Figure(f"partitions: acknowledged {kind}s", result.calls("ok")[kind], "", at_least=1)
    yield Figure("partitions: calls that found no file", result.calls("missing").total(), "")
    yield Figure("partitions: refused calls", result.calls("fail").total(), "")
    for kind in CHANGES:
        yield Figure(f"partitions: {kind}s with an unknown outcome", result.calls("info")[kind], "")
    violation = result.violation()
    for text in filter(None, [violation, *result.problems]):
        print(text, file=sys.stderr)
    yield Figure("partitions: linearizable", not violation, "", at_least=1)
    yield Figure("partitions: problems after resync", len(result.problems), "", at_most=0)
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
