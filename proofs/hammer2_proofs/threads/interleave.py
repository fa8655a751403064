"""The search: run calls as threads under every schedule, and check each run.

tree.py and chain_locks.py check each lock, reference and write as it happens. This file checks the end of a run:
nothing is left locked or allocated, and the results and each unmarked node are as after a serial order of the calls.
In that order, a call comes after those that had ended when it began.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from itertools import combinations, permutations, product
from types import ModuleType
from typing import NamedTuple

from hammer2_plain.marks import SOFT
from hammer2_plain.structures import nodes_with
from hammer2_proofs.port.blame import origin_of
from hammer2_proofs.support.cpu_timer import restart_cpu_limit
from hammer2_proofs.threads.schedules import Choices, Schedule, all_schedules
from hammer2_proofs.threads.serial_model import MOST_CHANGES, Element, Refused, Serial
from hammer2_proofs.threads.tree import NO_ROOM, Block, Node, Tree, block, entries_of
from hammer2_spec.vocabulary import Lookup, PfsType

REFUSED = "refused"


class Call(NamedTuple):
    """A function of the callers. An argument that names an element of tree.py stands for its kept cluster."""

    function: str
    arguments: tuple[object, ...]


CALLS = {
    "lookup": Call("lookup", ("a", 1)),
    "lookup-pfs": Call("lookup", ("super", 1)),
    "load": Call("load", ("a", 1)),
    "walk": Call("walk", ([4, 1],)),
    "scan": Call("scan", ("a", 0, 0)),
    "scan-shared": Call("scan", ("a", 0, Lookup.SHARED)),
    "scan-unlocked": Call("scan", ("a", 0, Lookup.NOLOCK)),
    "scan-from-gap": Call("scan", ("a", 5, Lookup.SHARED)),
    "scan-root": Call("scan", ("root", 0, 0)),
    "scan-b": Call("scan", ("b", 0, 0)),
    "write": Call("write", ("a1",)),
    "create": Call("create", ("a", 2)),
    "create-refused": Call("create", ("a", NO_ROOM)),
    "delete": Call("delete", ("a", 1)),
    "unlink": Call("unlink", ("a1",)),
    "rename": Call("rename", ("a", 1, "a", 10)),
    "move": Call("rename", ("a", 1, "b", 3)),
    "move-back": Call("rename", ("b", 1, "a", 3)),
    "move-up": Call("rename", ("c", 5, "root", 12)),
    "move-refused": Call("rename", ("a", 1, "b", NO_ROOM)),
    "move-b-into-a": Call("rename", ("root", 6, "a", 12)),
    "move-a-into-c": Call("rename", ("root", 4, "c", 12)),
    "snapshot": Call("snapshot", ("3",)),
    "disconnect": Call("disconnect", (0,)),
}
SPECIAL_CALLS = {
    "disconnect-1": Call("disconnect", (1,)),
    "lookup-a": Call("lookup", ("root", 4)),
    "lookup-8": Call("lookup", ("a", 8)),
    "rename-4-to-1": Call("rename", ("a", 4, "a", 1)),
    "rename-4-to-7": Call("rename", ("a", 4, "a", 7)),
    "rename-in-b": Call("rename", ("b", 3, "b", 5)),
}
"""Single scenarios need these. They are not among the pairs of all calls."""
EVERY_CALL = CALLS | SPECIAL_CALLS

SMALL, LARGE = 3, 9
"""Capacities. With small block tables, the super-root and directory a have an indirect block from the start."""
LAYOUTS = {
    "alike": (Node(PfsType.MASTER, SMALL),) * 3,
    "unlike": (Node(PfsType.MASTER, SMALL), Node(PfsType.MASTER, LARGE), Node(PfsType.MASTER, SMALL)),
    "flat": (Node(PfsType.MASTER, LARGE),) * 3,
    "single": (Node(PfsType.MASTER, SMALL),),
    "slave": (Node(PfsType.SLAVE, SMALL), Node(PfsType.MASTER, LARGE), Node(PfsType.MASTER, SMALL)),
    "soft": (Node(PfsType.SOFT_MASTER, SMALL), Node(PfsType.MASTER, SMALL), Node(PfsType.SOFT_MASTER, LARGE)),
    "soft-slave": (Node(PfsType.SOFT_SLAVE, SMALL), Node(PfsType.SOFT_MASTER, SMALL), Node(PfsType.MASTER, LARGE)),
}


@dataclass(frozen=True)
class Scenario:
    """Calls that run as threads, after the ``earlier`` ones have run alone."""

    calls: tuple[str, ...]
    layout: str
    preemptions: int = 2
    faults: int = 0
    earlier: tuple[str, ...] = ()
    variant: str = ""
    """One of unguarded.py, whose callers then take the place of the user's."""

    def __str__(self) -> str:
        earlier = f",after={'+'.join(self.earlier)}" if self.earlier else ""
        bounds = f"preemptions={self.preemptions},faults={self.faults}"
        return f"{'+'.join(self.calls)},{self.layout},{bounds}{earlier},{self.variant}".removesuffix(",")

    def threads(self) -> dict[str, Call]:
        """Return the call of each thread."""
        return {f"T{number} {name}": EVERY_CALL[name] for number, name in enumerate(self.calls, start=1)}


