"""Compare the decision with the naive reference on every small configuration. Both are compiled.

The enumeration is complete up to equivalence. Tids and errors matter only by their order (see ``comparisons``), so it
visits only dense ranks, with and without 0. All unknown PFS types are one class. An absent slot gets the fields of a
perfect master, which must have no effect. The previous flags alternate between all set and all clear.
"""

import functools
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import product
from typing import Final, NamedTuple

import click
import numpy as np
from numpy.typing import NDArray

from hammer2_cluster.core.program import pasted
from hammer2_cluster.decisions import Decide
from hammer2_cluster.original.resolve import resolve
from hammer2_proofs.original.decision.comparisons import leaks
from hammer2_proofs.original.decision.compiled import compiled
from hammer2_proofs.original.decision.kernel import NO_PFS, SLOT, focus_number, focus_of
from hammer2_proofs.original.decision.naive import decide as naive
from hammer2_proofs.support.progress import progress_display
from hammer2_spec.original.decision.configuration import ABSENT, Configuration, Slot, Verdict
from hammer2_spec.original.decision.notation import arguments, draw
from hammer2_spec.original.semantics import REPAIRED, RESOLVE_REPAIRS, SEED, Semantics, describe
from hammer2_spec.vocabulary import Error, PfsType

TYPES: Final = (
    PfsType.MASTER, PfsType.SLAVE, PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE, PfsType.SUPROOT, PfsType.CACHE
)  # fmt: skip
"""The types that the decision knows, and one that it does not."""


def compare_all(
    slots: NDArray[np.void],
    first: int,
    types: NDArray[np.int64],
    errors: NDArray[np.int64],
    semantics: Semantics,
    differing: NDArray[np.int64],
) -> int:
    """Call ``compare_with`` on the global ``resolve``, which ``searcher`` substitutes when compiling."""
    if len(slots) == 4:  # twice as fast: the compiler can unroll the loops in this branch
        return compare_with(resolve, slots, first, types, errors, semantics, differing)
    return compare_with(resolve, slots, first, types, errors, semantics, differing)


