"""Faults inside the calls: each kind finds its bug, a correct design passes, and a pass names what was injected."""

import re
from collections import Counter
from functools import partial
from itertools import count

import pytest

from examples.paxos.test_paxos import Paxos
from hammer2_proofs.original.interleavings import Bounds, ImplementationMachine, Refused, check_implementation
from hammer2_proofs.original.interleavings.designs.injector import Injector
from tests.reference.proofs.original.interleavings.test_implementation import PLAIN_GAPS, OffersEverything, Plain
from tests.support.marks import first_in_ci

KINDS = {"partition", "loss", "delay", "repeat", "crash"}
ALL = (0, 1, 2)


class WithDisks(Paxos):
    def disk(self, node):
        ballot, (_, content) = self.accepted[node]
        return ballot, content


class TakesSilenceForSuccess(Paxos):
    """It counts the nodes that run, and not those that answer."""

    def ask_all(self, home, state):
        replies = super().ask_all(home, state)
        if state and 2 * len(self.running) > self.masters:
            return replies or [self.accepted[home]]
        return replies


class ReadsLocallyWhenAlone(Paxos):
    """Like a deposed leader, a node that reaches no majority serves from its own disk."""

    def lock(self, client):
        try:
            return super().lock(client)
        except Refused:
            if self.holder is not None or len(self.running) < self.masters:
                raise
        self.holder = client
        self.seen = self.draft = self.accepted[client][1]
        return self.seen[1]


class CountsEachCopy(Paxos):
    """It counts the replies, and not the nodes that have sent them."""

    def ask_all(self, home, state):
        replies = []

        def reply(node, accepted):
            self.send(node, home, lambda: replies.append(accepted))

        for node in range(self.masters):
            self.send(home, node, partial(self.serve, node, self.ballot, state, reply))
        for _ in range(10):
            self.now += 1
            for deliver in self.mail.pop(self.now, []):
                deliver()
            if 2 * len(replies) > self.masters:
                return replies
        return []


class AcceptsAnOldBallot(Paxos):
    def serve(self, node, ballot, state, reply):
        if state and node in self.running:
            self.promised[node] = min(self.promised[node], ballot)
        super().serve(node, ballot, state, reply)


class RepliesBeforeItWrites(Paxos):
    def serve(self, node, ballot, state, reply):
        if state and node in self.running and ballot >= self.promised[node]:
            reply(node, (ballot, state))
        super().serve(node, ballot, state, reply)


BUGS = {
    "partition": ReadsLocallyWhenAlone,
    "loss": TakesSilenceForSuccess,
    "delay": AcceptsAnOldBallot,
    "repeat": CountsEachCopy,
    "crash": RepliesBeforeItWrites,
}


def started(design, masters=3):
    machine = ImplementationMachine(design)
    machine.start(Bounds(masters))
    return machine


def write(machine, client=0):
    machine.lock(client)
    machine.modify(client)
    machine.unlock(client)


def resync_all(machine):
    for node in ALL:
        machine.resync(node)


def injecting(*arguments, **options):
    """Return a machine with one fault, and the object that its design asks."""
    asked = []
    machine = started(type("Asks", (Plain,), {"use_faults": lambda _, faults: asked.append(faults)}))
    machine.inject(*arguments, **options)
    return machine, asked[0]


@pytest.mark.slow
@pytest.mark.parametrize("design", [Paxos, WithDisks])
def test_a_correct_design_passes_with_every_kind_of_fault(design):
    report = check_implementation(design, masters=[1, 2, 3, 4, 5], runs=2, seed=1)
    assert {kind for kind, hits in report.injected.items() if hits} == KINDS
    assert "not tried" not in str(report)


@pytest.mark.long
@pytest.mark.parametrize("design", [Paxos, WithDisks])
def test_a_correct_design_passes_with_the_defaults(design):
    assert check_implementation(design, seed=2).runs == 200


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "design"), first_in_ci(*BUGS.items()))
def test_each_kind_of_fault_finds_its_bug_and_the_program_names_it(design, kind, monkeypatch):
    inject = Injector.inject
    monkeypatch.setattr(Injector, "inject", lambda self, fault: fault.kind == kind and inject(self, fault))
    with pytest.raises(AssertionError, match="is violated") as caught:
        check_implementation(design, seed=1)
    program, _ = caught.value.__notes__
    assert f"machine.inject(kind='{kind}'" in program
    assert program.count("machine.") <= 25
    with pytest.raises(AssertionError) as repeated:
        exec(program, {design.__name__: design})  # noqa: S102 - our own output
    assert str(repeated.value) == str(caught.value)


