"""Each exploration checks the properties listed here by their stable names, so none is dropped or renamed unnoticed."""

from typing import Any, NamedTuple

import pytest

from hammer2_models.replication.protocol.inductive import INDUCTIVE
from hammer2_models.replication.protocol.model import (
    STEPS_OF_NONATOMIC_READS,
    STEPS_OF_SOFT_MASTERS,
    STRENGTHENING_STEPS,
)
from hammer2_models.transition_system import Model, StepInvariant, name_in_words
from hammer2_proofs.replication.protocol.models import build
from hammer2_proofs.replication.protocol.runs import DEEP, STANDARD, Run


class Properties(NamedTuple):
    """An exploration's state invariants, step invariants, witnesses and goal."""

    states: set[str]
    steps: set[str]
    witnesses: set[str]
    goal: str | None = None

    def names(self) -> set[str]:
        """Return all names, for a readable diff."""
        return {
            *(f"in every state: {name}" for name in self.states),
            *(f"in every step: {name}" for name in self.steps),
            *(f"reached: {name}" for name in self.witnesses),
            f"at last: {self.goal}",
        }


STATES = {
    "every intact majority has all acknowledged writes",
    "hard reads return all acknowledged writes",
    "equal tids have equal content",
    "nodes reported in sync are up to date",
    "partial copies never appear in sync",
    "the focus is valid",
    "msynced and ssynced are accurate",
}
STEPS = {
    "writable sessions end only when preempted",
    "write disabled media is unchanged",
    "acknowledged versions are nested",
    "known writes stay known",
    "acknowledged writes become known",
    "writes returned by a read become known",
}
WITNESSES = {
    "a new session has a quorum after a failure",
    "a reconnected master is ahead of all others",
    "two resynchronizations at once",
    "all writes are acknowledged",
    "an unacknowledged write survives a recovery",
}
SHARED = "writable sessions share a master"
NONATOMIC_READ = "nonatomic reads return all earlier writes"
READ_START = "required writes are fixed when a read begins"
RETURNED = "writes returned by a nonatomic read become known"
LOST = "losing the source abandons only the snapshot"
SOFT = "soft master writes are preserved"
STRENGTHENED = {
    "memory is not behind media",
    "write disabled nodes have no dirty data",
    "no number is negative",
    "version epochs do not exceed the promised epoch",
    "session tids belong to the session epoch",
    "a pass copies a version of its session",
    "idle and ready clients hold no replies",
    "sessions have the highest tid of their epoch",
    "sessions have distinct epochs",
    "recovered content matches every copy",
    "the first version is empty",
    "no version is a mixture",
    "finished activities leave no state",
    "disconnected nodes are inactive",
    "passes never copy an older version",
}
STRENGTHENED_STEPS = {
    "durable tids never decrease",
    "promised epochs never decrease",
    "disconnected nodes do not change",
}
OVERTAKEN = "a resynchronization was overtaken by a write"
REPLACED = "a replaced master is back in sync"
REPLACED_TWICE = "a second replacement is back in sync"
OUTAGE = "no quorum is connected"
REGAINED = "a quorum was lost and regained"
STALLED = "a write was acknowledged while a node stalled"
TWO_SESSIONS = "two sessions at once"
DIVERGED = "a soft master diverged"
OUTLIVED = "a pass outlived its session"
APART = "two sessions in a partition"
BETWEEN = "a client requests an epoch below a promised one"
FULL = "a node is full"
SYNCHRONIZED = "all nodes are synchronized"
COMPLETE = "no write is pending"


def one_client(*witnesses: str, steps: frozenset[str] = frozenset(), goal: str | None = None) -> Properties:
    """Return the properties of every protocol exploration, with further witnesses."""
    return Properties(STATES, STEPS | steps, {*WITNESSES, *witnesses}, goal)


def two_clients(*witnesses: str, states: frozenset[str] = frozenset(), goal: str | None = None) -> Properties:
    """Return the properties for two clients with simultaneous sessions."""
    checked = one_client(*witnesses, TWO_SESSIONS, goal=goal)
    return checked._replace(states=STATES | {SHARED} | states)


