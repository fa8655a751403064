"""Write down the calls, the faults and the marks in each step of a sequence.

The theorem often fails some steps after the mistake. The first step in which the plain port acts otherwise shows that.
"""

import inspect
import re
from collections import Counter
from collections.abc import Callable, Iterator
from difflib import ndiff
from functools import partial
from typing import Any, Final, NamedTuple

from hammer2_oracle.conform.port.messages import DISK_CALLS
from hammer2_oracle.conform.recovery.groups import Groups
from hammer2_oracle.conform.recovery.stand_ins import replacing
from hammer2_plain import failures, writes
from hammer2_plain.structures import Chain
from hammer2_proofs.plain.sequences.faults import Fault
from hammer2_proofs.plain.sequences.program import Program, Run, Step, drawn, tid_text
from hammer2_spec.vocabulary import BrefType, PfsType

MAX_EVENTS: Final = 100
"""Those that are shown of one step. Only a loop has more."""
CUT_SHORT: Final = "the sequence ends inside this call"
LEGEND: Final = (
    "A tid is written as epoch.count, and all start at 0.1. Contents are #1, #2 and so on.",
    "A node is sound, and must be unmarked, until it misses a write or has a fault that can lose one. Its resync makes",
    "it sound again. After a mount, only the masters with the newest root among those that promised are sound.",
    "+ is only in this port's run, and - only in that of the plain port, which keeps every rule.",
)
SHOWN_AS: Final = {
    Groups.BOTH: "The recovery also sees nodes of the other group in the next slots: two masters and a slave.",
    Groups.SOFT_SLAVES: "The recovery sees a soft slave, which is a copy of the masters if there is no soft master.",
}
IN_WORDS: Final = {
    "look_up": "look up and lock the file",
    "lock_kept": "lock the cluster that was kept from the last lookup",
    "write": "write: modify, edit the focus, and modsync",
    "resync": "resync node {0}",
    "mount": "mount, without a restart",
    "restart": "restart: mount without marks, and with tid 0",
    "disconnect": "node {0} disconnects",
    "stop": "node {0} disconnects, and stays down",
    "revive": "node {0} is up again",
    "scramble": "node {0} must be marked by now, so its memory gets junk",
    "land": "the write that has timed out on node {0} lands",
    "raise_epoch": "another PFS raises the volume of node {0} to epoch {1}",
}


class Transcript(NamedTuple):
    """A sequence as it has run."""

    steps: dict[int, tuple[Step, list[str]]]
    """The steps that were taken, by their position, each with its events."""
    run: Run
    error: Exception | None


class _Recorder:
    """Takes the place of some methods of the nodes, and notes their calls."""

    def __init__(self, run: Run) -> None:
        self.events: list[str] = []
        self._depth = 0
        nodes = run.nodes
        for name in (*DISK_CALLS, "chain_lock", "chain_modify"):
            setattr(nodes, name, partial(self._call, name, getattr(nodes, name)))
        vars(nodes)["happens"] = partial(self._happens, nodes.happens)

    def _happens(self, happens: Callable[[Fault, int], bool], fault: Fault, slot: int) -> bool:
        does_happen = happens(fault, slot)
        if does_happen:
            self.events.append(f"  (node {slot}: {fault})")
        return does_happen

    def _call(self, name: str, method: Callable[..., Any], *arguments: Any) -> Any:  # noqa: ANN401 - any method
        if isinstance(chain := arguments[0], Chain):
            if chain.parent is not None:  # a root has no faults in these steps
                self.events.append(f"{name}(node {chain.hmp})")
            return method(*arguments)
        named = zip(DISK_CALLS[name], arguments, strict=True)
        words = [f"{field} {tid_text(value) if field == 'tid' else value}" for field, value in named]
        position = len(self.events)
        self.events.append(f"{name}({', '.join(words)})")
        result = method(*arguments)
        if name.endswith("_tid"):
            self.events[position] += f" = {tid_text(result)}"
        elif result:
            self.events[position] += f" = error {result}"
        return result

    def function(self, name: str, function: Callable[..., int], *arguments: object, **named: object) -> int:
        """Call a function of the port, and note its result, unless another of them has called it."""
        self._depth += 1
        try:
            error = function(*arguments, **named)
        except Exception:
            self.events.append(CUT_SHORT)
            raise
        finally:
            self._depth -= 1
        if self._depth == 0:
            self.events.append(f"{name} returns {'an error' if error else 0}")
        return error