@pytest.mark.long
@pytest.mark.parametrize("seed", [1, 2, 3])
@pytest.mark.parametrize("design", BUGS.values())
def test_the_defaults_find_each_bug(design, seed):
    with pytest.raises(AssertionError, match="is violated"):
        check_implementation(design, seed=seed)


def test_a_partition_can_cut_one_link_in_one_direction():
    machine, faults = injecting("partition", (0,), (1,), one_way=True)
    assert [(source, target) for source in ALL for target in ALL if not faults.delays(source, target)] == [(0, 1)]
    machine.inject("partition", (1,), (2,))
    assert faults.delays(1, 2) == faults.delays(2, 1) == ()
    machine.heal()
    assert {faults.delays(source, target) for source in ALL for target in ALL} == {(0,)}


@pytest.mark.parametrize(("kind", "ticks", "fate"), [("loss", 0, ()), ("delay", 7, (7,)), ("repeat", 7, (0, 7))])
def test_a_fault_can_hit_the_nth_message(kind, ticks, fate):
    _, faults = injecting(kind, ALL, ALL, ticks=ticks, after=2, times=1)
    assert [faults.delays(0, 1) for _ in range(4)] == [(0,), (0,), fate, (0,)]


def test_a_crash_can_hit_the_nth_write_of_one_node():
    _, faults = injecting("crash", (1,), after=1, times=1)
    assert [faults.crashes(node) for node in (0, 1, 0, 1, 1)] == [False, False, False, True, False]


def test_a_node_can_stay_cut_off_after_its_crash():
    machine, faults = injecting("crash", (1,), (0, 2), times=1)
    assert (faults.delays(0, 1), faults.crashes(1)) == ((0,), True)
    assert (faults.delays(0, 1), faults.delays(1, 2), faults.delays(0, 2)) == ((), (), (0,))
    machine.heal()
    assert faults.delays(0, 1) == (0,)


def test_a_fault_with_a_chance_spares_some_messages_and_draws_its_delays():
    _, faults = injecting("delay", ALL, ALL, ticks=range(3, 5), chance=0.5)
    assert {faults.delays(0, 1) for _ in range(50)} == {(0,), (3,), (4,)}


@pytest.mark.parametrize(
    ("arguments", "options"),
    [
        (("flood", (0,), (1,)), {}),
        (("loss", 0, (1,)), {}),
        (("loss", (0,), (3,)), {}),
        (("loss", (0,)), {}),
        (("crash", (), (1,)), {}),
        (("delay", (0,), (1,)), {}),
        (("delay", (0,), (1,)), {"ticks": range(0)}),
        (("delay", (0,), (1,)), {"ticks": 101}),
        (("loss", (0,), (1,)), {"chance": 0}),
        (("loss", (0,), (1,)), {"times": 0}),
    ],
)
def test_an_impossible_fault_is_an_error(arguments, options):
    with pytest.raises((TypeError, ValueError), match="must"):
        injecting(*arguments, **options)


def test_wrong_use_of_the_faults_is_an_error():
    _, faults = injecting("crash", ALL)
    with pytest.raises(ValueError, match="node numbers"):
        faults.delays("client", 0)
    with pytest.raises(ValueError, match="node number"):
        faults.crashes(3)
    with pytest.raises(TypeError, match="use_faults"):
        started(Plain).inject("crash", ALL)


class NeverAsks(Plain):
    def use_faults(self, faults):
        self.faults = faults


class AsksOnlyAtWrites(NeverAsks):
    def unlock(self, client):
        self.faults.crashes(0)
        super().unlock(client)


