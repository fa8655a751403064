"""Scripted and random scenarios for a whole cluster.

``conform`` sends these to a replicated store, one step at a time. A scenario is a list of puts, gets, faults and
recoveries. It has no expected answers, because ``ScenarioChecker`` derives those. Hypothesis draws ``Episode`` and
``TotalOutage`` records, which ``fitted`` turns into steps that suit the state of the nodes, so a scenario stays valid
while it is shrunk.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from typing import Final, Literal, NamedTuple

import msgspec

from hammer2_oracle.conform.cluster.scenario_checker import STRICT, Guarantees, Presence, ScenarioChecker
from hammer2_oracle.conform.cluster.scenarios import Program, ScenarioJudgement, judge_program, outage_in, smallest
from hammer2_oracle.conform.judging import CaseResult
from hammer2_oracle.conform.port.examination import Examination, GivenUp
from hammer2_oracle.conform.port.messages import (
    Capability,
    Crash,
    Fail,
    Get,
    Put,
    Reconnect,
    Remove,
    Replace,
    Resync,
    ScenarioQuestion,
    Status,
    Step,
    StepResult,
    When,
)

type Nodes = list[Literal["master", "slave"]]


def put(name: str, number: int, client: int = 0) -> Put:
    """Return a put whose content is unique within its program."""
    return Put(name, f"{name}{number}", client)


def story(text: str, nodes: Nodes | None = None) -> Program:
    """Parse a script such as ``put a 1, crash 2 at flush, get a``. The default cluster has three masters."""
    nodes = nodes or ["master"] * 3
    steps: list[Step] = []
    for command in text.split(","):
        do, *rest = command.split()
        at = {"at": rest.pop()} if "at" in rest else {}
        client = int(rest.pop()) if "by" in rest else 0
        match do:
            case "put":
                steps.append(put(rest[0], int(rest[1]), client))
            case "get" | "remove":
                steps.append((Get if do == "get" else Remove)(rest[0], client))
            case "fail" | "crash" | "reconnect" | "replace":
                steps.append(msgspec.convert({"do": do, "node": int(rest[0]), **at}, Step))
            case _:
                steps.append(msgspec.convert({"do": do}, Step))
    return Program(ScenarioQuestion(nodes, nodes.count("master")), tuple(steps))


SMOKE: Final[dict[str, Program]] = {
    "a single node keeps its data": story(
        "put a 1, get a, get b, put a 2, get a, remove a, get a, remove b, status", ["master"]
    ),
    "a quorum is lost and regained": story(
        "put a 1, fail 0, fail 1, put a 2, get a, remove a, reconnect 0, resync, get a, put a 3, reconnect 1, resync, "
        "status, get a"
    ),
    "a node that missed a change is behind until it has been resynchronized": story(
        "put a 1, fail 2, put a 2, status, reconnect 2, status, fail 0, get a, reconnect 0, resync, "
        "status, fail 1, get a"
    ),
    "a node that returns does not vote for what it missed": story(
        "put a 1, fail 0, put a 2, fail 2, reconnect 0, get a, put b 3, fail 1, reconnect 2, get a, get b"
    ),
    "a node that returns is not read in place of current nodes": story(
        "put a 1, fail 0, put a 2, reconnect 0, get a, fail 1, get a"
    ),
    "a node that missed a change is the only one up": story(
        "put a 1, fail 0, put a 2, fail 1, fail 2, reconnect 0, get a"
    ),
    "a node returns with a tid that no other node has": story(
        "put a 1, crash 1 at flush, crash 2 at flush, put a 2, fail 0, reconnect 1, reconnect 2, resync, get a, "
        "put b 3, reconnect 0, get a, status, fail 1, get b, resync, get a, get b"
    ),
    "a tid is not given to a second change": story(
        "put a 1, crash 1 at flush, crash 2 at flush, put a 2, fail 0, reconnect 1, reconnect 2, put a 3, get a, "
        "reconnect 0, status, fail 1, get a, reconnect 1, resync, get a"
    ),
    "nothing is acknowledged before a majority has flushed it": story(
        "put a 1, crash 0 at flush, crash 1 at flush, put a 2, reconnect 0, reconnect 1, fail 2, resync, get a"
    ),
    "a crash of all between two changes loses nothing": story(
        "put a 1, put b 2, crash 0, crash 1, crash 2, get a, reconnect 0, reconnect 2, resync, get a, get b, put a 3, "
        "reconnect 1, resync, status, get a"
    ),
    "a crash between a change and its flush": story(
        "put a 1, crash 1 at flush, put a 2, get a, crash 0, crash 2, reconnect 1, reconnect 0, resync, get a, "
        "reconnect 2, resync, status, get a"
    ),
    # Which of two nodes at one tid is read depends on their order, so each end of the cluster has the lone change once.
    "a restart without the first node does not reuse the tid of its change": story(
        "crash 1 at flush, crash 2 at flush, put a 1, crash 0, reconnect 1, reconnect 2, resync, put b 2, "
        "crash 1, crash 2, reconnect 0, reconnect 1, resync, get b, get a"
    ),
    "a restart without the last node does not reuse the tid of its change": story(
        "crash 0 at flush, crash 1 at flush, put a 1, crash 2, reconnect 0, reconnect 1, resync, put b 2, "
        "crash 0, crash 1, reconnect 2, reconnect 1, resync, get b, get a"
    ),
    "what was read after a restart outranks a lone change on an absent node": story(
        "crash 1 at flush, crash 2 at flush, put a 1, crash 0, reconnect 1, reconnect 2, resync, "
        "crash 2 at flush, put b 2, crash 1, reconnect 0, reconnect 2, resync, get a, "
        "crash 0, crash 2, reconnect 1, reconnect 2, resync, get a"
    ),
    "a restart does not reuse the tid of an interrupted one": story(
        "crash 2, crash 1 at flush, put a 1, crash 0, reconnect 0, reconnect 2, crash 2 at resync, resync, "
        "crash 0, reconnect 1, reconnect 2, resync, crash 1, crash 2, reconnect 0, reconnect 1, resync, get a, "
        "crash 0, crash 1, reconnect 1, reconnect 2, resync, get a"
    ),
    "a resynchronization is interrupted, and begun again": story(
        "put a 1, fail 2, put a 2, put b 3, reconnect 2, crash 2 at resync, resync, get a, reconnect 2, fail 0, get a, "
        "get b, reconnect 0, resync, status, fail 1, get a, get b"
    ),
    "a node is disconnected during a flush, and again while it catches up": story(
        "put a 1, fail 2 at flush, put a 2, get a, reconnect 2, fail 2 at resync, resync, reconnect 2, resync, "
        "fail 0, get a"
    ),
    "half of four masters are no majority": story(
        "put a 1, fail 0, put a 2, fail 1, put a 3, get a, reconnect 0, reconnect 1, resync, get a", ["master"] * 4
    ),
    "a slave does not vote": story(
        "put a 1, resync, status, fail 1, put a 2, get a, reconnect 1, resync, status, get a",
        ["master", "master", "slave"],
    ),
}
"""Scripted scenarios, each aimed at a common replication bug."""

TWO_CLIENTS: Final = {
    "a client sees the other client's acknowledged changes": story(
        "put a 1, get a by 1, put a 2 by 1, get a, remove a, get a by 1, put b 3 by 1, put a 4, get b, get a by 1"
    ),
    "a client continues after the other client's change timed out": story(
        "put a 1, get a by 1, crash 1 at flush, crash 2 at flush, put a 2, reconnect 1, reconnect 2, put b 3 by 1, "
        "get a, get b, put a 4, get a by 1, resync, status"
    ),
    "both clients know which node missed a change": story(
        "put a 1 by 1, fail 0, put a 2, reconnect 0, fail 1, get a by 1, put b 3 by 1, reconnect 1, resync, status, "
        "fail 2, get a, get b by 1"
    ),
}
"""Scenarios that need the capability clients."""
NEW_MEDIA: Final = {
    "replaced media vote once they are resynchronized": story(
        "put a 1, replace 0, get a, put b 2, resync, status, fail 1, get a, get b, put a 3, reconnect 1, resync, status"
    ),
    "new media make no majority": story("put a 1, fail 2, put a 2, fail 1, replace 0, put b 3, get a, status"),
    "new media do not outvote old ones": story(
        "put a 1, fail 2, put a 2, replace 0, fail 1, reconnect 2, get a, status, reconnect 1, resync, get a, status"
    ),
    "of five nodes two are replaced": story(
        "put a 1, replace 0, replace 1, put a 2, get a, resync, status, fail 2, fail 3, get a, put b 3, get b",
        ["master"] * 5,
    ),
    "a slave is replaced": story(
        "put a 1, replace 2, put a 2, resync, status, fail 2, get a", ["master", "master", "slave"]
    ),
}
"""Scenarios that need the capability replace."""


def smoke(capabilities: Sequence[Capability]) -> dict[str, Program]:
    """Return the scripted scenarios that a cluster supports."""
    clients = "clients" in capabilities
    replace = "replace" in capabilities
    return SMOKE | (TWO_CLIENTS if clients else {}) | (NEW_MEDIA if replace else {})


LONGEST: Final = 8
NAMES: Final = "ab"
LATER: Final[tuple[When, ...]] = ("now", "flush", "resync")


class Episode(NamedTuple):
    """Random choices for one round of faults, a change, recoveries and a read."""

    leaving: int
    """Bit i: the i-th node that is up fails."""
    crashing: bool
    at: int
    change: str
    """put, remove, or nothing."""
    name: int
    returning: int
    """Bit i: the i-th node that is down or about to fail returns."""
    resync: bool
    look: str
    """get, status, or nothing."""
    clients: int
    """Bit 0: client 1 makes the change. Bit 1: client 1 reads."""
    replaced: int
    """The position, from 1, of the node to replace among those that can be lost. 0 replaces none."""


class TotalOutage(NamedTuple):
    """Random choices for a change, a crash of all nodes, and the recovery of a bare majority from its disks.

    Only this makes a cluster forget which nodes are behind, so that it must rely on their tids.
    """

    first: int
    """The master from which the minority is counted."""
    reaches_only_the_minority: bool
    name: int
    crashes_in_recovery: bool
    """Whether the masters that were down before crash again at their resync."""


def _outage_steps(outage: TotalOutage, ghost: ScenarioChecker, masters: int, number: int) -> Iterator[Step]:
    """Yield the steps. The caller applies each to ``ghost`` before it asks for the next."""
    majority = masters // 2 + 1
    up = [
        n % masters for n in range(outage.first, outage.first + masters) if ghost.presence[n % masters] is Presence.UP
    ]
    minority, others = up[: masters - majority], up[masters - majority :]
    if outage.reaches_only_the_minority:
        yield from (Crash(n, "flush") for n in others)
    yield put(NAMES[outage.name], number)
    yield from (Crash(n) for n, presence in enumerate(ghost.presence) if presence is Presence.UP)
    absent = [n for n in range(masters) if n not in up]
    for n in [*absent, *others, *minority][:majority]:  # those that know least
        yield Reconnect(n)
        if outage.crashes_in_recovery and n in absent:
            yield Crash(n, "resync")
    yield Resync()
    yield from map(Get, NAMES)


def fitted(nodes: Nodes, episodes: Sequence[Episode | TotalOutage]) -> Program:
    """Turn episodes into a program."""
    scenario = ScenarioQuestion(nodes, nodes.count("master"))
    ghost = ScenarioChecker(scenario)
    steps = list[Step]()

    def take(step: Step) -> None:
        if isinstance(step, Resync):
            ghost.judge(step, StepResult("done"))
        ghost.prepare(step)
        steps.append(step)

    for episode in episodes:
        if isinstance(episode, TotalOutage):
            for step in _outage_steps(episode, ghost, scenario.masters, len(steps)):
                take(step)
            continue
        there = [n for n, presence in enumerate(ghost.presence) if presence is Presence.UP]
        for n in _chosen(there, episode.leaving):
            take((Crash if episode.crashing else Fail)(n, LATER[episode.at]))
        losable = [n for n in range(len(nodes)) if ghost.can_lose(n)] if episode.replaced else []
        if losable:
            take(Replace(losable[(episode.replaced - 1) % len(losable)]))
        if episode.change:
            other = episode.clients & 1
            take(
                put(NAMES[episode.name], len(steps), other)
                if episode.change == "put"
                else Remove(NAMES[episode.name], other)
            )
        gone = [n for n, presence in enumerate(ghost.presence) if presence is not Presence.UP]
        for n in _chosen(gone, episode.returning):
            take(Reconnect(n))
        if episode.resync:
            take(Resync())
        if episode.look:
            take(Status() if episode.look == "status" else Get(NAMES[episode.name], episode.clients >> 1))
    return Program(scenario, tuple(steps))


def _chosen(nodes: Sequence[int], bits: int) -> list[int]:
    return [n for i, n in enumerate(nodes) if bits >> i & 1]


def search(
    examination: Examination,
    examples: int,
    seed_number: int,
    note: Callable[[ScenarioJudgement], None],
    guarantees: Guarantees = STRICT,
) -> ScenarioJudgement | None:
    """Run random scenarios, and return the shrunk failure or None. Raise GivenUp.

    Args:
        examination: the implementation.
        examples: the number of scenarios.
        seed_number: the random seed.
        note: receives each result before the first failure, and the first outage, after which only safety is tested.
        guarantees: the requirements on the cluster.
    """
    from hypothesis import strategies as st

    from hammer2_oracle.conform.searching import Notes, smallest_bad

    notes: Notes[ScenarioJudgement] = Notes(note)
    capabilities = examination.introduction.capabilities
    clients = st.integers(0, 3) if "clients" in capabilities else st.just(0)
    replaced = st.sampled_from([0, 0, 0, 1, 2, 3]) if "replace" in capabilities else st.just(0)
    some = st.sampled_from([0, 0, 1, 2, 4, 6, 3, 5, 8, 24])
    all_or_some = st.sampled_from([0, 255, 255, 1, 2, 3])
    change = st.sampled_from(["", "put", "put", "remove"])
    look = st.sampled_from(["", "get", "get", "status"])
    now_or_later = st.sampled_from([0, 0, 1, 1, 2])
    episode = st.builds(
        Episode,
        some,
        st.booleans(),
        now_or_later,
        change,
        st.integers(0, 1),
        all_or_some,
        st.booleans(),
        look,
        clients,
        replaced,
    )
    nodes = st.sampled_from([["master"] * 3, ["master"], ["master"] * 2, ["master"] * 3 + ["slave"], ["master"] * 5])
    episodes = st.lists(episode, min_size=LONGEST // 2, max_size=LONGEST)
    outage = st.builds(TotalOutage, st.integers(0, 4), st.booleans(), st.integers(0, 1), st.booleans())
    mostly_outages = st.lists(st.integers(0, 4).flatmap(lambda n: outage if n else episode), min_size=3, max_size=5)
    with_a_minority = st.sampled_from([["master"] * 3, ["master"] * 3, ["master"] * 3 + ["slave"], ["master"] * 5])
    kinds = (st.builds(fitted, nodes, episodes),) * 2 + (st.builds(fitted, with_a_minority, mostly_outages),)
    programs = st.sampled_from(kinds).flatmap(lambda kind: kind).filter(lambda program: program.steps)

    def life(program: Program) -> None:
        nonlocal guarantees
        judgement = judge_program(program, examination, guarantees)
        if judgement.unavailable:
            note(outage_in(judgement, examination, guarantees))
            guarantees = guarantees.safety_alone
            judgement = judge_program(program, examination, guarantees)
        notes.take(judgement)

    found: ScenarioJudgement | None = smallest_bad(programs, life, examples, seed_number)
    if found is None or found.standing is not CaseResult.DIFFERS:
        return found
    with suppress(GivenUp):
        return smallest(found, lambda program: judge_program(program, examination, guarantees))
    return found
