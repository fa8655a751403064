"""Chain references: a chain that is fed holds one until collect moves past it. A port may report its counts."""

from collections.abc import Iterator

from hammer2_cluster.decision import xop
from hammer2_oracle.records.kinds import Difference
from hammer2_proofs.vote.evaluation import Answers
from hammer2_spec.vote.calls import Collected, Run
from hammer2_spec.vote.repairs import Repairs


class Counted(Collected):
    """An answer with the number of references on each chain fed so far."""

    references: tuple[int, ...]


def expected(run: Run, repairs: Repairs) -> Iterator[tuple[int, dict[int, int]]]:
    """Yield the event number of each collect, and the references after it by the event that fed the chain."""
    state, places = xop.start(run.types, run.nmasters), {}
    for step, event in enumerate(run.events):
        if event.kind == "feed" and event.entry.chain.key is not None:
            places[step] = event.slot, len(state.queues[event.slot])
        state = xop.step(state, event, repairs)
        if event.kind == "collect":
            released = [n - (slot.chain.key is not None) for n, slot in zip(state.taken, state.slots, strict=True)]
            yield step, {fed: int(index >= released[slot]) for fed, (slot, index) in places.items()}


def differences(run: Run, repairs: Repairs, got: Answers) -> list[Difference]:
    """Find the first leak and the first release that comes too early or twice."""
    found: dict[str, Difference] = {}
    if any(isinstance(it, Counted) for it in got):
        for (step, right), answer in zip(expected(run, repairs), got, strict=True):
            if isinstance(answer, Counted) and answer.references != tuple(right.values()):
                for (fed, wanted), count in zip(right.items(), answer.references, strict=True):
                    if count != wanted:
                        kind = "leaked_references" if count > wanted else "released_references"
                        found.setdefault(kind, Difference(kind, f"{wanted} on the chain of event {fed}", count, step))
    return [*found.values()]
