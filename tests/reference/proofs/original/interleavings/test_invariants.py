"""Each exemption of an invariant passes, and the situation beside it fails."""

import pytest

from hammer2_cluster.reference import Decision, NodeState
from hammer2_proofs.original.interleavings.expectations import Expectations, PlainRegister, Register
from hammer2_proofs.original.interleavings.invariants import (
    Situation,
    check,
    check_vote,
    no_master_falls_out_of_sync_without_a_fault,
    past_after,
)
from hammer2_proofs.original.interleavings.subject import (
    Answer,
    Lock,
    Member,
    Node,
    Observation,
    Reply,
    SoftWrite,
    Vote,
)
from hammer2_spec.vocabulary import PfsType

MASTER = Node(PfsType.MASTER, NodeState.IN_SYNC)
OLD = MASTER._replace(tid=1, contents=("old",))
NEW = MASTER._replace(tid=2, contents=("new",))
FAILED = MASTER._replace(state=NodeState.FAILED)


def after(*answers, nodes=(MASTER,) * 3, locks=(), leaks=(), kind=Register):
    seen = Observation(nodes, locks, leaks=leaks)
    return Situation(seen, Expectations.at_start(["old"], 2, kind)).after(answers, seen)


def as_register(*answers):
    return after(*answers, kind=PlainRegister)


def read(content, client=0):
    return Answer(Reply.GRANTED, client, content)


def write(reply, content="new", client=0):
    return read("old", client), Answer(Reply.MODIFIED, client, content), Answer(reply, client)


def lock(client, *nodes, shared=False, **more):
    return Lock(client, shared, frozenset(nodes), **more)


COMMIT, DOUBT = write(Reply.ACKNOWLEDGED), write(Reply.UNKNOWN)
RIVALS = (*DOUBT, *write(Reply.UNKNOWN, "other"))
OVERTAKEN = (*DOUBT, *write(Reply.ACKNOWLEDGED, "other"))
READER, WAITING_READER = lock(0, 0, shared=True), lock(1, shared=True, is_waiting=True)
RESYNCING = (MASTER, MASTER, MASTER._replace(state=NodeState.RESYNCING))
LATE = (MASTER, MASTER, MASTER._replace(may_lag=True))
WAITING = (lock(0, is_waiting=True),)
SNAPSHOT = read("old"), Answer(Reply.SNAPSHOT_TAKEN, 0, "label"), Answer(Reply.UNKNOWN, 0)
KEEPER = OLD._replace(snapshots=(("label", ("old",)),))
SOFT = OLD._replace(type=PfsType.SOFT_MASTER, soft_content="old")
SOFT_WRITTEN = Answer(Reply.SOFT_WRITTEN, None, SoftWrite(1, "old", "soft"))


def after_soft_write(*answers, copies=(), **soft_master):
    before = Situation(Observation((OLD, SOFT), ()), Expectations.at_start(["old"], 2))
    nodes = OLD._replace(copies=copies), SOFT._replace(copies=copies, **soft_master)
    return before.after([SOFT_WRITTEN, *answers], Observation(nodes, ()))


def after_soft_write_beside_a_worker(*, changed):
    nodes = OLD._replace(has_given_up=True), SOFT
    before = Situation(Observation(nodes, ()), Expectations.at_start(["old"], 2))
    nodes = [OLD, SOFT._replace(soft_content="soft")]
    nodes[changed] = nodes[changed]._replace(tid=2)
    return before.after([SOFT_WRITTEN], Observation(tuple(nodes), ()))


def after_crash(*, had_given_up):
    before = after(nodes=(MASTER, MASTER, MASTER._replace(has_given_up=had_given_up)))
    return before.after([], Observation((MASTER, MASTER, FAILED._replace(has_given_up=True)), ()))