def compare_with(
    decide: Decide,
    slots: NDArray[np.void],
    first: int,
    types: NDArray[np.int64],
    errors: NDArray[np.int64],
    semantics: Semantics,
    differing: NDArray[np.int64],
) -> int:
    """Compare a decision with the naive reference on every configuration with a given first slot.

    Args:
        decide: the decision.
        slots: a buffer of the configurations' size. It holds the differing one afterwards, if any.
        first: the number of the first slot's kind.
        types: the PFS types to try.
        errors: the errors to try.
        semantics: the repairs.
        differing: receives pfs_nmasters, prior and flags of the first differing configuration.

    Returns:
        The number of configurations compared, negated if the last one differed.
    """
    nslots = len(slots)
    nkinds = 1 + len(types) * len(errors) * (nslots + 1)
    kind = np.zeros(nslots, np.int64)
    if nslots > 0:
        kind[0] = first
    count = 0
    while True:
        ranks = 0
        for i in range(nslots):
            slot = slots[i]
            slot.present = kind[i] > 0
            rest = kind[i] - 1
            slot.tid = rest % (nslots + 1)
            rest //= nslots + 1
            slot.error = errors[rest % len(errors)]
            slot.type = types[rest // len(errors)]
            if not slot.present:
                slot.tid = nslots + 1
                slot.error = 0
                slot.type = types[0]
            elif slot.tid > 0:
                ranks |= 1 << (slot.tid - 1)
        if ranks & (ranks + 1) == 0:  # the ranks are dense: 1, 2, ... without gaps
            for nmasters in range(-1, 7):
                pfs_nmasters = None if nmasters < 0 else nmasters
                for before in range(-2, nslots):
                    if before >= 0 and not slots[before].present:
                        continue
                    prior = None if before == -2 else before
                    flags = 0xFFFFFFFF if count & 1 else 0
                    count += 1
                    one = decide(slots, pfs_nmasters, prior, flags, semantics)  # type: ignore[arg-type]  # numba reads records as Slots
                    other = naive(slots, pfs_nmasters, prior, flags, semantics)  # type: ignore[arg-type]  # the same
                    same = one.outcome == other.outcome and one.error == other.error and one.flags == other.flags
                    if not same or focus_number(one.focus) != focus_number(other.focus):
                        differing[0] = nmasters
                        differing[1] = before
                        differing[2] = flags
                        return -count
        i = nslots - 1
        while i > 0 and kind[i] == nkinds - 1:
            kind[i] = 0
            i -= 1
        if i <= 0:
            return count
        kind[i] += 1


class Campaign(NamedTuple):
    """A set of configurations, and the semantics under which each is decided."""

    name: str
    most_slots: int
    errors: tuple[int, ...]
    semantics: Sequence[Semantics]
    configurations: int
    """The expected number of comparisons over all semantics, which guards against omissions."""


def every_subset(switches: Sequence[str]) -> list[Semantics]:
    """Return the semantics for every subset of these repairs."""
    return [
        SEED._replace(**dict(zip(switches, values, strict=True)))
        for values in product([False, True], repeat=len(switches))
    ]


SEED_AND_REPAIRED: Final = (SEED, REPAIRED)
CAMPAIGNS: Final = (
    Campaign("3 slots, errors in every order", 3, (-1, 0, 1, 2, 3, 4), SEED_AND_REPAIRED, 99_056_000),
    Campaign("2 slots, every set of repairs", 2, (0, 1, 2), every_subset(RESOLVE_REPAIRS), 16_601_088),
)
DEEP_CAMPAIGNS: Final = (
    Campaign("4 slots, two errors", 4, (0, 1, 2), SEED_AND_REPAIRED, 1_573_568_800),
    Campaign("3 slots, every set of repairs", 3, (0, 1), every_subset(RESOLVE_REPAIRS), 489_275_392),
)


class Difference(NamedTuple):
    """A configuration on which the compiled decision and the naive reference differ."""

    configuration: Configuration
    semantics: Semantics


@functools.cache
def searcher(decide: Decide, *, cache: bool) -> Callable[..., int]:
    """Compile ``compare_all`` for one decision."""
    return compiled(compare_all, arguments=[Semantics], cache=cache, resolve=decide)


def compare(
    nslots: int, errors: Sequence[int], semantics: Semantics, decide: Decide = resolve, *, cache: bool = True
) -> Iterator[int | Difference]:
    """Compare a decision with the naive reference on every configuration of a size.

    Yields:
        Counts of configurations compared, and finally the first difference, if any.
    """
    search = searcher(decide, cache=cache)
    kinds = 1 + len(TYPES) * len(errors) * (nslots + 1) if nslots else 1
    slots = np.zeros(nslots, SLOT)
    differing = np.zeros(3, np.int64)
    types, tried = np.array(TYPES, np.int64), np.array(errors, np.int64)
    for first in range(kinds):
        count = search(slots, first, types, tried, semantics, differing)
        yield abs(count)
        if count < 0:
            pfs_nmasters, prior, flags = (int(number) for number in differing)
            members = tuple(
                Slot(True, int(slot["type"]), int(slot["tid"]), int(slot["error"])) if slot["present"] else ABSENT
                for slot in slots
            )
            yield Difference(
                Configuration(members, None if pfs_nmasters == NO_PFS else pfs_nmasters, focus_of(prior), flags),
                semantics,
            )
            return


@dataclass
class Tally:
    """The progress of a campaign."""

    configurations: int = 0
    difference: Difference | None = None
    """The first difference, which ends the campaign."""


def run(campaign: Campaign, tally: Tally, decide: Decide = resolve, *, cache: bool = True) -> None:
    """Run a campaign up to its first difference, showing progress on a terminal."""
    jobs = [(nslots, semantics) for semantics in campaign.semantics for nslots in range(campaign.most_slots + 1)]
    with progress_display(campaign.name, len(jobs)) as update:
        for nslots, semantics in jobs:
            for found in compare(nslots, campaign.errors, semantics, decide, cache=cache):
                if isinstance(found, Difference):
                    tally.difference = found
                    return
                tally.configurations += found
            update(1)


def show(difference: Difference) -> None:
    """Print a difference, both verdicts, and a command that reproduces it."""
    configuration, semantics = difference
    verdicts: dict[str, Verdict] = {
        "decision": resolve(*configuration, semantics),
        "naive": naive(*configuration, semantics),
    }
    marks = {"prior": configuration.prior} | {name: verdict.focus for name, verdict in verdicts.items()}
    for line in draw(configuration.slots, marks):
        print(f"    {line}")
    for name, verdict in verdicts.items():
        print(f"    CPython, {name}: {verdict}")
    if verdicts["decision"] == verdicts["naive"]:
        print("    CPython decides both alike: the compiler is wrong")
    print("Reproduce with: " + pasted("resolve", "--semantics", describe(semantics), *arguments(configuration)))


@click.command()
@click.option("--deep", is_flag=True, help="Larger campaigns too: some minutes.")
def main(deep: bool) -> None:
    """Compare the decision with a naive reference on every small configuration."""
    found = [*leaks(resolve, "tid", {0}), *leaks(resolve, "error", {0, Error.INCOMPLETE})]
    for leak in found:
        print(f"enumeration: more than the order of tids and of errors decides: {leak}")
    if found:
        sys.exit(1)
    total = 0
    for campaign in CAMPAIGNS + (DEEP_CAMPAIGNS if deep else ()):
        tally = Tally()
        started = time.process_time()
        try:
            run(campaign, tally)
        except KeyboardInterrupt:
            print(f"enumeration: stopped; {total + tally.configurations:,} configurations decided alike by then")
            sys.exit(3)
        total += tally.configurations
        rate = f"{time.process_time() - started:.1f} CPU-s"
        print(f"{campaign.name}: {tally.configurations:,} configurations, {rate}", flush=True)
        if tally.difference:
            show(tally.difference)
            print(f"enumeration: decision and reference differ, after {total:,} configurations")
            sys.exit(1)
        if tally.configurations != campaign.configurations:
            print(f"enumeration: expected {campaign.configurations:,} configurations of {campaign.name}")
            sys.exit(1)
    print(f"enumeration: {total:,} configurations, on each of which resolve and the naive reference agree")


if __name__ == "__main__":
    main()