class Outcome(NamedTuple):
    """The result of each thread, the content of the PFS, and the keys of the super-root."""

    results: dict[str, object]
    root: Element
    filesystems: set[int]


class Failure(Exception):
    """A run has failed. The message gives the reason, and then the schedule."""

    def __init__(self, reason: str, schedule: Schedule) -> None:
        lines = [reason, "", *(f"  {event}" for event in schedule.log)]
        if schedule.exception is not None:
            lines += ["", origin_of(schedule.exception)]
        super().__init__("\n".join(lines))
        self.reason = reason
        self.choices = schedule.choices
        self.exception = schedule.exception


def perform(
    function: Callable[..., object], call: Call, kept: Mapping[str, object], refusal: type[Exception]
) -> object:
    """Return the result of a call. Only the first two bytes of any data count."""
    arguments = [kept.get(argument, argument) if isinstance(argument, str) else argument for argument in call.arguments]
    try:
        result = function(*arguments)
    except refusal:
        return REFUSED
    return bytes(result[:2]) if isinstance(result, bytes | bytearray) else result


def serial_outcome(earlier: tuple[str, ...], order: dict[str, Call], stopped_after: Mapping[str, int]) -> Outcome:
    """Return the outcome of one order, in which faults stop the calls of some threads after so many changes."""
    model = Serial()

    def take(call: Call, changes: int) -> object:
        model.changes_until_a_fault = changes
        return perform(getattr(model, call.function), call, model.kept, Refused)

    for name in earlier:
        take(EVERY_CALL[name], MOST_CHANGES)
    results = {thread: take(call, stopped_after.get(thread, MOST_CHANGES)) for thread, call in order.items()}
    results |= dict.fromkeys(stopped_after, REFUSED)  # even after the last change
    return Outcome(results, model.kept["root"], set(model.kept["super"].entries))


def serial_outcomes(
    earlier: tuple[str, ...], threads: dict[str, Call], ended_before: Mapping[str, set[str]], stopped: list[str]
) -> Iterator[Outcome]:
    """Yield the outcomes of each order of the calls in which none comes before one that had ended when it began."""
    for order in permutations(threads):
        if any(later in ended_before[first] for first, later in combinations(order, 2)):
            continue
        calls = {thread: threads[thread] for thread in order}
        for changes in product(range(MOST_CHANGES + 1), repeat=len(stopped)):
            yield serial_outcome(earlier, calls, dict(zip(stopped, changes, strict=True)))


def leak(tree: Tree) -> str | None:
    """Return the first thing that the calls have not released."""
    for chain in tree.blocks:
        if chain.locks:
            return f"{chain} is left locked"
        if chain.refs:
            return f"{chain} is left with a reference"
    return "a cluster is left allocated" if tree.allocated else None


