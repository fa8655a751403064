"""A node that is marked during a load is not read after that, and its data is not delivered."""

from itertools import permutations, product
from types import SimpleNamespace

import pytest

from hammer2_cluster.original import data
from hammer2_cluster.original.call_log import CallLog
from hammer2_cluster.runners.simulated import Simulation
from hammer2_plain import loading, structures
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.operations.chain_model import NodeSpec
from hammer2_proofs.original.operations.judge import Judge
from hammer2_proofs.original.operations.search import Script
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import Error, PfsType

NODES = range(3)
MASTERS = [NodeSpec()] * 3
UNLIKE_SOFT_MASTERS = [NodeSpec(type=PfsType.SOFT_MASTER, tid=tid) for tid in (7, 6, 5)]


class Load:
    """A load from three nodes that have no data in memory. The test ends each read, and marks nodes in between."""

    def __init__(self, failing):
        self.failing = failing
        self.reads, self.delivered, self.pending = [], [], []

    def start_read(self, iocb):
        self.reads.append(iocb.chain.hmp)
        self.pending.append(iocb)

    def deliver(self, iocb):
        self.delivered.append((iocb.chain and iocb.chain.hmp, bool(iocb.error), iocb.dio is not None))

    def step(self):
        """Let one thing happen. Return whether anything could."""
        if not self.pending:
            return False
        iocb = self.pending.pop()
        if iocb.chain.hmp in self.failing:
            iocb.error = Error.IO
        else:
            iocb.dio = b"data"
        iocb.callback(iocb)
        return True


class InThePort(Load):
    def __init__(self, failing):
        super().__init__(failing)
        self.pfs = structures.Pfs([PfsType.MASTER] * 3, 3)
        items = [structures.Item(structures.Chain(structures.Blockref(), hmp=node)) for node in NODES]
        below = SimpleNamespace(adjreadcounter=lambda _: None, io_getblk=lambda _, iocb: self.start_read(iocb))
        loading.load_async(below, structures.Cluster(self.pfs, refs=1, nchains=3, array=items), self.deliver, None)


class InSequence(Load):
    def __init__(self, failing, semantics=REPAIRED):
        super().__init__(failing)
        judge = Judge(MASTERS, 0, semantics, Script())
        self.pfs = judge.model.pfs
        judge.model.io_getblk = self.start_read
        data.load_async(judge.on, judge.top(), self.deliver, None)


class AtOnce(Load):
    """The asynchronous runner. A node's read and the arrival of its answer are separate events."""

    def __init__(self, failing, specs, order):
        super().__init__(failing)
        judge = Judge(specs, 0, REPAIRED, Script())
        self.model, self.pfs, self.order = judge.model, judge.model.pfs, order
        self.model.chooser.choose = self.choose
        self.simulation = Simulation(3)
        on = self.simulation.client("me", CallLog(self.model), REPAIRED)
        data.load_async(on, judge.top(), self.deliver, None)

    def choose(self, question, answers):
        if question == "load":
            self.reads.append(self.model.last_node)
            if self.model.last_node in self.failing:
                return "read error"
        return answers[0]

    def step(self):
        events = self.simulation.events()
        if events:
            self.simulation.take(min(events, key=lambda event: self.order.index(event.node)))
        return bool(events)


def subsets():
    return [{node for node in NODES if chosen[node]} for chosen in product([False, True], repeat=3)]


def check_every_mark(start):
    """Mark each set of nodes before each step of a load, with each set of nodes whose read fails."""
    for failing, marked in product(subsets(), subsets()):
        for steps in range(2 * len(NODES)):
            load = start(failing)
            for _ in range(steps):
                load.step()
            if load.delivered:
                break
            load.pfs.behind |= marked
            load.reads.clear()
            while load.step():
                pass
            case = f"reads fail on {failing}, and {marked} are marked after {steps} steps"
            assert not marked.intersection(load.reads), f"a marked node is read: {case}"
            right = [[(node, False, True)] for node in set(NODES) - failing - marked] or [[(None, True, False)]]
            assert load.delivered in right, f"a wrong delivery: {case}"


def check_the_asynchronous_runner(specs):
    for order in permutations(NODES):
        check_every_mark(lambda failing, order=order: AtOnce(failing, specs, order))


def test_the_port():
    check_every_mark(InThePort)


@pytest.mark.slow
def test_the_sequential_runner():
    check_every_mark(InSequence)


@pytest.mark.slow
@pytest.mark.parametrize("specs", [MASTERS, UNLIKE_SOFT_MASTERS], ids=["one version", "three versions"])
def test_the_asynchronous_runner(specs):
    check_the_asynchronous_runner(specs)


def test_the_load_waits_for_no_marked_node_of_another_version():
    load = AtOnce({0}, UNLIKE_SOFT_MASTERS, tuple(NODES))
    load.pfs.behind.add(1)
    load.simulation.stalled.add(1)
    load.simulation.exhaust()
    assert load.delivered == [(2, False, True)]


def test_without_its_repair_a_mark_is_ignored():
    load = InSequence({0}, REPAIRED._replace(marked_nodes=False))
    load.pfs.behind.add(1)
    while load.step():
        pass
    assert load.delivered == [(1, False, True)]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("place", "piece", "replacement", "shows"),
    [
        ("original.data:load_async", "discard_if_invalid(on, iocb)", "pass", "a wrong delivery"),
        ("original.data:load_async", "is_still_a_source(on, cluster, i, cluster.array[i].chain)", "True", "is read"),
        ("runners.sources:read_all", "discard_if_invalid(on, read)", "pass", "a wrong delivery"),
        ("runners.front_end:FrontEnd._read_at", "is_marked(self.semantics, iocb.cluster, slot)", "False", "is read"),
    ],
)
def test_each_test_of_a_mark_is_needed(place, piece, replacement, shows):
    def check_both_runners():
        check_every_mark(InSequence)
        check_the_asynchronous_runner(MASTERS)

    with injected(Edit(f"hammer2_cluster.{place}", piece, replacement)), pytest.raises(AssertionError, match=shows):
        check_both_runners()
