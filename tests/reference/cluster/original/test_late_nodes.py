"""Operations on the asynchronous runner, with nodes that are late or lost. ``lateness`` searches these in general."""

import pytest
from icontract import ViolationError

from hammer2_cluster.core.retry import Cancelled
from hammer2_cluster.original import accessors, data, life_cycle, locking, lookups, modifying, topology
from hammer2_cluster.original.call_log import CallLog
from hammer2_cluster.original.snapshot import snapshot
from hammer2_cluster.reference import ReferenceCluster, operations
from hammer2_cluster.runners.loading import load_first
from hammer2_cluster.runners.simulated import Simulation
from hammer2_proofs.original.operations.chain_model import NodeSpec
from hammer2_proofs.original.operations.judge import Judge
from hammer2_proofs.original.operations.search import Script
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import BrefType, ChainFlag, Error, Lookup, PfsType, Resolve

MASTER = NodeSpec()
EDITED = 0x40


class Nodes:
    """A client whose calls fail if they need a stalled node, unless they may wait for it."""

    def __init__(self, specs):
        judge = Judge(specs, 0, REPAIRED, Script())
        self.model, self.top = judge.model, judge.top()
        self.sim = Simulation(len(specs), instant_answers=True)
        self.on = self.sim.client("me", CallLog(self.model))

    def run(self, operation, *arguments, may_wait=False):
        self.sim.start("me", operation(self.on, *arguments))
        while not self.sim.has_ended("me"):
            if may_wait and not self.sim.events():
                self.sim.stalled.clear()
            self.sim.happen()
        return self.sim.result("me")

    def stall(self, *nodes):
        self.sim.stalled.clear()
        self.sim.settle()
        self.sim.stalled.update(nodes)

    def lose(self, node):
        self.sim.disconnect(node)
        self.sim.exhaust()

    def fail(self, node, question, answer):
        def choose(asked, answers):
            return answer if (self.model.last_node, asked) == (node, question) else answers[0]

        self.model.chooser.choose = choose

    def open(self):
        return self.run(lookups.lookup_init, self.top, 0)

    def find(self, directory, key):
        return self.run(lookups.lookup, directory, 0, key, key, 0)[0]

    def holders(self, key):
        return [node.number for node in self.model.nodes if any(chain.bref.key == key for chain in node.elements())]


def modified_root(masters):
    nodes = Nodes([MASTER] * masters)
    nodes.run(locking.lock, nodes.top, Resolve.ALWAYS)
    nodes.stall(masters - 1)
    assert nodes.run(modifying.modify, nodes.top, 0) == 0
    return nodes


def slots(cluster):
    return [slot for slot, _ in cluster.members()]


def test_a_lookup_does_not_count_the_answers_of_lost_nodes():
    nodes = Nodes([MASTER] * 3)
    directory = nodes.open()
    nodes.stall(1, 2)
    nodes.sim.start("me", lookups.lookup(nodes.on, directory, 0, 2, 2, 0))
    nodes.sim.exhaust()
    nodes.lose(0)
    nodes.sim.stalled.remove(1)
    nodes.sim.exhaust()
    nodes.lose(1)
    nodes.stall()
    assert nodes.sim.result("me")[0] is None
    assert directory.error


def test_a_supplied_cluster_is_attached_on_a_majority_after_a_disconnect():
    nodes = Nodes([MASTER] * 3)
    old, new = nodes.open(), nodes.open()
    found = nodes.find(old, 2)
    nodes.stall(2)
    assert nodes.run(topology.delete, old, found, 0) == 0
    nodes.lose(1)
    assert nodes.run(topology.create, None, new, found, 9, 0, BrefType.INODE, 1024, 0, may_wait=True)[0] == 0
    assert nodes.holders(9) == [0, 2]


@pytest.mark.parametrize("lost", [0, 1], ids=["the focus", "another member"])
def test_an_edit_reaches_a_majority_after_a_disconnect(lost):
    nodes = modified_root(4)
    data.wdata(nodes.top).data[EDITED] = 0x99
    nodes.lose(lost)
    assert nodes.run(modifying.modsync, nodes.top, may_wait=True) == 0
    assert [chain.data[EDITED] for _, chain in nodes.top.members()] == [0x99] * 3