def content_of(chain: Block) -> Element:
    """Return one node's copy of an element."""
    return Element(chain.stored[:2], {key: content_of(entry) for key, entry in entries_of(chain).items()})


def filesystems_of(tree: Tree) -> set[int]:
    """Return the keys that a majority of the masters, or any soft master, has in its super-root."""
    soft_masters = nodes_with(tree.pfs, (PfsType.SOFT_MASTER,))
    writers = soft_masters or nodes_with(tree.pfs, (PfsType.MASTER,))
    copies = Counter(key for slot in writers for key in entries_of(block(tree.super_roots.member(slot))))
    return {key for key in copies if soft_masters or 2 * copies[key] > len(writers)}


def may_be_refused(tree: Tree, call: Call) -> bool:
    """Return whether faults excuse a refusal. They do not while a majority of the masters decides, and is healthy."""
    if nodes_with(tree.pfs, (PfsType.SOFT_MASTER,)) or "super" in call.arguments:
        return bool(tree.faulted)  # the focus decides alone
    masters = nodes_with(tree.pfs, (PfsType.MASTER,))
    return 2 * len(masters - tree.faulted) <= len(masters)


def wrong_outcome(scenario: Scenario, tree: Tree, results: dict[str, object]) -> str | None:
    """Compare the end of a run with the serial orders, in which a call that faults have stopped may end early."""
    current = nodes_with(tree.pfs, SOFT) or set(range(len(tree.nodes)))
    roots = [content_of(block(tree.root.member(slot))) for slot in sorted(current - tree.pfs.behind)]
    if any(root != roots[0] for root in roots):
        return "the unmarked nodes differ"

    threads = scenario.threads()
    stopped = [thread for thread, call in threads.items() if results[thread] == REFUSED and may_be_refused(tree, call)]
    expected = list(serial_outcomes(scenario.earlier, threads, tree.schedule.ended_before, stopped))
    alike = [outcome for outcome in expected if outcome.results == results]
    if not alike:
        others = dict.fromkeys(f"one order has {outcome.results}" for outcome in expected)
        return "\n".join(["no serial order has these results", f"the run has {dict(sorted(results.items()))}", *others])
    for outcome in alike:
        if all(root == outcome.root for root in roots) and filesystems_of(tree) == outcome.filesystems:
            return None
    return "no serial order with these results leaves this content"


def run(scenario: Scenario, callers: ModuleType, tree: Tree) -> None:
    """Run a scenario under the tree's schedule, and raise a Failure if a check fails."""
    schedule = tree.schedule

    def start(threads: dict[str, Call], preemptions: int, faults: int) -> dict[str, object]:
        functions: dict[str, Callable[[], object]] = {}
        for thread, call in threads.items():
            is_event = call.function == "disconnect"
            function = tree.disconnect if is_event else partial(getattr(callers, call.function), tree)
            functions[thread] = partial(perform, function, call, tree.kept, callers.Refused)
        results = schedule.run(functions, preemptions, faults)
        reason = schedule.failure or leak(tree)
        if reason is not None:
            raise Failure(reason, schedule)
        return results

    for name in scenario.earlier:
        start({f"earlier {name}": EVERY_CALL[name]}, preemptions=0, faults=0)
    reason = wrong_outcome(scenario, tree, start(scenario.threads(), scenario.preemptions, scenario.faults))
    if reason is not None:
        raise Failure(reason, schedule)


def search(scenario: Scenario, callers: ModuleType, layer: type[Tree] = Tree, only: Choices | None = None) -> int:
    """Run all schedules of a scenario, or only one, and return their number. The first Failure ends the search."""
    schedules: Iterable[Schedule] = all_schedules() if only is None else [Schedule(only)]
    count = 0
    for schedule in schedules:
        restart_cpu_limit()
        run(scenario, callers, layer(LAYOUTS[scenario.layout], schedule))
        count += 1
    return count