class AsksOnlyForClients(NeverAsks):
    def lock(self, client):
        self.faults.delays(0, 0)
        return super().lock(client)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("design", "tried", "closed_gap"),
    [
        (Plain, [], None),
        (NeverAsks, [], None),
        (AsksOnlyAtWrites, ["crash"], "no-crash-in-call"),
        (AsksOnlyForClients, ["lost", "delay", "repeat"], "no-message-fault"),
    ],
)
def test_a_pass_names_the_faults_that_have_hit_something_and_those_that_have_not(design, tried, closed_gap):
    report = str(check_implementation(design, masters=[3], runs=5, seed=1, accept=PLAIN_GAPS))
    [gaps] = re.findall("(?m)^accepted gaps: (.*)", report)
    assert gaps.split(", ") == [gap for gap in PLAIN_GAPS if gap != closed_gap]
    injected = "".join(re.findall("(?m)^injected.*", report))
    [not_tried] = re.findall("(?m)^not tried: [^;]*", report)
    for word in ("partition", "crash", "lost", "delay", "repeat"):
        assert (word in injected) == (word in tried) != (word in not_tried)


def test_service_is_required_again_after_the_faults_and_the_resyncs():
    class RefusesEveryLock(NeverAsks):
        def lock(self, _client):
            raise Refused

    machine = started(RefusesEveryLock)
    machine.inject("loss", ALL, ALL)
    resync_all(machine)
    machine.lock(0)
    machine.heal()
    machine.lock(0)
    machine.check()
    resync_all(machine)
    machine.lock(0)
    with pytest.raises(AssertionError, match=r"^a_sound_quorum_serves_every_request"):
        machine.check()


class GrantsEveryLock(NeverAsks):
    def lock(self, client):
        self.drafts[client] = self.newest().data
        return self.drafts[client]


def test_locks_may_overlap_under_faults_but_must_lose_no_update():
    machine = started(GrantsEveryLock)
    machine.inject("loss", ALL, ALL)
    machine.lock(0)
    write(machine, 1)
    machine.check()
    machine.modify(0)
    machine.unlock(0)
    with pytest.raises(AssertionError, match="another write took effect under its lock"):
        machine.check()


def test_locks_exclude_again_after_the_resyncs():
    machine = started(GrantsEveryLock)
    machine.inject("loss", ALL, ALL)
    machine.heal()
    resync_all(machine)
    machine.lock(0)
    machine.lock(1)
    with pytest.raises(AssertionError, match="both hold the lock"):
        machine.check()


def test_a_vote_may_be_wrong_only_until_the_resyncs():
    class VotesWrongly(OffersEverything, NeverAsks):
        def vote(self):
            return ([], None, []) if self.newest().number else super().vote()

    machine = started(VotesWrongly)
    machine.inject("loss", ALL, ALL)
    write(machine)
    machine.heal()
    machine.check()
    resync_all(machine)
    with pytest.raises(AssertionError, match=r"^the_focus_is_at_the_quorums_tid"):
        machine.check()


def test_a_lock_may_leak_only_until_the_resyncs():
    class Leaks(NeverAsks):
        def leaks(self):
            return ["a lock"] if self.newest().number else []

    machine = started(Leaks)
    machine.inject("loss", ALL, ALL)
    write(machine)
    machine.fail(2)
    machine.heal()
    machine.reconnect(2)
    machine.resync(0)
    machine.resync(1)
    machine.check()
    machine.resync(2)
    with pytest.raises(AssertionError, match=r"^unlocking_releases_everything"):
        machine.check()


class LeavesARefusedChange(WithDisks):
    """Node 0 keeps the change under an older ballot than the others have."""

    def unlock(self, _client):
        self.holder = None
        self.accepted[0] = (-1, self.draft)
        raise Refused


class RefusesAChangeThatWins(WithDisks):
    def unlock(self, client):
        super().unlock(client)
        raise Refused


def test_only_under_faults_may_a_refused_change_stay_on_a_disk_and_it_must_never_win():
    def refused_write(design, *, is_faulty):
        machine = started(design)
        machine.fail(0)
        machine.lock(0)
        machine.fail(1)  # which permits the refusal
        machine.reconnect(1)
        machine.modify(0)
        if is_faulty:
            machine.inject("partition", (0,), (2,), after=100)
        machine.unlock(0)
        machine.check()

    refused_write(LeavesARefusedChange, is_faulty=True)
    with pytest.raises(AssertionError, match=r"^only_commits_reach_a_disk"):
        refused_write(LeavesARefusedChange, is_faulty=False)
    with pytest.raises(AssertionError, match=r"^every_majority_has_the_last_write"):
        refused_write(RefusesAChangeThatWins, is_faulty=True)