CALIBRATION = Properties(
    {"a quorum of an unlocked cluster has what is committed"},
    set(),
    {"everything is committed", "two resynchronizations at once", "no master is left"},
)
CHECKED = {
    "without symmetry": CALIBRATION,
    "with symmetry": CALIBRATION,
    "one client, faults unlimited": one_client(REPLACED, OVERTAKEN, STALLED, OUTAGE),
    "one client, from a cold start": one_client(REPLACED, OVERTAKEN, STALLED, OUTAGE),
    "a slave": one_client(REPLACED, OVERTAKEN, STALLED, OUTAGE),
    "two masters, two slaves": one_client(OVERTAKEN, STALLED, OUTAGE),
    "five masters": one_client(REPLACED, OVERTAKEN, STALLED),
    "two clients": two_clients(REPLACED, OVERTAKEN, STALLED, OUTAGE),
    "two clients, a partition": two_clients(REPLACED, OVERTAKEN, OUTAGE),
    "two clients, a read in parts": two_clients(REPLACED, STALLED, states=frozenset({NONATOMIC_READ}))._replace(
        steps=STEPS | {READ_START, RETURNED}
    ),
    "a soft master, the quorum lost and regained": one_client(
        REPLACED, STALLED, OUTAGE, REGAINED, DIVERGED, steps=frozenset({SOFT})
    ),
    "two clients, two losses": two_clients(REPLACED, REPLACED_TWICE, STALLED),
    "below the root": Properties(
        {
            "an unmarked root has one complete version",
            "certified subtrees are complete",
            "a writable target is up to date",
        },
        {"a finished pass is durable", LOST},
        {
            "a mark outlived its pass",
            "a marked directory has the current tid and a stale leaf",
            "a pass skips a subtree",
            "a pass was overtaken by a write",
            "a leaf copy was interrupted",
            "an abandoned write was rolled back",
            "an abandoned write was partly copied",
            "a write of several leaves is half done",
        },
        "the target is in sync",
    ),
    "progress, faults unlimited": one_client(REPLACED, STALLED, OUTAGE, goal=SYNCHRONIZED),
    "progress, two clients in a partition": two_clients(goal=SYNCHRONIZED),
    "progress, two clients": two_clients(STALLED, goal=SYNCHRONIZED),
    "progress, endless writes": one_client(REPLACED, OVERTAKEN, STALLED, OUTAGE, goal=SYNCHRONIZED),
    "progress, endless writes and a slave": one_client(REPLACED, OVERTAKEN, STALLED, goal=SYNCHRONIZED),
    "progress, operations complete": one_client(REPLACED, STALLED, OUTAGE, goal=COMPLETE),
    "a read in parts": one_client(REPLACED, STALLED)._replace(
        states=STATES | {NONATOMIC_READ}, steps=STEPS | {READ_START, RETURNED}
    ),
    "links are cut and heal": two_clients(REPLACED, STALLED),
    "links are cut and heal, two faults": two_clients(STALLED, OUTAGE, APART),
    "any higher epoch": two_clients(REPLACED, STALLED, BETWEEN),
    "a pass ends after its session, two clients": two_clients(REPLACED, STALLED, OUTLIVED),
    "a pass ends after its session": one_client(REPLACED, OVERTAKEN, STALLED, OUTAGE, OUTLIVED),
    "nodes run out of space": one_client(REPLACED, OVERTAKEN, STALLED, OUTAGE, FULL),
    "the quorum is lost and regained": one_client(REPLACED, STALLED, OUTAGE, REGAINED),
    "media is lost a second time": one_client(REPLACED, REPLACED_TWICE, STALLED, OUTAGE),
    "a soft master": one_client(REPLACED, STALLED, OUTAGE, DIVERGED, steps=frozenset({SOFT})),
    "the inductive invariants": two_clients(REPLACED, STALLED, states=frozenset(STRENGTHENED))._replace(
        steps=STEPS | STRENGTHENED_STEPS
    ),
    "progress, two masters and two clients": two_clients(OUTAGE, goal=SYNCHRONIZED),
    "progress, two clients, media is lost": two_clients(REPLACED, STALLED, goal=SYNCHRONIZED),
    "progress, two clients, endless writes": two_clients(OVERTAKEN, STALLED, goal=SYNCHRONIZED),
    "progress, nodes stay away": one_client(REPLACED, STALLED, goal="all connected nodes are synchronized"),
    "operations complete": one_client(REPLACED, STALLED, goal=COMPLETE),
    "five masters, two faults": one_client(REPLACED, OVERTAKEN, STALLED),
    "three writes, three elections": one_client(REPLACED, OVERTAKEN, STALLED, OUTAGE),
}
CHECKED["below the root, two tids"] = CHECKED["below the root"]
ONLY_AND_EXEMPT: dict[str, tuple[set[str], set[str]]] = {
    "write disabled media is unchanged": (set(), {"Restamp", "SyncBegin", "SyncFinish", "LoseMedia"}),
    "writable sessions end only when preempted": ({"GiveUp"}, set()),
    "acknowledged versions are nested": ({"Acknowledge"}, set()),
    "known writes stay known": (set(), set()),
    "acknowledged writes become known": ({"Acknowledge"}, set()),
    "writes returned by a read become known": ({"Read"}, set()),
    READ_START: (set(), set()),
    RETURNED: ({"ReadEnd"}, set()),
    SOFT: (set(), {"SoftWrite"}),
    "a finished pass is durable": ({"EndPass"}, set()),
    LOST: ({"LoseSource"}, set()),
    "durable tids never decrease": (set(), {"LoseMedia"}),
    "promised epochs never decrease": (set(), {"LoseMedia"}),
    "disconnected nodes do not change": (set(), {"Reconnect", "ComeBack", "LoseMedia", "Crash"}),
}
"""For each step invariant: the actions that it covers (all if empty), and those that it excludes."""


