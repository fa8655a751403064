"""Chain references: a chain that is fed holds one until collect moves past it. A port may report its counts.

These are reference counts. A port of ``xop_collect`` can give right answers and still leak a chain, or free one that is
in use. ``differences`` requires exactly the counts of the Python implementation. ``violations`` requires only the two
properties below, which leave a port some freedom in when it releases a chain.
"""

from collections.abc import Iterator
from typing import Final

from hammer2_cluster.upstream import xop
from hammer2_models.upstream.vote.calls import Collected, Run
from hammer2_models.upstream.vote.constants import EINPROGRESS, OK, TOP
from hammer2_models.upstream.vote.repairs import Repairs
from hammer2_oracle.records.kinds import Difference
from hammer2_proofs.upstream.vote.evaluation import Answers

RELEASED, HELD = "passed_chains_are_released", "chains_in_use_are_held"
PROPERTIES: Final = {
    RELEASED: "The operation holds no reference on a chain that the scan has passed, and at most one on any other.",
    HELD: "The operation holds a reference on the returned chain and on all later ones, and releases none twice.",
}
"""They depend only on the port's own answers, so they apply with any repairs."""
LEAKED, RELEASED_EARLY = FIELDS = ("leaked_references", "released_references")
"""The kinds of difference in the counts."""


class Counted(Collected):
    """An answer with the number of references on each chain fed so far."""

    references: tuple[int, ...]


def expected(run: Run, repairs: Repairs) -> Iterator[tuple[int, dict[int, int]]]:
    """Yield the event number of each collect, and the references after it by the event that fed the chain."""
    state = xop.start(run.types, run.nmasters)
    places = {}
    for step, event in enumerate(run.events):
        if event.kind == "feed" and event.entry.chain.key is not None:
            places[step] = event.slot, len(state.queues[event.slot])
        state = xop.step(state, event, repairs)
        if event.kind == "collect":
            # Of the entries taken from a queue, the last is still held if it is in the cluster's slot.
            released = [n - (slot.chain.key is not None) for n, slot in zip(state.taken, state.slots, strict=True)]
            yield step, {fed: int(index >= released[slot]) for fed, (slot, index) in places.items()}


def violations(run: Run, got: Answers) -> dict[str, Difference]:
    """Find the first count that violates each of PROPERTIES, up to the answer that stops the caller."""
    found: dict[str, Difference] = {}
    answers = iter(got)
    fed = []
    passed = -1
    for step, event in enumerate(run.events):
        if event.kind == "feed" and event.entry.chain.key is not None:
            fed.append((step, event.slot, event.entry.chain.key))
        if event.kind != "collect":
            continue
        answer = next(answers)
        if not isinstance(answer, Counted) or answer.code == EINPROGRESS:
            continue
        returned = answer.key if answer.code == OK else None
        for (source, slot, key), count in zip(fed, answer.references, strict=True):
            least = int(returned is not None and (key > returned or (key, slot) == (returned, answer.focus)))
            most = int(key > passed if returned is None else key >= returned)
            if not least <= count <= most:
                name, wanted = (RELEASED, most) if count > most else (HELD, least)
                found.setdefault(
                    name, Difference("references", f"{wanted} on the chain of event {source}", count, step)
                )
        if returned is None:
            break
        passed = min(returned, TOP - 1)  # upstream's cursor cannot pass the largest key
    return found


def differences(run: Run, repairs: Repairs, got: Answers) -> list[Difference]:
    """Find the first leak and the first release that comes too early or twice."""
    found: dict[str, Difference] = {}
    if any(isinstance(answer, Counted) for answer in got):
        for (step, right), answer in zip(expected(run, repairs), got, strict=True):
            if isinstance(answer, Counted) and answer.references != tuple(right.values()):
                for (fed, wanted), count in zip(right.items(), answer.references, strict=True):
                    if count != wanted:
                        kind = LEAKED if count > wanted else RELEASED_EARLY
                        found.setdefault(kind, Difference(kind, f"{wanted} on the chain of event {fed}", count, step))
    return [*found.values()]
