"""Test cases for ports and vectors: the findings, all small clusters, and seeded random ones.

A case is a ``Call`` of ``cluster_check``, or a ``Run``: a sequence of events in which nodes feed entries and the caller
collects. ``decision`` selects the kind, as "check" or "collect". Independent random nodes would almost never form a
quorum, so each node gets a copy of one common chain with a few random changes.
"""

from collections.abc import Iterator
from itertools import product
from random import Random
from typing import Final

from hammer2_models.upstream.vote.calls import COLLECT, NO_CHAIN, Call, Chain, Entry, Event, Run, Slot
from hammer2_models.upstream.vote.constants import (
    ECHECK,
    EIO,
    ENOENT,
    ESRCH,
    MASTER,
    NULL,
    PFSBOUNDARY,
    SLAVE,
    SOFT_MASTER,
    SOFT_SLAVE,
    SUPROOT,
    TOP,
)  # fmt: skip
from hammer2_models.upstream.vote.findings import FINDINGS
from hammer2_models.upstream.vote.notation import COLLECTS, parse_call
from hammer2_proofs.upstream.vote.evaluation import Case, decision_of
from hammer2_spec.vocabulary import MAXCLUSTER

EDGES: Final = (0, 1, 2, 3, 2**31, 2**32, 2**32 + 1, 2**63 - 1, 2**63, TOP - 1, TOP)
"""Keys and tids, including those at which a signed or 32-bit comparison goes wrong."""
TYPES: Final = (*[MASTER] * 12, SLAVE, SLAVE, SOFT_MASTER, SOFT_SLAVE, SUPROOT, 0, 1, 0x36)
ERRORS: Final = (EIO, EIO, ECHECK, ECHECK, -1, ESRCH)
STATES: Final = ("1", "2", "1,key=2", "1/EIO", "1,error=2", "pending", "ended/ENOENT", "ended/EIO")


def cases(decision: str, slots: int, count: int, seed: int) -> Iterator[Case]:
    """Yield the findings' examples, every cluster of up to ``slots`` simple nodes, and ``count`` random cases."""
    yield from (
        example
        for finding in FINDINGS.values()
        for example in finding.examples.values()
        if decision_of(example) == decision
    )
    if decision == "check":
        yield from (Call((), None, end=end) for end in (False, True))
    words = [f"{kind}:{state}" for kind in ("master", "slave") for state in STATES]
    for size in range(slots + 1):
        for chosen, nmasters in product(product(words, repeat=size), range(1, size + 2)):
            call = parse_call(chosen, nmasters)
            yield call if decision == "check" else as_run(call)
    random = Random(seed)  # noqa: S311 - not a secret
    for _ in range(count):
        types = tuple(random.choices(TYPES, k=random.randint(1, MAXCLUSTER)))
        voters = types.count(MASTER) + types.count(SUPROOT)
        nmasters = random.choice([*[voters] * 6, voters + 1, random.randrange(4), random.randrange(256)])
        yield (random_call if decision == "check" else random_run)(random, types, nmasters)


def as_run(call: Call) -> Run:
    """Deliver the slots of a call in order, and collect after each."""
    events = []
    for i, slot in enumerate(call.slots):
        if slot.chain.key is not None or slot.flags & NULL:
            events += [Event("feed", i, Entry(slot.chain, slot.error)), COLLECT]
    return Run(tuple(slot.type for slot in call.slots), call.nmasters or 0, (*events, COLLECT))


def _chain(random: Random, key: int) -> Chain:
    pick = random.choice
    flags = pick((0, 0, 1, PFSBOUNDARY))
    return Chain(key, pick((0, 16)), pick((1, 3)), pick((1024, 65536)), pick(EDGES), 0, flags)


def _copy(random: Random, chain: Chain, rate: float) -> Entry:
    """Copy a chain, changing each of its fields with a probability that grows with ``rate``."""
    other = _chain(random, chain.key or 0)._replace(error=ECHECK)
    fields = [name for name in Chain._fields if random.random() < rate * (2 if name == "tid" else 0.7)]
    error = random.choice(ERRORS) if random.random() < rate / 2 else 0
    return Entry(chain._replace(**{name: getattr(other, name) for name in fields}), error)


def random_call(random: Random, types: tuple[int, ...], nmasters: int) -> Call:
    """Draw a call in which most nodes are close to one version."""
    key, rate, empty = random.choice(EDGES), random.choice((0.05, 0.2, 0.5)), random.choice((0, 0, 0.2, 0.5, 1))
    common = _chain(random, key)
    slots = []
    for kind in types:
        chain, error = _copy(random, common, rate)
        if random.random() < empty:
            chain = NO_CHAIN
            error = random.choice((0, ENOENT, ENOENT, EIO, error))
        elif random.random() < rate / 2:
            chain = chain._replace(key=random.choice(EDGES))
        slots.append(Slot(kind, random.randrange(16) | random.choice((0, NULL)), error, chain))
    end = all(slot.chain.key is None for slot in slots) != (random.random() < 0.04)
    asked = TOP if random.random() < 0.08 else key
    return Call(tuple(slots), nmasters, asked, end, random.getrandbits(32), random.randrange(2), random.randrange(8))


def random_run(random: Random, types: tuple[int, ...], nmasters: int) -> Run:
    """Draw a scan of up to four keys, with faults, in a random interleaving."""
    chains = [_chain(random, key) for key in sorted(random.sample(EDGES, random.randrange(5)))]
    rate = random.choice((0, 0.05, 0.2))
    scripts = []
    for i in range(len(types)):
        end = Entry(error=EIO if random.random() < rate else random.choice((0, ENOENT)))
        entries = [*(_copy(random, chain, rate) for chain in chains), end]
        scripts.append([*(Event("feed", i, entry) for entry in entries if random.random() >= rate), Event("done", i)])
    scripts.append(random.choices(list(COLLECTS.values()), (4, 1), k=random.randrange(8)))
    # Shuffling the turns interleaves the scripts, and keeps the order within each.
    turns = [script for script in scripts for _ in script]
    random.shuffle(turns)
    return Run(types, nmasters, (*(script.pop(0) for script in turns), *[COLLECT] * (len(chains) + 1)))
