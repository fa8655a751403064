"""Test cases beyond the small random ones: full and wrapping queues, every slot, and the callers' patterns.

Each generator aims at a mistake that a port of ``cluster_check`` or ``xop_collect`` can make and that the cases in
``cases`` would seldom show, such as a comparison in too few bits. A *ring* is the circular queue into which a node
feeds its results. Slots are written in the notation of ``hammer2_models.upstream.vote.notation``.
"""

from collections.abc import Iterator, Sequence
from itertools import product
from random import Random
from typing import Final

from hammer2_cluster.upstream import xop
from hammer2_models.transition_system import replaced
from hammer2_models.upstream.vote.advice import HARMED
from hammer2_models.upstream.vote.callers import BACKENDS
from hammer2_models.upstream.vote.calls import COLLECT, Call, Chain, Entry, Event, Run, Slot
from hammer2_models.upstream.vote.constants import ECHECK, EINPROGRESS, EIO, ENOENT, MASTER, OK, SLAVE, TOP
from hammer2_models.upstream.vote.notation import COLLECTS, parse_call
from hammer2_models.upstream.vote.repairs import REPAIRED, UPSTREAM, Repairs
from hammer2_proofs.upstream.vote.cases import EDGES, STATES, as_run
from hammer2_proofs.upstream.vote.evaluation import Case, decision_of
from hammer2_spec.vocabulary import MAXCLUSTER

RING: Final = 16
"""The size of DragonFly's queues. A feed into a full one sleeps, so no case of the cluster profile has one."""
LONG: Final = 2 * RING + 8
KINDS: Final = ("master", "slave", "soft_master", "soft_slave", "suproot")
LAYOUTS: Final = ("1,bytes=2048", "1,keybits=1", "1,type=3", "1,bytes=2048,flags=0x400000")
NUMBERS: Final = (*EDGES, 2**8, 2**16, 2**31 - 1, 2**32 - 1, 2**48, 2**63 + 1)


def fits_the_rings(run: Run, repairs: Repairs) -> bool:
    """Test that no node feeds into a full ring."""
    if sum(event.kind == "feed" for event in run.events) <= RING:
        return True
    state = xop.start(run.types, run.nmasters)
    for event in run.events:
        if event.kind == "feed" and len(state.queues[event.slot]) - state.taken[event.slot] == RING:
            return False
        state = xop.step(state, event, repairs)
    return True


