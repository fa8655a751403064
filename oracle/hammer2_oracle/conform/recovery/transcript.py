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
from hammer2_plain import failures, healing, topology, writes
from hammer2_plain.structures import ERROR_WRITES_LOST, Item, Pfs
from hammer2_proofs.plain.sequences.program import Program, Run, Step, drawn, tid_text
from hammer2_proofs.theorem.faults import Fault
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
    "replace_disk": "node {0} gets a blank disk",
    "use_tids": "the epoch has used {0:#x} of its 2^32 tids",
    "lock_directory": "lookup_init of directory {0}",
    "unlock_directory": "lookup_done",
    "peek": "lookup from key {0} to {1}, without a lock",
    "scan_on": "next, up to key {0}",
    "add_reference": "ref of the locked file",
    "forget": "drop of the cluster that was kept from the last lookup",
    "create": "create a file at key {0}",
    "rename": "rename: attach the deleted file at key {0}",
    "attach": "create, with the deleted file supplied, at key {0}",
    "move": "move the file to key {1} of directory {0}",
}
WITH_AN_ERROR: Final = {
    failures: ("flush", "resync", "mount"),
    healing: ("heal",),
    writes: ("modify", "modsync"),
    topology: ("create", "rename", "delete", "move"),
}
"""The functions whose result is noted."""
OF_CHAINS: Final = ("lock", "lookup", "next", "modify", "create", "rename", "delete")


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
        self._is_in_a_chain_call = False
        nodes = self._nodes = run.nodes
        for name in DISK_CALLS:
            setattr(nodes, name, partial(self._call, name, getattr(nodes, name)))
        for name in ("has_room", *(f"chain_{each}" for each in OF_CHAINS)):
            setattr(nodes, name, partial(self._chain_call, name, getattr(nodes, name)))
        vars(nodes)["happens"] = partial(self._happens, nodes.happens)

    def _happens(self, happens: Callable[[Fault, int], bool], fault: Fault, slot: int) -> bool:
        does_happen = happens(fault, slot)
        if does_happen:
            self.events.append(f"  (node {slot}: {fault})")
        return does_happen

    def _chain_call(self, name: str, method: Callable[..., Any], *arguments: Any) -> Any:  # noqa: ANN401 - any method
        if self._is_in_a_chain_call:  # the nodes make one call of another
            return method(*arguments)
        chain: Any = arguments[0].chain if isinstance(arguments[0], Item) else arguments[0]
        numbers = [each.place for each in self._nodes.directories[chain.hmp] if each.chain is chain]
        self.events.append(f"{name}({f'directory {numbers[0]}' if numbers else 'the file'} on node {chain.hmp})")
        self._is_in_a_chain_call = True
        try:
            return method(*arguments)
        finally:
            self._is_in_a_chain_call = False

    def _call(self, name: str, method: Callable[..., Any], *arguments: Any) -> Any:  # noqa: ANN401 - any method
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

    def function(self, name: str, function: Callable[..., Any], *arguments: object, **named: object) -> object:
        """Call a function of the port, and note its result, unless another of them has called it."""
        self._depth += 1
        try:
            result = function(*arguments, **named)
        except Exception:
            self.events.append(CUT_SHORT)
            raise
        finally:
            self._depth -= 1
        if self._depth == 0:
            error = result[0] if name == "create" else result
            in_words = "ERROR_WRITES_LOST" if (name, error) == ("flush", ERROR_WRITES_LOST) else "an error"
            self.events.append(f"{name} returns {in_words if error else 0}")
        return result


def _notes_of(pfs: Pfs, *, with_heal: bool) -> list[str]:
    notes = [f"the marks become {sorted(pfs.behind)}"]
    if with_heal:
        notes += [f"unflushed becomes {sorted(pfs.unflushed)}", f"dropped becomes {sorted(pfs.dropped)}"]
        notes.append(f"is_new becomes {pfs.is_new}")
    return [*notes, f"the client's tid becomes {tid_text(pfs.tid)}"]


def transcribe(program: Program, *, with_heal: bool) -> Transcript:
    """Take the steps that are possible, as ``Program.execute`` does. Only a port with heal has all fields of a PFS."""
    run = Run(*program.start)
    recorder, pfs = _Recorder(run), run.nodes.pfs
    functions = {name: getattr(module, name) for module, names in WITH_AN_ERROR.items() for name in names}
    steps = {}
    # The contracts of the plain port make calls of their own.
    with replacing({each: partial(recorder.function, name, inspect.unwrap(each)) for name, each in functions.items()}):
        for position, step in enumerate(program.steps):
            if not run.allows(step.name, *step.arguments):
                continue
            recorder.events = []
            steps[position] = step, recorder.events
            before = _notes_of(Pfs([], 0) if step.name == "restart" else pfs, with_heal=with_heal)
            try:
                run.take(step.name, *step.arguments, faults=step.faults)
            except Exception as error:  # noqa: BLE001 - the theorem fails with any exception
                return Transcript(steps, run, error)
            finally:
                recorder.events += [note for note in _notes_of(pfs, with_heal=with_heal) if note not in before]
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
        yield f"{number}. {_in_words(step)}"
        _, others = of_the_plain_port.steps.get(position, (step, []))
        yield from (f"   {line}" for line in ndiff(others, events[:MAX_EVENTS]) if line[0] != "?")
        if CUT_SHORT not in events and _effects(events) != _effects(others):
            differences.append((f"{number} ({_in_words(step)})", _effects(events), _effects(others)))
    yield "It ends in this state:"
    yield from drawn(of_the_port.run.client)
    if not any(CUT_SHORT in events for _, events in of_the_port.steps.values()):
        yield from _wrong_marks(of_the_port.run)
    for name, own, plain in differences[:1]:
        yield f"The cause is probably in step {name}, the first with other effects than those of the plain port:"
        for who, only in (("this port", own - plain), ("the plain port", plain - own)):
            if only:
                yield f"  only {who}: {'; '.join(only)}"


def _in_words(step: Step) -> str:
    if step.name == "look_up" and step.arguments:
        return "lookup from key {} to {}".format(*step.arguments)
    return IN_WORDS.get(step.name, step.name).format(*step.arguments)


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
        if not (event.startswith(("root_tid", "volume_tid", "retire", "has_room", " ")) or " = error " in event)
    )