CASES = {
    "no_worker_gives_up_because_its_node_is_away": [(after_crash(had_given_up=True), after_crash(had_given_up=False))],
    "a_soft_write_never_votes": [
        (after_soft_write(soft_content="soft"), after_soft_write(soft_content="soft", tid=2)),
        (after_soft_write_beside_a_worker(changed=0), after_soft_write_beside_a_worker(changed=1)),
    ],
    "a_soft_write_stays_readable": [(after_soft_write(copies=("soft",)), after_soft_write(copies=("other",)))],
    "an_acknowledged_write_survives": [
        (after(*RIVALS, read("old"), read("other")), after(*RIVALS, read("new"), read("other"))),
        (as_register(*RIVALS, read("other"), read("new")), after(*RIVALS, read("other"), read("new"))),
        (as_register(*OVERTAKEN, read("new")), after(*OVERTAKEN, read("new"))),
        (as_register(*OVERTAKEN, read("other")), as_register(*OVERTAKEN, read("old"))),
        (as_register(*DOUBT, read("new")), as_register(*write(Reply.REFUSED), read("new"))),
        (
            as_register(*RIVALS, read("new"), read("other")),
            as_register(*RIVALS, read("new"), read("other"), read("new")),
        ),
        (after(*DOUBT, read("old")), after(*COMMIT, read("old"))),
        (after(*DOUBT, read("new")), after(*write(Reply.REFUSED), read("new"))),
        (after(*DOUBT, read("old"), read("new")), after(*DOUBT, read("new"), read("old"))),
        (
            after(*DOUBT, read("old"), read("new")),
            after(*DOUBT, read("old")._replace(is_final=True), read("new")),
        ),
        (after(read("old"), locks=[lock(0)]), after(read("old"), locks=[lock(0, content="new")])),
    ],
    "an_exclusive_lock_excludes": [
        (after(locks=[lock(0, 0), lock(1, 1, 2)]), after(locks=[lock(0, 0, 1), lock(1, 1, 2)])),
        (
            after(locks=[lock(0, 0, shared=True), lock(1, 0, shared=True)]),
            after(locks=[lock(0, 0, shared=True), lock(1, 0)]),
        ),
        (
            after(*DOUBT[:2], *write(Reply.ACKNOWLEDGED, "other", 1), DOUBT[2]),
            after(*COMMIT[:2], *write(Reply.ACKNOWLEDGED, "other", 1), COMMIT[2]),
        ),
    ],
    "nothing_is_written_without_a_quorum": [
        (after(*write(Reply.ACKNOWLEDGED, "old"), nodes=(MASTER, FAILED)), after(*COMMIT, nodes=(MASTER, FAILED))),
    ],
    "only_commits_reach_a_disk": [
        (after(*DOUBT, nodes=(OLD, OLD, NEW)), after(*write(Reply.RELEASED), nodes=(OLD, OLD, NEW))),
    ],
    "every_majority_has_the_last_write": [
        (after(*DOUBT, nodes=(OLD, OLD, NEW)), after(*COMMIT, nodes=(OLD, OLD, NEW)))
    ],
    "a_resynchronized_node_equals_the_quorum": [
        (after(*COMMIT, nodes=(OLD._replace(may_lag=True), NEW, NEW)), after(*COMMIT, nodes=(OLD, NEW, NEW))),
        (after(*DOUBT, nodes=(OLD, NEW._replace(state=NodeState.FAILED), NEW)), after(*DOUBT, nodes=(OLD, NEW, NEW))),
    ],
    "nodes_at_one_tid_agree": [
        (after(*DOUBT, nodes=(NEW._replace(tid=1), NEW, NEW)), after(*DOUBT, nodes=(OLD._replace(tid=2), NEW, NEW))),
        *(
            (after(nodes=(OLD, OLD._replace(tid=2, **part))), after(nodes=(OLD, OLD._replace(**part))))
            for part in ({"copies": ("a copy",)}, {"trees": "other attributes"})
        ),
        (after(*SNAPSHOT, nodes=(OLD, OLD, KEEPER._replace(tid=2))), after(*SNAPSHOT, nodes=(OLD, OLD, KEEPER))),
    ],
    "a_sound_quorum_serves_every_request": [
        (after(Answer(Reply.REFUSED, 0, able_masters={0})), after(Answer(Reply.REFUSED, 0, able_masters={0, 1}))),
        (after(locks=WAITING, nodes=RESYNCING), after(locks=WAITING)),
        (after(locks=[READER, WAITING_READER], nodes=LATE), after(locks=[READER, WAITING_READER])),
        (after(locks=[lock(0, 0), WAITING_READER]), after(locks=[READER, WAITING_READER])),
        (after(locks=[READER, WAITING_READER, lock(2, is_waiting=True)]), after(locks=[READER, WAITING_READER])),
    ],
    "unlocking_releases_everything": [
        (after(leaks=["a lock"], locks=[lock(0)]), after(leaks=["a lock"])),
        (after(leaks=["a lock"], nodes=RESYNCING), after(leaks=["a lock"])),
    ],
}


