"""Released names. Each run with one late node is one fixed schedule of the search in ``lateness``."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, Final

from hammer2_cluster.runners.simulated import Event
from hammer2_proofs.original.operations.chain_model import Chooser, NodeSpec
from hammer2_proofs.original.operations.client import Client
from hammer2_proofs.original.operations.judge import Violation
from hammer2_proofs.original.operations.lateness.comparison import Comparison, SequentialRuns
from hammer2_proofs.original.operations.lateness.late_run import LateRun, Rules, Slow
from hammer2_proofs.original.operations.programs import ATTACHING
from hammer2_proofs.original.operations.search import Case, Program, Script, World
from hammer2_spec.original.decision import resolve as specification
from hammer2_spec.original.decision.configuration import Slot, Verdict
from hammer2_spec.original.semantics import REPAIRED, Semantics
from hammer2_spec.vocabulary import KEY_MAX

WRITES_THAT_NEED_A_PARENT: Final = ("create", "move", "rename", "resize", "delete")


def specified(slots: tuple[Slot, ...], nmasters: int | None) -> Verdict:
    """Return the specified verdict."""
    return specification.resolve(slots, nmasters, None, 0, REPAIRED)


def last(events: Sequence[Event]) -> Event:
    """Choose the last event, so that nodes run in reverse slot order."""
    return events[-1]


class _OneLateNode:
    """The schedule in which one node is late in every call, and a chooser gives the answers."""

    def __init__(self, chooser: Chooser, late: int) -> None:
        self._chooser: Final = chooser
        self._late: Final = late
        self.stays_behind = False

    def slow_nodes(self, run: LateRun) -> Slow:
        count = len(run.model.nodes)
        return Slow((self._late if self._late < count else (self._late + len(run.calls)) % count,))

    def answer(self, _run: LateRun, _node: int, question: str, answers: Sequence[str], /) -> str:
        return self._chooser.choose(question, answers)

    def lost_node(self, _run: LateRun, _nodes: Iterable[int], /) -> None:
        return None

    def cancels(self, _run: LateRun, /) -> bool:
        return False

    def ends_episode(self, _run: LateRun, /) -> bool:
        return not self.stays_behind


class LateClient(LateRun):
    """A client of a cluster in which one node is late in every operation."""

    def __init__(
        self,
        specs: Sequence[NodeSpec],
        nmasters: int | None,
        semantics: Semantics,
        chooser: Chooser,
        late: int,
        rules: Rules | None = None,
    ) -> None:
        """Make node ``late`` the late one. If there is no such node, the late one rotates with each operation."""
        self._one_late_node: Final = _OneLateNode(chooser, late)
        super().__init__(World(tuple(specs), nmasters), semantics, self._one_late_node, rules)

    def perform(self, operation: Callable[..., Any], *args: object) -> Any:  # noqa: ANN401 - whatever it returns
        """Run one operation, and check the references and locks once the late node has caught up."""
        return self.call(operation, *args)

    @contextmanager
    def behind(self) -> Iterator[None]:
        """Keep the late node late across the operations in the block, and check the rules afterwards."""
        self._one_late_node.stays_behind = True
        yield
        self._one_late_node.stays_behind = False
        self.end_episode()


def run_late(case: Case, semantics: Semantics, script: Script) -> tuple[LateClient, Script, Violation | None]:
    """Do what ``Case.run`` does for a case with a late node."""
    program: Any = case.program
    world, late = case.world, case.late or 0
    client = LateClient(world.specs, world.nmasters, semantics, script, late)
    try:
        comparison = Comparison(SequentialRuns(program, world, semantics))
        client = LateClient(world.specs, world.nmasters, semantics, script, late, comparison)
        program(client)
    except Violation as violation:
        return client, script, violation
    return client, script, None


def late_cases(programs: Mapping[str, Program], worlds: Mapping[str, World]) -> list[Case]:
    """Return every program in every multi-node world, with each node late and with a rotating late node."""
    found: list[Case] = []
    for world_name, world in worlds.items():
        nodes = len(world.specs)
        for late in range(nodes + 1) if nodes > 1 else ():
            late_name = f"node {late}" if late < nodes else "one after the other"
            label = f"{world_name}, {late_name} late"
            found += [Case(name, program, label, world, late) for name, program in programs.items()]
    return found


def overtaken(write: str) -> Program:
    """Return a program that writes while a node is late."""

    def program(client: Client) -> None:
        top = client.top()
        found = None
        if parent := client.open(top):
            found, _ = client.lookup(parent, 2, 2)
            if found and (found.error or (write in ATTACHING and not client.delete(parent, found))):
                client.unlock(found)
                found = None
            client.close(parent)
        if found:
            client.overtake(top, write, found)
            client.unlock(found)
        client.drop(top)

    return program


def scan_on_while_a_node_is_late(client: Client) -> None:
    """Continue a scan under a relocked parent while a node is late."""
    top = client.top()
    found = None
    after = 0
    if parent := client.open(top):
        found, after = client.lookup(parent, 1, KEY_MAX)
        client.close(parent)
    if found and (found := client.overtake_scan(top, found, after)):
        client.unlock(found)
    client.drop(top)
