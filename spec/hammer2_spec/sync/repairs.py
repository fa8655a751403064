"""Switches between the upstream thread and the repaired one. The findings describe each repair."""

from collections.abc import Collection
from typing import Final, NamedTuple

from hammer2_spec.switches import chosen
from hammer2_spec.vote import repairs as of_vote


class Repairs(NamedTuple):
    """The repairs that are applied. The findings say which of them were tried on the real code."""

    vote: of_vote.Repairs = of_vote.UPSTREAM
    resize: bool = False
    check_changes: bool = False
    stamp_last: bool = False
    report_no_quorum: bool = False
    replace_damaged: bool = False
    complete_handles: bool = False
    drop_stack: bool = False
    quiet_flush: bool = False
    skip_stale: bool = False
    scan_inodes_only: bool = False
    avoid_panics: bool = False
    hold_writes: bool = False
    deep_flush: bool = False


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
    return applying(chosen(text, NAMES, {name: frozenset(on) for name, on in bases.items()}))


def describe(repairs: Repairs) -> str:
    """Write repairs as ``parse`` reads them."""
    if repairs == REPAIRED:
        return "repaired"
    on = [f"+{name}" for name in OF_THE_THREAD if getattr(repairs, name)]
    if repairs.vote != of_vote.UPSTREAM:
        on.insert(0, "repaired-vote" if repairs.vote == of_vote.REPAIRED else of_vote.describe(repairs.vote))
    return ",".join(on) or "upstream"
