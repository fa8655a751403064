"""How Hypothesis draws a run on the reference cluster: its shape, and then each step.

With equal chances, most runs would lose their quorum early and commit nothing. So the chances depend on the state.
Every enabled step keeps some chance. Hypothesis has no weights for rules, so it sees only one, which draws a step here.
It would need many runs to shrink such draws, so ``failures.shortened`` removes needless steps instead.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import chain
from random import Random
from typing import Any, Final

from hypothesis import strategies as st

from hammer2_cluster.reference import NodeState, Phase
from hammer2_proofs.original.interleavings.bounds import (
    ALL_EXTRAS,
    CACHE,
    LINKS,
    MAX_STEPS,
    NARROWING,
    RARE_STATES,
    WITH_CUTS,
    Bounds,
)
from hammer2_proofs.original.interleavings.invariants import Situation
from hammer2_proofs.original.interleavings.rules import Choices
from hammer2_proofs.original.interleavings.subject import Feature, Step
from hammer2_spec.vocabulary import MAXCLUSTER

TICKETS: Final = st.binary(min_size=2, max_size=2)
"""Hypothesis draws one for each step."""
BLANK: Final = bytes(2)
"""The simplest ticket stands for no step, so shrinking a ticket removes its step."""
PREFERRED_SHARE: Final = 0.6
"""The share of the steps whose arguments follow ``_preferences``."""
COMMIT_PHASES: Final = (Phase.BLOCKS, Phase.HEADER, Phase.CONFIRMATION, Phase.REPLY)
PHASES_WITHIN: Final = {
    "touch": (Phase.READ,),
    "snapshot": (Phase.READ, Phase.WRITE),
    "change": (Phase.READ, Phase.WRITE),
}
STRUCK_SHARE: Final = 0.4
"""The share of these steps that get a crash of their own. One that was planned earlier strikes in the lock instead."""

RARE: Final = 1
SOMETIMES: Final = 3
OFTEN: Final = 6
URGENT: Final = 16


def drawn_bounds() -> st.SearchStrategy[Bounds]:
    """Draw clusters with all member types. Some runs have few kinds of step, so that those meet more often."""
    rarely_one = st.sampled_from([0, 0, 0, 0, 0, 1])
    all_phases = tuple(map(str, Phase))
    only_the_file = tuple(extra for extra in ALL_EXTRAS if extra not in (Feature.ENTRIES, Feature.OPERATIONS))
    extras = st.tuples(
        st.sampled_from([*[ALL_EXTRAS] * 4, only_the_file, (*only_the_file, str(Feature.TREES))]),
        st.sampled_from([(), (), (), (), NARROWING, NARROWING, NARROWING[:1]]),
        st.sampled_from([*[()] * 10, (LINKS,), WITH_CUTS]),
        st.sampled_from([(str(Feature.DISK_ERRORS),)] * 11 + [()]),
        st.sampled_from([RARE_STATES, *[RARE_STATES[:2]] * 3, RARE_STATES[:1]]),
    )
    return st.builds(
        Bounds,
        masters=st.sampled_from([3, 3, 3, 3, 3, 3, 3, 3, 1, 1, 1, 1, 2, 4, 5]),
        slaves=st.sampled_from([0, 0, 1]),
        soft_masters=st.sampled_from([0, 0, 0, 0, 0, 0, 1, 1, 1, 1, 2]),
        soft_slaves=rarely_one,
        clients=st.sampled_from([2, 2, 1, 3]),
        writes=st.just(MAX_STEPS),
        faults=st.just(MAX_STEPS),
        phases=st.sampled_from([all_phases, all_phases, (str(Phase.HEADER), str(Phase.REPLY)), ()]),
        extras=extras.map(lambda groups: tuple(chain(*groups))),
        crash_seed=st.integers(0, 999),
    ).filter(_fits)


def _fits(bounds: Bounds) -> bool:
    others = bounds.slaves + bounds.soft_masters + bounds.soft_slaves + (CACHE in bounds.extras)
    return bounds.masters + others <= MAXCLUSTER


def steps_for(ticket: bytes, now: Situation, rules: Mapping[str, Choices]) -> Iterator[Step]:
    """Yield the enabled step that a ticket stands for, sometimes after a ``fail`` that strikes inside it.

    The ticket gives each rule a delay, which its weight shortens, and the earliest enabled rule is taken. A ticket so
    keeps its meaning in similar states, and Hypothesis can delete a step without changing the later ones.
    """
    dice = Random(ticket)  # noqa: S311 - a test must repeat its draws
    delays = {rule: dice.expovariate(weight) for rule, weight in _weights(now).items()}
    # These rules have their own dice, so that the runs without them do not depend on them.
    more_dice = Random(b"more" + ticket)  # noqa: S311 - a test must repeat its draws
    delays |= {rule: more_dice.expovariate(weight) for rule, weight in _further_weights(now).items()}
    rule = min(rules, key=delays.__getitem__)
    preferred = _preferences(now).get(rule, {}) if dice.random() < PREFERRED_SHARE else {}
    step = drawn_step(rule, rules[rule], preferred, dice)
    if "fail" in rules and dice.random() < STRUCK_SHARE:
        if phases := [phase for phase in rules["fail"]["during"] if phase in PHASES_WITHIN.get(rule, ())]:
            yield Step.of("fail", node=dice.choice(rules["fail"]["node"]), during=dice.choice(phases))
    yield step


def drawn_step(rule: str, choices: Choices, preferred: Choices, dice: Random) -> Step:
    """Return a step of a rule. Each argument has a preferred value, if one of those is among its choices."""
    if rule == "change":
        preferred = {"change": _of_one_verb(dice, choices["change"])}
    arguments = {}
    for name, values in choices.items():
        narrowed = [value for value in values if value in preferred.get(name, ())]
        arguments[name] = dice.choice(narrowed or values)
    return Step.of(rule, **arguments)


def _of_one_verb(dice: Random, changes: Sequence[Any]) -> list[object]:
    """Most changes are moves. So each verb gets the same chance, except that small trees are planted more often."""
    verb = dice.choice([*sorted({change[0] for change in changes}), "plant", "plant"])
    return [change for change in changes if change[0] == verb]


def _preferences(now: Situation) -> dict[str, Choices]:
    """Aim the faults: break a commit, and then keep its nodes away until the others have decided without them."""
    undecided = _nodes_with_an_undecided_write(now)
    fail: Choices
    if undecided:
        fail = {"node": undecided, "during": [None]}
    elif _is_commit_next(now) or now.expected.soft_writes:
        fail = {"node": now.seen.nodes_in(NodeState.IN_SYNC), "during": COMMIT_PHASES}
    else:
        fail = {"node": now.seen.masters, "during": [None]}
    return {
        "fail": fail,
        "reconnect": {"node": [node for node in now.seen.masters if node not in undecided]},
        "resync": {"halfway": [False]},
        "lock": {"shared": [False]},
        "lock_directory": {"shared": [False]},
        "create": {"entries": [1, 2]},
    }


def _weights(now: Situation) -> dict[str, float]:
    seen = now.seen
    has_quorum = len(seen.running_masters) >= now.majority
    is_change_next = any(not lock.shared for lock in seen.held_locks) and not _is_commit_next(now)
    undecided = set(_nodes_with_an_undecided_write(now))
    is_back_with_old_data = any(
        seen.nodes[node].contents != seen.nodes[other].contents
        for node in seen.lagging_nodes
        for other in seen.nodes_in(NodeState.IN_SYNC)
    )
    is_lock_next = has_quorum and not seen.locks
    all_locks_wait = bool(seen.locks) and not seen.held_locks

    if undecided.intersection(seen.running_masters):
        fail = 2 * URGENT
    elif not has_quorum:
        fail = RARE
    elif _is_commit_next(now):
        fail = 2 * OFTEN
    else:
        fail = 2 * RARE
    reconnect = RARE if undecided else SOMETIMES
    resync = OFTEN if is_back_with_old_data else SOMETIMES
    return {
        "unlock": RARE if is_change_next or all_locks_wait else 2 * OFTEN,
        "lock": OFTEN if is_lock_next else RARE,
        "modify": URGENT if is_change_next else RARE,
        "fail": fail,
        "reconnect": reconnect if has_quorum else URGENT,
        "resync": URGENT if all_locks_wait else resync,
        "lock_directory": OFTEN if is_lock_next else RARE,
        "create": URGENT if is_change_next else RARE,
        "delete": URGENT if is_change_next else RARE,
        "rename": OFTEN if is_change_next else RARE,
        "rollback": RARE,
        "restart": RARE / 2,
        "soft_write": SOMETIMES,
        "merge": OFTEN if now.expected.soft_writes and is_lock_next else RARE,
        "inspect": SOMETIMES,
        "touch": SOMETIMES,
        "snapshot": OFTEN,
        "move": OFTEN if is_change_next else RARE,
    }


def _further_weights(now: Situation) -> dict[str, float]:
    has_quorum = len(now.seen.running_masters) >= now.majority
    has_spare_master = len(now.seen.running_masters) > now.majority
    reading = OFTEN if has_quorum and not now.seen.locks else RARE
    return {
        "lock_read_only": reading,
        "read_entries": reading / 2,
        "cut": OFTEN if has_spare_master else RARE,
        "change": 2 * OFTEN if _is_commit_next(now) else 2 * URGENT,
        "dawdle": RARE,
        "overwrite": SOMETIMES,
        "disk_error": RARE,
        "delete_snapshot": OFTEN,
        "soft_save": SOMETIMES,
        "fill": SOMETIMES,
        "repair_sectors": SOMETIMES,
    }


def _is_commit_next(now: Situation) -> bool:
    return any(attempt and attempt.written is not None for attempt in now.expected.attempts)


def _nodes_with_an_undecided_write(now: Situation) -> list[int]:
    """Return the nodes that have stored a write of unknown outcome, if they are a minority."""
    undecided = {content for register in now.expected.registers for content in register.possible[1:]}
    nodes = [number for number, node in enumerate(now.seen.nodes) if undecided.intersection(node.contents)]
    return nodes if len(nodes) < now.majority else []