def transcribe(program: Program) -> Transcript:
    """Take the steps that are possible, as ``Program.execute`` does."""
    run = Run(*program.start)
    recorder, pfs = _Recorder(run), run.nodes.pfs
    functions = {name: getattr(failures, name) for name in ("flush", "resync", "mount")}
    functions |= {name: getattr(writes, name) for name in ("modify", "modsync")}
    steps = {}
    # The contracts of the plain port make calls of their own.
    with replacing({each: partial(recorder.function, name, inspect.unwrap(each)) for name, each in functions.items()}):
        for position, step in enumerate(program.steps):
            if not run.allows(step.name, *step.arguments):
                continue
            recorder.events = []
            steps[position] = step, recorder.events
            marks, tid = (set(), 0) if step.name == "restart" else (set(pfs.behind), pfs.tid)
            try:
                run.take(step.name, *step.arguments, faults=step.faults)
            except Exception as error:  # noqa: BLE001 - the theorem fails with any exception
                return Transcript(steps, run, error)
            finally:
                if pfs.behind != marks:
                    recorder.events.append(f"the marks become {sorted(pfs.behind)}")
                if pfs.tid != tid:
                    recorder.events.append(f"the client's tid becomes {tid_text(pfs.tid)}")
    return Transcript(steps, run, None)


def compared(of_the_port: Transcript, of_the_plain_port: Transcript, groups: Groups) -> Iterator[str]:
    """Yield the lines of a report. Each step shows the differences between the two."""
    pfs = of_the_port.run.nodes.pfs
    roles = ", ".join(PfsType(role).name.lower() for role in pfs.types)
    if groups is Groups.SOFT_SLAVES:
        roles = roles.replace("slave", "soft_slave")
    file_type = "an inode" if of_the_port.run.nodes.kind.type == BrefType.INODE else "a data block"
    yield f"nodes: {roles}; stored count of masters {pfs.nmasters}; the file is {file_type}"
    if groups in SHOWN_AS:
        yield SHOWN_AS[groups]
    yield from LEGEND
    differences = []
    for number, (position, (step, events)) in enumerate(of_the_port.steps.items(), 1):
        yield f"{number}. {IN_WORDS.get(step.name, step.name).format(*step.arguments)}"
        _, others = of_the_plain_port.steps.get(position, (step, []))
        yield from (f"   {line}" for line in ndiff(others, events[:MAX_EVENTS]) if line[0] != "?")
        if CUT_SHORT not in events and _effects(events) != _effects(others):
            differences.append((number, _effects(events), _effects(others)))
    yield "It ends in this state:"
    yield from drawn(of_the_port.run.client)
    if not any(CUT_SHORT in events for _, events in of_the_port.steps.values()):
        yield from _wrong_marks(of_the_port.run)
    for number, own, plain in differences[:1]:
        yield f"The cause is probably in step {number}, the first with other effects than those of the plain port:"
        for who, only in (("this port", own - plain), ("the plain port", plain - own)):
            if only:
                yield f"  only {who}: {'; '.join(only)}"


def _wrong_marks(run: Run) -> Iterator[str]:
    for node in run.nodes.slots:
        is_marked = node in run.nodes.pfs.behind
        if is_marked == (node in run.client.sound):
            yield f"Node {node} must be {'unmarked, but has a mark' if is_marked else 'marked, but is not'}."


def _effects(events: list[str]) -> Counter[str]:
    """Leave out what a correct port may vary: the order, reads, faults, retirements and the source of a copy."""
    return Counter(
        re.sub(r"source \d, ", "", event)
        for event in events
        if not (event.startswith(("root_tid", "volume_tid", "retire", " ")) or " = error " in event)
    )
