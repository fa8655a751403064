"""One client writes one file while its nodes fail. Hypothesis takes these rules in random orders.

The file holds b"aa" at first, and the writes store b"bb", b"cc" and so on, so that a later content is a greater one.
Expected results come from these plain values and from the faults so far, and never from the marks.
"""

import accessors
import failures
import locking
import lookups
import writes
from hypothesis import HealthCheck, Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, precondition, rule, run_state_machine_as_test
from memory import FIRST_CONTENT, Fault, Memory

from hammer2_spec.vocabulary import Error, PfsType

SETTINGS = settings(
    stateful_step_count=30,
    phases=[Phase.generate, Phase.shrink],
    report_multiple_bugs=False,
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow],
)
NODE = st.runner().flatmap(lambda machine: st.sampled_from(machine.slots))
if_locked = precondition(lambda machine: machine.file is not None)
if_unlocked = precondition(lambda machine: machine.file is None)


class Machine(RuleBasedStateMachine):
    def __init__(self, roles=(PfsType.MASTER,) * 3):
        super().__init__()
        self.slots = range(len(roles))
        self.is_soft = PfsType.SOFT_MASTER in roles  # the rules do not allow for soft and other nodes together
        master = PfsType.SOFT_MASTER if self.is_soft else PfsType.MASTER
        self.masters = {node for node in self.slots if roles[node] == master}
        self.quorum = 1 if self.is_soft else len(self.masters) // 2 + 1
        self.nodes = Memory(list(roles))
        self.file = None  # the locked cluster
        self.attempted = FIRST_CONTENT  # the last write
        self.expected = FIRST_CONTENT  # the last one that stands
        self.durable = FIRST_CONTENT  # the last one that must survive a restart

    def sound_masters(self):
        """Return the masters that are in sync, and have had no error under the present lock."""
        return {node for node in self.masters & self.nodes.in_sync if not self.nodes.files[node].error}

    def check_result(self, error):
        has_quorum = len(self.sound_masters()) >= self.quorum
        assert (error == 0) == has_quorum, "a call must succeed exactly if a quorum is sound"

    @if_unlocked
    @rule()
    def lock(self):
        root = lookups.lookup_init(self.nodes, self.nodes.root, flags=0)
        if root is not None:
            self.file, _ = lookups.lookup(self.nodes, root, key_next=0, key_beg=0, key_end=0, flags=0)
            lookups.lookup_done(self.nodes, root)
        self.check_result(Error.INCOMPLETE if self.file is None else self.file.error)

    @if_locked
    @rule(reconnecting=st.just(()) | st.lists(NODE, max_size=3))
    def modify(self, reconnecting):
        """Prepare the members, edit the focus, and copy the edit. Some nodes may reconnect before the copy."""
        had_quorum = len(self.sound_masters()) >= self.quorum
        error = writes.modify(self.nodes, self.file, flags=0)
        self.check_result(error)
        if had_quorum and self.sound_masters():
            self.nodes.in_sync = self.sound_masters()  # the others have missed it
        if error:
            return
        focus = self.file.focus
        self.attempted = bytes(letter + 1 for letter in self.attempted)
        accessors.wdata(self.file)[:] = self.attempted
        for node in reconnecting:
            self.reconnect(node)
        error = writes.modsync(self.nodes, self.file)
        self.check_result(error)
        if not error:
            self.expected = self.attempted
        elif focus in self.nodes.in_sync:  # a refused write stands if a master has it
            self.expected = self.attempted
            self.nodes.in_sync = {focus}

    @if_locked
    @rule()
    def unlock(self):
        locking.unlock(self.nodes, self.file)
        self.file = None
        assert not any(file.locks for file in self.nodes.files.values()), "a lock is left"

    @rule(node=NODE, fault=st.sampled_from(Fault))
    def fail(self, node, fault):
        self.nodes.planned[node] = fault

    @rule(node=NODE)
    def reconnect(self, node):
        """A node goes, and returns without its unflushed writes."""
        self.nodes.lose_buffer(node)
        failures.disconnect(self.nodes.pfs, node)

    @if_unlocked
    @rule()
    def flush(self):
        error = failures.flush(self.nodes, self.nodes.pfs, self.is_soft)
        self.check_result(error)
        for node in self.sound_masters():
            assert self.nodes.disks[node].content == self.expected, "a sound master is not flushed"
            self.durable = self.expected

    @if_unlocked
    @rule(node=NODE)
    def resync(self, node):
        faulty, old_chain = set(self.nodes.planned), self.nodes.files[node]
        error = failures.resync(self.nodes, self.nodes.pfs, node)
        is_renewed = self.nodes.files[node] is not old_chain
        assert (error == 0) == (is_renewed or self.sound_masters() == {node}), "the result is wrong"
        if node not in faulty and self.sound_masters() - faulty - {node}:
            assert not error, "one sound source must be enough"

    @if_unlocked
    @rule()
    def restart(self):
        lacks_a_master = any(self.nodes.planned.get(node) == Fault.READ for node in self.masters)
        self.nodes.pfs.behind, self.nodes.pfs.tid = set(), 0
        error = failures.mount(self.nodes, self.nodes.pfs, self.is_soft)
        assert bool(error) == lacks_a_master, "a mount must succeed exactly if it reads every master"
        newest = max((self.nodes.disks[node] for node in self.masters), key=lambda disk: disk.tid)
        assert self.durable <= newest.content <= self.expected, "a flushed write is lost"
        self.expected = self.durable = newest.content
        self.nodes.in_sync = set() if error else {node for node in self.masters if self.nodes.disks[node] == newest}

    @if_unlocked
    @rule()
    def heal(self):
        """Once the faults stop, every node gets back in sync."""
        self.nodes.planned.clear()
        if not self.sound_masters():
            self.restart()
        for node in self.slots:
            self.resync(node)
        assert self.nodes.in_sync == set(self.slots), "the cluster does not heal"

    @invariant()
    def a_read_returns_the_last_write(self):
        if self.file is not None and not self.file.error:
            assert accessors.rdata(self.file) == self.expected, "a read is wrong"

    @invariant()
    def every_unmarked_node_has_the_last_write(self):
        for node in set(self.slots) - self.nodes.pfs.behind:
            assert self.nodes.content(node) == self.expected, f"node {node} lacks the last write, and has no mark"

    @invariant()
    def no_node_in_sync_is_marked(self):
        assert not self.nodes.in_sync & self.nodes.pfs.behind, "a mark is needless"


def test_three_masters():
    run_state_machine_as_test(Machine, settings=settings(SETTINGS, max_examples=200))


def test_four_masters_and_a_slave():
    run_state_machine_as_test(lambda: Machine([PfsType.SLAVE] + [PfsType.MASTER] * 4), settings=SETTINGS)