def test_masters_take_no_edit_of_a_lost_soft_master():
    nodes = Nodes([MASTER, MASTER, NodeSpec(type=PfsType.SOFT_MASTER)])
    nodes.run(locking.lock, nodes.top, Resolve.ALWAYS)
    nodes.run(modifying.modify, nodes.top, 0)
    data.wdata(nodes.top).data[EDITED] = 0x99
    nodes.lose(2)
    assert nodes.run(modifying.modsync, nodes.top) != 0
    assert [chain.data[EDITED] for _, chain in nodes.top.members()] == [0x11] * 2


def test_a_write_at_its_deadline_is_not_accepted_on_a_minority():
    nodes = modified_root(4)
    nodes.lose(1)
    data.wdata(nodes.top).data[EDITED] = 0x99
    with nodes.on.at_most(0):
        assert nodes.run(modifying.modsync, nodes.top) != 0


@pytest.mark.parametrize("lost", [None, 0, 1])
def test_the_check_method_and_the_flags_reach_a_late_member(lost):
    nodes = modified_root(3)
    if lost is not None:
        nodes.lose(lost)
    accessors.setmethod_check(nodes.on, nodes.top, 3)
    accessors.set_chainflags(nodes.top, ChainFlag.UNLINKED | ChainFlag.BMAPUPD, REPAIRED)
    accessors.clr_chainflags(nodes.top, ChainFlag.UNLINKED, REPAIRED)
    assert accessors.bref(nodes.top).methods >> 4 == 3
    nodes.stall()
    states = {slot: (chain.bref.methods >> 4, chain.flags) for slot, chain in nodes.top.members()}
    assert states == {slot: (3, ChainFlag.MODIFIED | ChainFlag.BMAPUPD) for slot in range(3) if slot != lost}


def test_a_copy_knows_the_members_that_have_answered():
    nodes = modified_root(3)
    accessors.set_chainflags(nodes.top, ChainFlag.UNLINKED, REPAIRED)
    assert accessors.isunlinked(nodes.run(life_cycle.copy, nodes.top), REPAIRED)


def test_delete_waits_for_its_parent():
    nodes = Nodes([MASTER] * 3)
    directory = nodes.open()
    found = nodes.find(directory, 1)
    nodes.stall(2)
    nodes.find(directory, 2)
    nodes.lose(0)
    assert nodes.run(topology.delete, directory, found, 0, may_wait=True) == 0
    assert nodes.holders(1) == [0]


def test_a_late_member_that_fails_to_create_leaves_the_parent():
    nodes = Nodes([MASTER] * 3)
    directory = nodes.open()
    nodes.stall(2)
    nodes.fail(2, "create", "no space")
    assert nodes.run(topology.create, None, directory, None, 9, 0, BrefType.INODE, 1024, 0)[0] == 0
    nodes.stall()
    assert slots(directory) == [0, 1]


def test_a_late_member_that_is_outvoted_leaves_the_parent():
    nodes = Nodes([MASTER, MASTER, NodeSpec(keys=(2,))])
    directory = nodes.open()
    nodes.stall(2)
    nodes.find(directory, 1)
    nodes.stall()
    assert slots(directory) == [0, 1]


@pytest.mark.parametrize("load", ["load_async", "load_first"])
def test_a_load_succeeds_while_a_late_master_can_restore_the_quorum(load):
    nodes = Nodes([MASTER] * 3)
    nodes.stall(2)
    nodes.run(locking.lock, nodes.top, Resolve.NEVER)
    nodes.lose(0)
    delivered = []
    if load == "load_async":
        data.load_async(nodes.on, nodes.top, delivered.append, None)
        nodes.sim.exhaust()
    else:
        nodes.run(load_first, nodes.top, delivered.append)
    assert [iocb.chain.hmp for iocb in delivered] == [1]


def start_load(*, stalled):
    nodes, delivered = Nodes([MASTER] * 3), []
    nodes.run(locking.lock, nodes.top, Resolve.NEVER)
    nodes.stall(*stalled)
    data.load_async(nodes.on, nodes.top, delivered.append, "mine")
    return nodes, delivered


