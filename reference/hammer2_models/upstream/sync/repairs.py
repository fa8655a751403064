"""Switches between the upstream thread and the repaired one. The findings describe each repair.

The thread is the one that resynchronizes a node. The comment at each switch names its entries in ``findings``.
"""

from collections.abc import Collection
from typing import Final, NamedTuple

from hammer2_models.upstream.vote import repairs as of_vote
from hammer2_spec.switches import chosen


class Repairs(NamedTuple):
    """The repairs that are applied. The findings say which of them were tried on the real code."""

    vote: of_vote.Repairs = of_vote.UPSTREAM
    resize: bool = False  # S02
    check_changes: bool = False  # S06
    stamp_last: bool = False  # S07, S17
    report_no_quorum: bool = False  # S10
    replace_damaged: bool = False  # S09
    complete_handles: bool = False  # S13
    drop_stack: bool = False  # S14
    quiet_flush: bool = False  # S04
    skip_stale: bool = False  # S03
    scan_inodes_only: bool = False  # S18
    avoid_panics: bool = False  # S19
    hold_writes: bool = False  # S16
    deep_flush: bool = False  # R01


OF_THE_VOTE: Final = of_vote.Repairs._fields
OF_THE_THREAD: Final = Repairs._fields[1:]
NAMES: Final = (*OF_THE_VOTE, *OF_THE_THREAD)


def applying(names: Collection[str]) -> Repairs:
    """Switch on the named repairs of the vote and of the thread."""
    return Repairs(
        of_vote.Repairs._make(repair in names for repair in OF_THE_VOTE), *(repair in names for repair in OF_THE_THREAD)
    )


UPSTREAM: Final = Repairs()
REPAIRED: Final = applying(NAMES)


def parse(text: str) -> Repairs:
    """Read ``upstream``, ``repaired``, ``repaired-vote``, ``+name,...`` or ``-name,...``. Raise ValueError."""
    bases = {"upstream": (), "seed": (), "repaired": NAMES, "repaired-vote": OF_THE_VOTE}
    return applying(chosen(text, NAMES, {name: frozenset(on) for name, on in bases.items()}, "upstream"))


def describe(repairs: Repairs) -> str:
    """Write repairs as ``parse`` reads them."""
    if repairs == REPAIRED:
        return "repaired"
    on = [f"+{name}" for name in OF_THE_THREAD if getattr(repairs, name)]
    if repairs.vote != of_vote.UPSTREAM:
        on.insert(0, "repaired-vote" if repairs.vote == of_vote.REPAIRED else of_vote.describe(repairs.vote))
    return ",".join(on) or "upstream"


def listed(repairs: Repairs) -> str:
    """Return the text for a file, which names each repair."""
    switches = repairs.vote._asdict() | repairs._asdict()
    return ",".join(f"+{name}" for name in NAMES if switches[name]) or "upstream"
