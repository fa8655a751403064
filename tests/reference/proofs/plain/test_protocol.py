"""The port is an instance of the proved protocol: each version that reaches a disk takes steps of survival.py.

The promises of a mount that wins no epoch take no step. With one client, nobody relies on them.
"""

from random import Random

import pytest

from hammer2_models.replication import survival
from hammer2_models.replication.survival import Phase, Tid
from hammer2_plain import failures
from hammer2_plain.structures import EPOCH
from hammer2_proofs.plain.sequences.program import PlannedNodes, Run, Step
from hammer2_proofs.plain.sequences.search import Search
from hammer2_proofs.theorem.faults import OF_ONE_FILE
from hammer2_proofs.theorem.media import FIRST_CONTENT
from hammer2_spec.vocabulary import PfsType

CLIENT = 0


class Followed(PlannedNodes):
    """Masters, with a state of the abstract protocol beside them."""

    def __init__(self, roles, *files):
        super().__init__(roles, *files)
        self.abstract = survival.State((survival.Master(),) * len(roles), (survival.Client(),))
        self.voters = []

    def begin_step(self):
        super().begin_step()
        self.voters = []

    def follow(self, action, *arguments):
        self.abstract = action(self.abstract, *arguments)
        assert self.abstract is not None, f"the protocol refuses {action.__name__}{arguments}"

    def commit(self):
        if self.abstract.clients[CLIENT].phase != Phase.READY:
            self.follow(survival.commit, CLIENT)

    def promise(self, slot, tid):
        error = super().promise(slot, tid)
        if not error:
            self.voters.append(slot)
        return error

    def store(self, slot, disk):
        super().store(slot, disk)
        tid, client = Tid(*divmod(disk.tid, EPOCH)), self.abstract.clients[CLIENT]
        if tid.epoch != client.epoch:
            self.follow(survival.elect, CLIENT, tid.epoch)
            for voter in self.voters:
                self.follow(survival.promise, CLIENT, voter)
            self.follow(survival.win, CLIENT, tid)
        elif tid != client.version.tid:
            self.commit()
            self.follow(survival.begin, CLIENT, tid, frozenset({disk.contents()[0]}))
        self.follow(survival.send, CLIENT, slot)
        self.follow(survival.accept, slot)
        self.follow(survival.flush, slot)
        self.follow(survival.confirm, CLIENT, slot)
        assert max(self.abstract.masters[slot].disk.writes, default=FIRST_CONTENT) == disk.contents()[0]


class FollowedRun(Run):
    nodes_class = Followed

    def __init__(self, roles, file_type="DATA"):
        super().__init__(roles, file_type)
        self.take("restart")  # the protocol begins without an epoch

    def take(self, name, *arguments, faults=()):
        super().take(name, *arguments, faults=faults)
        if self.client.is_quorum(self.client.writers()):  # the client can read
            self.nodes.commit()


def random_steps(masters, random):
    for _ in range(40):
        names = random.choice([["restart"], ["resync"], ["resync"], ["look_up", "write", "unlock", "flush"]])
        for name in names:
            faults = [(node, fault, 1) for node in range(masters) for fault in OF_ONE_FILE if random.random() < 0.08]
            yield Step(name, (random.randrange(masters),) if name == "resync" else (), tuple(faults))


def follow(masters, seed):
    run = FollowedRun("M" * masters)
    for name, arguments, faults in random_steps(masters, Random(seed)):
        if run.allows(name, *arguments):
            run.take(name, *arguments, faults=faults)
    return run


@pytest.mark.parametrize("masters", [3, 4, 5])
def test_random_runs_are_runs_of_the_protocol(masters):
    runs = [follow(masters, seed) for seed in range(10)]
    assert sum(run.client.durable[0] != FIRST_CONTENT for run in runs) >= 5


@pytest.mark.parametrize("roles", ["M", "MM", pytest.param("MMM", marks=pytest.mark.long)])
def test_every_step_of_the_search_is_a_step_of_the_protocol(roles, monkeypatch):
    monkeypatch.setattr("hammer2_proofs.plain.sequences.search.Run", FollowedRun)
    *_, last = Search(roles).states()
    assert last.run().nodes.abstract.clients[CLIENT].epoch > 0


def test_the_protocol_refuses_a_mount_without_promises(monkeypatch):
    monkeypatch.setattr(Followed, "promise", lambda *_: 0)
    nodes = Followed([PfsType.MASTER] * 3)
    with pytest.raises(AssertionError, match="the protocol refuses win"):
        failures.mount(nodes, nodes.pfs)