@pytest.mark.claims("C23", "C70")
def test_a_load_returns_before_any_answer_and_calls_back_once_with_the_first():
    nodes, delivered = start_load(stalled=[0, 1])
    assert delivered == []
    nodes.sim.exhaust()
    assert [(iocb.lbase, iocb.ptr, iocb.dio) for iocb in delivered] == [(2, "mine", nodes.top.array[2].chain.data)]
    nodes.stall()
    assert len(delivered) == 1


def test_a_load_makes_no_member_late_so_that_a_second_one_succeeds():
    nodes, delivered = start_load(stalled=[0, 1, 2])
    data.load_async(nodes.on, nodes.top, delivered.append, "second")
    nodes.stall()
    assert sorted((iocb.ptr, iocb.error) for iocb in delivered) == [("mine", 0), ("second", 0)]


def test_a_load_calls_back_with_a_failure_once_all_its_nodes_have_disconnected():
    nodes, delivered = start_load(stalled=[0, 1, 2])
    nodes.lose(0)
    nodes.lose(1)
    assert delivered == []
    nodes.lose(2)
    assert [(iocb.chain, iocb.error) for iocb in delivered] == [(None, Error.IO)]


def test_a_load_that_ends_after_the_unlock_still_has_its_data():
    nodes, delivered = start_load(stalled=[0, 1, 2])
    nodes.run(locking.unlock, nodes.top)
    nodes.stall()
    [iocb] = delivered
    assert iocb.dio == nodes.model.stored(iocb.chain)


def test_an_error_of_a_callback_is_raised_in_its_client():
    with ReferenceCluster() as cluster:
        directory = cluster.lock_directory(shared=True)
        flags = Lookup.NODATA | Lookup.SHARED
        parent = directory.call(operations.lookup_init, directory.cluster, flags)
        file, _ = directory.call(operations.lookup, parent, 0, 0, operations.KEY_MAX, flags)
        with pytest.raises(ZeroDivisionError):
            directory.call(operations.load_async, file, lambda _: 1 / 0, None)
        assert cluster.locks == cluster.leaks() == []


def test_a_load_fails_once_no_quorum_is_possible():
    nodes = Nodes([MASTER] * 5)
    nodes.stall(4)
    nodes.run(locking.lock, nodes.top, Resolve.ALWAYS)
    for node in range(3):
        nodes.lose(node)
    delivered = []
    data.load_async(nodes.on, nodes.top, delivered.append, None)
    assert [iocb.chain for iocb in delivered] == [None]


def test_block_tables_of_different_tids_make_a_quorum():
    nodes = Nodes([NodeSpec(indirect=True, table_tid=tid) for tid in range(1, 5)])
    directory = nodes.open()
    nodes.lose(3)
    found, _ = nodes.run(lookups.lookup, directory, 0, 0, 9, Lookup.MATCHIND)
    assert (accessors.type(found), slots(found)) == (BrefType.INDIRECT, [0, 1, 2])


def test_parent_waits_for_a_majority_of_one_directory():
    nodes = Nodes([MASTER] * 3)
    directory = nodes.open()
    found = nodes.find(directory, 2)
    nodes.run(lookups.lookup_done, directory)
    nodes.stall(2)
    nodes.fail(0, "wait for a lock", "moved to another directory")
    above = nodes.run(lookups.parent, found, may_wait=True)
    assert (above.error, slots(above)) == (0, [1, 2])


def test_a_soft_master_waits_for_no_master():
    nodes = Nodes([MASTER, MASTER, MASTER, NodeSpec(type=PfsType.SOFT_MASTER)])
    nodes.stall(0, 1, 2)
    assert nodes.find(nodes.open(), 2).focus.hmp == 3


def snapshots(nodes):
    return [len(nodes.model.snapshots_on(node.number)) for node in nodes.model.nodes]


def is_released(nodes):
    return not any(chain.refs for chain in nodes.model.chains if chain.pmp is nodes.model.spmp)