def patterns(decision: str, count: int, seed: int) -> Iterator[Case]:
    """Yield the fixed patterns and, for collect, further ones in proportion to ``count`` random cases."""
    yield from (case for case in HARMED.values() if decision_of(case) == decision)
    calls = [*each_slot(), *neighbours(), *wildcards()]
    if decision == "check":
        yield from (*calls, *single_bits())
        return
    random = Random(seed)  # noqa: S311 - not a secret
    yield from (long_scan(random, (MASTER,), burst, 0) for burst in (1, RING - 1, RING))
    yield from (long_scan(random, (MASTER,) * size, burst, 0.1) for size in (1, 3, MAXCLUSTER) for burst in (5, RING))
    yield from last_to_leave()
    yield from map(as_run, calls[:: 1 if count > 1000 else 7])
    yield from map(as_run, single_bits())
    yield from extreme_scans()
    for _ in range(count // 100):
        types = (MASTER, *random.choices((MASTER, MASTER, SLAVE), k=random.randrange(MAXCLUSTER)))
        yield long_scan(random, types, random.randint(1, RING), 0.1)
    yield from (of_a_caller(random) for _ in range(count // 3))


def each_slot() -> Iterator[Call]:
    """Put each type and state in each of eight slots, where the other seven are one vote short, or agree."""
    for others in (["1"] * 4 + ["2"] * 3, ["1"] * 7, ["ended/ENOENT"] * 4 + ["pending"] * 3):
        for slot, kind, state in product(range(MAXCLUSTER), KINDS, (*STATES, *LAYOUTS)):
            words = [f"master:{other}" for other in others]
            yield parse_call([*words[:slot], f"{kind}:{state}", *words[slot:]], MAXCLUSTER)


def neighbours() -> Iterator[Call]:
    """Let two masters differ in a tid or key that a signed or narrow comparison would get wrong."""
    for a, b in product(NUMBERS, repeat=2):
        yield Call((Slot(MASTER, chain=Chain(1, tid=a)), Slot(MASTER, chain=Chain(1, tid=b))), 1)
        yield Call((Slot(MASTER, chain=Chain(1, tid=a)), Slot(MASTER, chain=Chain(1, tid=b, error=ECHECK))), 1)
        yield Call((Slot(MASTER, chain=Chain(a, tid=1)), Slot(MASTER, chain=Chain(b, tid=1))), 2, a)


def single_bits() -> Iterator[Call]:
    """Let two masters at one tid differ in a single bit of their size, keybits or type."""
    for field, width in (("bytes", 32), ("keybits", 8), ("type", 8)):
        for bit in range(width):
            chains = (Chain(1, tid=1)._replace(**{field: value}) for value in (0, 1 << bit))
            yield Call(tuple(Slot(MASTER, chain=chain) for chain in chains), 2)


def wildcards() -> Iterator[Call]:
    """Ask for the wildcard key, which only the second slot really has."""
    return (parse_call(["master:1,key=1", f"{kind}:1", "key=max"], 1) for kind in KINDS)


def extreme_scans() -> Iterator[Run]:
    """Scan each extreme key and its successor, at an extreme tid."""
    for key, tid in zip(NUMBERS, reversed(NUMBERS), strict=True):
        entries = [
            *(Entry(Chain(chain_key, tid=tid)) for chain_key in sorted({key, min(key + 1, TOP)})),
            Entry(error=ENOENT),
        ]
        yield Run((MASTER,), 1, (*(Event("feed", 0, entry) for entry in entries), *[COLLECT] * 3))


def last_to_leave() -> Iterator[Run]:
    """Let each slot be the only one that is still running, or the only one that has left, in both modes."""
    for size, mode in product(range(1, MAXCLUSTER + 1), COLLECTS.values()):
        feeds = [Event("feed", i, Entry(Chain(1, tid=1))) for i in range(size)]
        for slot in range(size):
            one = [Event("done", slot)]
            rest = [Event("done", i) for i in range(size) if i != slot]
            for first, then in ((rest, one), (one, rest)) if size == MAXCLUSTER else ((rest, one),):
                yield Run((MASTER,) * size, size, (*feeds, *first, mode, *then, mode))


def long_scan(random: Random, types: Sequence[int], burst: int, rate: float) -> Run:
    """Scan enough keys to wrap the rings twice. The nodes feed ``burst`` keys at a time, then the caller catches up."""
    events = []
    for first in range(1, LONG + 1, burst):
        keys = range(first, min(first + burst, LONG + 1))
        for slot, key in product(range(len(types)), keys):
            entry = Entry(Chain(key, tid=2))
            if random.random() < rate:  # errors have a ring of their own, and a stale copy is skipped
                entry = random.choice((Entry(entry.chain, EIO), Entry(entry.chain, ECHECK), Entry(Chain(key, tid=1))))
            events.append(Event("feed", slot, entry))
        events += [COLLECT] * (len(keys) + 1)
    ends = (event for i in range(len(types)) for event in (Event("feed", i, Entry(error=ENOENT)), Event("done", i)))
    return Run(tuple(types), types.count(MASTER), (*events, *ends, COLLECT))


def until_it_ends(run: Run) -> Run:
    """Cut a run where a caller stops, with or without repairs. A port need not empty its rings after that."""
    collects = [i for i, event in enumerate(run.events) if event.kind == "collect"]
    answers = zip(collects, xop.play(run, UPSTREAM), xop.play(run, REPAIRED), strict=True)
    last = next(
        (i for i, *both in answers if any(result.code not in (OK, EINPROGRESS) for result in both)), len(run.events)
    )
    return run._replace(events=run.events[: last + 1])


def late_failures() -> Iterator[Run]:
    """Let one master fail late in a scan, which tests the ring of errors without an earlier failure."""
    for size in (RING - 1, RING + RING // 2 + 1, 2 * RING + 1):
        entries = [Entry(Chain(key, tid=2), EIO * (key == size)) for key in range(1, size + 1)]
        yield Run((MASTER,), 1, tuple(event for entry in entries for event in (Event("feed", 0, entry), COLLECT)))


def of_a_caller(random: Random) -> Run:
    """Draw a scan, lookup or write as the real backends feed it. The read path collects after each node."""
    backends = random.choice([*BACKENDS.values()])
    types = replaced((MASTER,) * (size := random.randint(1, MAXCLUSTER)), size - 1, random.choice((MASTER, SLAVE)))
    chosen = [random.choice(backends) if random.random() < 0.3 else backends[0] for _ in types]
    mode, eager = random.choice([*COLLECTS.values()]), random.choice((0, 0.5, 1))
    events = []
    for slot in sorted(random.sample(range(size), size), key=lambda i: bool(chosen[i].entries)):
        events += [*(Event("feed", slot, entry) for entry in chosen[slot].entries), Event("done", slot)]
        if random.random() < eager:
            events.append(mode)
    return Run(types, max(1, types.count(MASTER)), (*events, mode, mode))