FAULTS = {
    "protocol": {
        *("Preempt", "CrashClient", "Disconnect", "ComeBack", "LoseMedia", "WriteFail", "FlushFail"),
        *("SyncInterrupt", "NoSpace", "NoSpaceForCopy", "Cut", "ElectFreely"),
    },
    "tree": {"Crash", "GoAstray", "LoseSource", "Interrupt"},
}
"""The faults. Liveness is required once these stop."""


def model_of(run: Run) -> Model[Any, Any]:
    return build(run.model, run.bounds, run.switches)


def checked_by(run: Run) -> Properties:
    model = model_of(run)
    return Properties(
        {name_in_words(one) for one in model.invariants},
        {name_in_words(step.holds) for step in model.step_invariants},
        {name_in_words(one) for one in model.witnesses},
        name_in_words(model.goal) if run.live and model.goal else None,
    )


@pytest.mark.parametrize("run", [*STANDARD, *DEEP], ids=lambda run: run.name)
def test_exploration_checks_the_listed_properties(run: Run) -> None:
    assert checked_by(run).names() == CHECKED[run.name].names()


@pytest.mark.parametrize("model", FAULTS)
def test_fault_actions_are_the_listed_ones(model: str) -> None:
    actions = {action for run in (*STANDARD, *DEEP) if run.model == model for action in model_of(run).actions}
    assert {action.name for action in actions if action.fault} == FAULTS[model]


def test_explorations_are_complete_and_uniquely_named() -> None:
    assert sorted(run.name for run in (*STANDARD, *DEEP)) == sorted(CHECKED)


def test_step_invariants_cover_the_listed_actions() -> None:
    steps: set[StepInvariant[Any, Any]] = {
        *(step for run in (*STANDARD, *DEEP) for step in model_of(run).step_invariants),
        *(*STEPS_OF_NONATOMIC_READS, *STEPS_OF_SOFT_MASTERS, *STRENGTHENING_STEPS),
    }
    assert {name_in_words(step.holds): ({*step.only}, {*step.exempt}) for step in steps} == ONLY_AND_EXEMPT
    assert len(steps) == len(ONLY_AND_EXEMPT)


def test_only_invariants_that_need_intact_media_are_omitted_with_media_loss() -> None:
    """Of the twenty inductive invariants, one is always checked, and four do not apply with lost media."""
    left_out = {name_in_words(one) for one in INDUCTIVE} - STRENGTHENED - STATES
    assert left_out == {
        "no media is blank or torn",
        "every epoch was promised by a majority",
        "held promises are genuine and exclusive",
        "no epoch can be won twice",
    }