def test_a_snapshot_waits_only_for_a_majority():
    nodes = modified_root(3)
    assert nodes.run(snapshot, nodes.top, "now") == 0
    assert snapshots(nodes) == [1, 1, 0]
    nodes.stall()
    assert (snapshots(nodes), is_released(nodes)) == ([1, 1, 1], True)


@pytest.mark.parametrize("failing", [1, 2], ids=["prompt", "late"])
def test_a_snapshot_is_taken_back_where_it_has_failed(failing):
    nodes = modified_root(3)
    nodes.fail(failing, "modify", "write error")
    assert nodes.run(snapshot, nodes.top, "now", may_wait=True) == 0
    nodes.stall()
    assert (snapshots(nodes), is_released(nodes)) == ([int(node != failing) for node in range(3)], True)


@pytest.mark.parametrize("is_cancelled", [False, True])
def test_a_snapshot_survives_a_disconnect_and_is_taken_back_if_cancelled(is_cancelled):
    nodes = modified_root(3)
    nodes.sim.start("me", snapshot(nodes.on, nodes.top, "now"))
    while snapshots(nodes) != [1, 0, 0]:
        nodes.sim.happen()
    if is_cancelled:
        nodes.sim.cancel("me")
        nodes.stall()
        with pytest.raises(Cancelled):
            nodes.sim.result("me")
        assert snapshots(nodes) == [0, 0, 0]
    else:
        nodes.sim.disconnect(1)
        nodes.stall()
        assert (nodes.sim.result("me"), snapshots(nodes)) == (0, [1, 0, 1])


def test_a_cluster_that_the_runner_has_never_seen_loses_a_disconnected_member():
    nodes = Nodes([MASTER] * 3)
    nodes.lose(0)
    assert nodes.run(locking.lock, nodes.top, Resolve.ALWAYS) == 0
    assert slots(nodes.top) == [1, 2]


@pytest.mark.parametrize("stalled", [(), (0,)])
def test_a_load_under_a_soft_focus_reads_no_master(stalled):
    nodes = Nodes([MASTER, NodeSpec(type=PfsType.SOFT_MASTER, tid=7)])
    nodes.stall(*stalled)
    nodes.run(locking.lock, nodes.top, Resolve.ALWAYS)
    delivered = []
    data.load_async(nodes.on, nodes.top, delivered.append, None)
    assert [iocb.chain.hmp for iocb in delivered] == [1]


def test_a_load_reads_no_master_after_the_soft_focus_has_disconnected():
    nodes = Nodes([MASTER, NodeSpec(type=PfsType.SOFT_MASTER, tid=7)])
    nodes.run(locking.lock, nodes.top, Resolve.ALWAYS)
    nodes.lose(1)
    delivered = []
    data.load_async(nodes.on, nodes.top, delivered.append, None)
    assert [(iocb.chain, bool(iocb.error)) for iocb in delivered] == [(None, True)]


@pytest.mark.parametrize(("tids", "focus"), [((3, 5), 1), ((5, 5), 0), ((5, 3), 0)])
def test_a_lookup_focuses_the_best_soft_master(tids, focus):
    nodes = Nodes([NodeSpec(type=PfsType.SOFT_MASTER, element_tid=tid) for tid in tids])
    assert nodes.find(nodes.open(), 2).focus.hmp == focus


@pytest.mark.parametrize("next_call", ["modsync", "resolve", "unlock"])
def test_the_reference_cluster_never_drops_the_edit_of_a_failed_focus_silently(next_call):
    with ReferenceCluster() as cluster:
        with cluster.lock() as file:
            file.modify(b"old")
        file = cluster.lock()
        file.call(operations.modify, file.cluster, 0)
        file.call(operations.wdata, file.cluster).data[512:515] = b"new"
        cluster.fail(0)
        if next_call == "modsync":
            assert file.call(operations.modsync, file.cluster) == 0
            file.unlock()
            assert cluster.nodes[2].data == b"new"
        else:
            if next_call == "resolve":  # the new focus lacks the edit, so its modsync must not count
                file.call(operations.resolve, file.cluster)
                file.call(operations.modsync, file.cluster)
            with pytest.raises(ViolationError, match="call modsync first"):
                file.unlock()
            assert cluster.nodes[2].data == b"old"