class OnOrderedLinks(Paxos):
    """It fails if a message is repeated or overtaken, and counts the fates that it was given."""

    fates = Counter()  # noqa: RUF012 - of all runs

    def __init__(self, masters):
        super().__init__(masters)
        self.sent, self.received = count(1), Counter()

    def send(self, source, target, deliver):
        number = next(self.sent)

        def receive():
            assert number > self.received[source, target]
            self.received[source, target] = number
            deliver()

        delays = self.faults.delays(source, target, ordered_at=self.now)
        self.fates.update(lost=int(not delays), late=int(any(delays)))
        for delay in delays:
            assert 0 <= delay <= 100
            self.mail[self.now + 1 + delay].append(receive)


@pytest.mark.parametrize("runs", [pytest.param(2, marks=pytest.mark.slow), pytest.param(30, marks=pytest.mark.long)])
def test_ordered_links_keep_their_order_and_the_report_counts_what_was_delivered(runs):
    OnOrderedLinks.fates.clear()
    report = check_implementation(OnOrderedLinks, masters=[1, 2, 3, 4, 5], runs=runs, seed=1)
    assert report.injected["repeat"] == 0
    assert report.injected["delay"] == OnOrderedLinks.fates["late"] > 0
    assert report.injected["loss"] + report.injected["partition"] == OnOrderedLinks.fates["lost"] > 0
    assert "ordered links" in str(report)


def test_a_late_message_holds_up_its_ordered_link_even_after_the_fault():
    machine, faults = injecting("delay", ALL, ALL, ticks=7)
    machine.inject("repeat", ALL, ALL)
    assert faults.delays(0, 1, ordered_at=0) == (7,)
    machine.heal()
    assert faults.delays(1, 0, ordered_at=0) == (0,)
    assert [faults.delays(0, 1, ordered_at=now) for now in (0, 3, 9)] == [(7,), (4,), (0,)]


def test_a_loss_breaks_its_connection_until_the_next_tick():
    _, faults = injecting("loss", ALL, ALL, after=1, times=1)
    assert [faults.delays(0, 1, ordered_at=now) for now in (5, 5, 5, 6)] == [(0,), (), (), (0,)]
    for no_tick in (5, True, 6.5):
        with pytest.raises((TypeError, ValueError), match="ordered_at must"):
            faults.delays(0, 1, ordered_at=no_tick)


def test_a_program_says_what_each_fault_has_hit():
    machine = started(Paxos)
    machine.inject("loss", (0,), (1,), one_way=True, after=1, times=1)
    machine.inject("crash", (2,), after=2, times=1)
    machine.inject("partition", (1,), (2,), after=100)
    machine.lock(0)
    _, loss, crash, partition = machine.program().split("machine.inject")
    assert re.search(r"step 4: hit message 2 from node 0 to node 1, in .*ask_all.*send \(test_paxos.py:\d+\)", loss)
    assert re.search(r"step 4: hit write 3 of node 2, in .*serve \(test_paxos.py:\d+\)", crash)
    assert "hit nothing" in partition


class RewritesWhatItHas(Paxos):
    """For a second copy of a request, it deletes the state that it has acknowledged, and then writes it again."""

    def serve(self, node, ballot, state, reply):
        if node in self.running and self.accepted[node] == (ballot, state) and not self.faults.crashes(node):
            self.accepted[node] = (0, (0, b""))
            if self.faults.crashes(node):
                return
            self.accepted[node] = (ballot, state)
        super().serve(node, ballot, state, reply)


@pytest.mark.slow
@pytest.mark.parametrize("seed", first_in_ci(1, 2, 3, 4, 5))
def test_the_defaults_find_a_crash_between_two_writes_of_one_step(seed):
    with pytest.raises(AssertionError, match=r"(?s)is violated.*kind='crash'"):
        check_implementation(RewritesWhatItHas, seed=seed)