@pytest.mark.parametrize(("name", "legal", "illegal"), [(name, *pair) for name in CASES for pair in CASES[name]])
def test_an_invariant_separates_two_similar_situations(name, legal, illegal):
    check(legal)
    with pytest.raises(AssertionError, match=f"^{name} is violated"):
        check(illegal)


def step(*answers, nodes=(MASTER,) * 3, locks=(), is_fault=False):
    return answers, Observation(nodes, locks), is_fault


BEHIND = (MASTER._replace(state=NodeState.OUT_OF_SYNC), MASTER, MASTER)
WRITER = step(locks=[READER, lock(1)])
LAGGING, BESIDE_A_READER = step(nodes=BEHIND), {"nodes": BEHIND, "locks": [READER]}
ROLLBACK = step(Answer(Reply.RELEASED, 1), **BESIDE_A_READER)
CRASH = step(nodes=(FAILED, MASTER, MASTER))


@pytest.mark.parametrize(
    ("legal", "illegal"),
    [
        ([step(nodes=BEHIND, is_fault=True)], [step(is_fault=True), step(), LAGGING]),
        ([CRASH, LAGGING], [CRASH, step(), LAGGING]),
        ([CRASH, WRITER, LAGGING], [WRITER, LAGGING]),
        ([WRITER, ROLLBACK], [WRITER, ROLLBACK, LAGGING]),
        ([WRITER, ROLLBACK], [WRITER, step(Answer(Reply.RELEASED, 0), **BESIDE_A_READER)]),
        ([step(Answer(Reply.REFUSED, 1), **BESIDE_A_READER)], [step(Answer(Reply.ACKNOWLEDGED, 1), **BESIDE_A_READER)]),
        ([step(nodes=(MASTER, BEHIND[0]._replace(type=PfsType.SLAVE)))], [step(nodes=(MASTER, BEHIND[0]))]),
    ],
)
def test_only_a_fault_or_a_discarded_write_excuses_a_master_that_lags(legal, illegal):
    def violations(steps):
        now = after()
        for answers, seen, is_fault in steps:
            following = now.after(answers, seen)
            now = following._replace(past=past_after(now, following, is_fault=is_fault))
        return list(no_master_falls_out_of_sync_without_a_fault(now))

    assert not violations(legal)
    assert violations(illegal)


@pytest.mark.parametrize(
    ("masters", "tids", "right"),
    [
        (3, [1, 1], Decision((0, 1), 1, ("RDHARD", "WRHARD", "MSYNCED", "SSYNCED"))),
        (3, [2, 1, 1], Decision((1, 2), 1, ("RDHARD", "WRHARD", "SSYNCED"))),
        (4, [1, 1], Decision((), None, ("SSYNCED",))),
    ],
)
def test_any_wrong_part_of_a_vote_is_found(masters, tids, right):
    members = tuple(Member(node, PfsType.MASTER, tid) for node, tid in enumerate(tids))
    check_vote(Vote(masters, members, right))
    flags = ("RDHARD", "WRHARD", "RDSOFT", "WRSOFT", "MSYNCED", "SSYNCED")
    decisions = [right._replace(flags=tuple(set(right.flags) ^ {flag})) for flag in flags]
    decisions += [right._replace(focus=focus) for focus in {None, 0, 1, 2} - {right.focus, *right.quorum}]
    for wrong in [*decisions, right._replace(quorum=(0,))]:
        with pytest.raises(AssertionError):
            check_vote(Vote(masters, members, wrong))
