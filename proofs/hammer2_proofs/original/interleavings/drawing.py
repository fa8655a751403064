"""How Hypothesis draws a run: the shape of the cluster, and then each step.

With equal chances, most runs would lose their quorum early and commit nothing. So the chances depend on the state.
Every enabled step keeps some chance.
"""

from collections.abc import Mapping
from random import Random
from typing import Final

from hypothesis import strategies as st

from hammer2_cluster.reference import Phase
from hammer2_proofs.original.interleavings.bounds import EXTRAS, MAX_STEPS, Bounds
from hammer2_proofs.original.interleavings.invariants import Situation
from hammer2_proofs.original.interleavings.rules import Choices
from hammer2_proofs.original.interleavings.subject import Feature, Step

TICKETS: Final = st.binary(min_size=2, max_size=2)
"""Hypothesis draws one for each step."""
BLANK: Final = bytes(2)
"""The simplest ticket stands for no step, so shrinking a ticket removes its step."""
DEFAULT_SHARE: Final = 0.4
"""The additional chance that an option, such as ``shared``, keeps its default."""

RARE: Final = 1
SOMETIMES: Final = 3
OFTEN: Final = 6
URGENT: Final = 16


def drawn_bounds() -> st.SearchStrategy[Bounds]:
    """Draw clusters with all member types. Some runs have few kinds of step, so that those meet more often."""
    rarely_one = st.sampled_from([0, 0, 0, 0, 0, 1])
    all_phases = Bounds().phases
    without_entries = tuple(extra for extra in EXTRAS if extra != Feature.ENTRIES)
    return st.builds(
        Bounds,
        masters=st.sampled_from([3, 3, 3, 3, 3, 3, 2, 4, 4, 5, 1]),
        slaves=st.sampled_from([0, 0, 1]),
        soft_masters=rarely_one,
        soft_slaves=rarely_one,
        clients=st.sampled_from([2, 2, 1, 3]),
        writes=st.just(MAX_STEPS),
        faults=st.just(MAX_STEPS),
        phases=st.sampled_from([all_phases, all_phases, (str(Phase.HEADER), str(Phase.REPLY)), ()]),
        extras=st.sampled_from([without_entries, EXTRAS, EXTRAS]),
    )


def step_for(ticket: bytes, now: Situation, rules: Mapping[str, Choices]) -> Step:
    """Return the enabled step that a ticket stands for.

    The ticket gives each rule a delay, which its weight shortens, and the earliest enabled rule is taken. A ticket so
    keeps its meaning in similar states, and Hypothesis can delete a step without changing the later ones.
    """
    dice = Random(ticket)  # noqa: S311 - no secret
    delays = {rule: dice.expovariate(weight) for rule, weight in _weights(now).items()}
    rule = min(rules, key=delays.__getitem__)
    arguments = {}
    for name, values in rules[rule].items():
        keeps_default = name not in ("client", "node") and dice.random() < DEFAULT_SHARE
        arguments[name] = values[0] if keeps_default else dice.choice(values)
    return Step.of(rule, **arguments)


def _weights(now: Situation) -> dict[str, float]:
    seen = now.seen
    has_quorum = len(seen.running_masters) >= now.majority
    writers = [now.expected.attempts[lock.client] for lock in seen.held_locks if not lock.shared]
    is_commit_next = any(attempt and attempt.written is not None for attempt in writers)
    is_change_next = bool(writers) and not is_commit_next
    is_lock_next = has_quorum and not seen.locks
    all_locks_wait = bool(seen.locks) and not seen.held_locks

    if not has_quorum:
        fail = RARE
    elif is_commit_next:  # a fault in a commit leaves the masters with different versions
        fail = OFTEN
    else:
        fail = SOMETIMES
    return {
        "unlock": RARE if is_change_next or all_locks_wait else 2 * OFTEN,
        "lock": OFTEN if is_lock_next else RARE,
        "modify": URGENT if is_change_next else RARE,
        "fail": fail,
        "reconnect": SOMETIMES if has_quorum else URGENT,
        "resync": URGENT if all_locks_wait else SOMETIMES,
        "lock_directory": OFTEN if is_lock_next else RARE,
        "create": URGENT if is_change_next else RARE,
        "delete": URGENT if is_change_next else RARE,
        "rename": OFTEN if is_change_next else RARE,
        "rollback": RARE,
        "restart": RARE / 2,
    }
