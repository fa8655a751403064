"""Each exploration checks the properties listed here by their stable names, so none is dropped or renamed unnoticed."""

from typing import Any, NamedTuple

import pytest

from hammer2_proofs.replication.protocol.models import build
from hammer2_proofs.replication.protocol.verification import DEEP, STANDARD, Run
from hammer2_spec.replication.protocol.inductive import INDUCTIVE
from hammer2_spec.replication.protocol.model import STEPS_OF_NONATOMIC_READS, STEPS_OF_SOFT_MASTERS, STRENGTHENING_STEPS
from hammer2_spec.transition_system import Model, StepInvariant, stable_name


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
    "every majority of intact media yields what was acknowledged",
    "a hard read returns everything acknowledged",
    "a tid has one content",
    "a node declared synchronized is",
    "a mixture of versions never looks synchronized",
    "the focus is valid",
    "msynced and ssynced mean what they say",
}
STEPS = {
    "a session that may write gives up only if it is refused",
    "the media of a write disabled node stays",
    "acknowledged versions are nested",
    "what is known is never forgotten",
    "what is acknowledged is known",
    "what a read returned is known",
}
WITNESSES = {
    "a quorum is regained by a session after a failure",
    "a returned node has a tid that nobody else has",
    "two resynchronizations at once",
    "everything was written and acknowledged",
    "an unacknowledged write survives a recovery",
}
SHARED = "two views that may both write share a master"
NONATOMIC_READ = "a read in parts returns what was acknowledged before it began"
READ_START = "a read in parts is judged by what was known when it began"
RETURNED = "what a read in parts returned is known"
LOST = "only what a pass copies is lost with its source"
SOFT = "what a soft master wrote is changed by nobody else"
STRENGTHENED = {
    "memory is not behind media",
    "a write disabled node has nothing dirty",
    "no number is negative",
    "no version is of a later epoch than was promised",
    "a session counts in its own epoch",
    "a pass copies a version of its session",
    "no replies outlive their use",
    "nothing is ahead of a session in its epoch",
    "no two sessions have one epoch",
    "what was recovered is known exactly",
    "the first version is empty",
    "no version is a mixture",
    "what is over leaves nothing behind",
    "a node that is away takes part in nothing",
    "a pass never goes back",
}
STRENGTHENED_STEPS = {
    "the tid on media never falls",
    "no promise is taken back",
    "a node that is away stays as it is",
}
OVERTAKEN = "a resynchronization was overtaken by a write"
REPLACED = "a replaced master is in step again"
REPLACED_TWICE = "media replaced a second time is in step again"
OUTAGE = "no quorum is connected"
REGAINED = "a quorum was lost and regained"
STALLED = "a write was acknowledged while a node stalled"
TWO_SESSIONS = "two sessions at once"
DIVERGED = "a soft master diverged"
OUTLIVED = "a pass outlived its session"
APART = "two sessions in a partition"
BETWEEN = "a tid between two epochs was chosen"
FULL = "a node is full"
SYNCHRONIZED = "all nodes are synchronized"
COMPLETE = "no write is under way"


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
            "an unmarked root shows one whole version",
            "an element that looks certified is",
            "a target declared in step is",
        },
        {"what a pass ends with is on the media", LOST},
        {
            "a mark outlived its pass",
            "a tid above hides an old leaf but for the mark",
            "a pass skips a subtree",
            "a pass was overtaken by a write",
            "a leaf was cut short in the middle",
            "a write that went astray was taken back",
            "half of a copy was left behind with its source",
            "a write of several leaves is half done",
        },
        "the target is in step",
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
    "progress, nodes stay away": one_client(REPLACED, STALLED, goal="all that is there is synchronized"),
    "operations complete": one_client(REPLACED, STALLED, goal=COMPLETE),
    "five masters, two faults": one_client(REPLACED, OVERTAKEN, STALLED),
    "three writes, three elections": one_client(REPLACED, OVERTAKEN, STALLED, OUTAGE),
}
CHECKED["below the root, two tids"] = CHECKED["below the root"]
ONLY_AND_EXEMPT: dict[str, tuple[set[str], set[str]]] = {
    "the media of a write disabled node stays": (set(), {"Restamp", "SyncBegin", "SyncFinish", "LoseMedia"}),
    "a session that may write gives up only if it is refused": ({"GiveUp"}, set()),
    "acknowledged versions are nested": ({"Acknowledge"}, set()),
    "what is known is never forgotten": (set(), set()),
    "what is acknowledged is known": ({"Acknowledge"}, set()),
    "what a read returned is known": ({"Read"}, set()),
    READ_START: (set(), set()),
    RETURNED: ({"ReadEnd"}, set()),
    SOFT: (set(), {"SoftWrite"}),
    "what a pass ends with is on the media": ({"EndPass"}, set()),
    LOST: ({"LoseSource"}, set()),
    "the tid on media never falls": (set(), {"LoseMedia"}),
    "no promise is taken back": (set(), {"LoseMedia"}),
    "a node that is away stays as it is": (set(), {"Reconnect", "ComeBack", "LoseMedia", "Crash"}),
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
        {stable_name(one) for one in model.invariants},
        {stable_name(step.holds) for step in model.step_invariants},
        {stable_name(one) for one in model.witnesses},
        stable_name(model.goal) if run.live and model.goal else None,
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
    assert {stable_name(step.holds): ({*step.only}, {*step.exempt}) for step in steps} == ONLY_AND_EXEMPT
    assert len(steps) == len(ONLY_AND_EXEMPT)


def test_only_invariants_that_need_intact_media_are_omitted_with_media_loss() -> None:
    """Of the twenty inductive invariants, one is always checked, and four do not apply with lost media."""
    left_out = {stable_name(one) for one in INDUCTIVE} - STRENGTHENED - STATES
    assert left_out == {
        "no media is blank or torn",
        "every epoch was promised by a majority",
        "a promise in a pocket was given",
        "nobody can win an epoch that was won",
    }
