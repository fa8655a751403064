"""The sentences that say when a repair may be applied."""

from collections.abc import Sequence
from typing import Final

PAGE: Final = "docs/how-to/fix-clustering.md"
ONLY_IN_A_SET: Final = (
    f"A part of a tested set can do harm; choose a whole set from [{PAGE}](../how-to/fix-clustering.md)."
)


def _names(names: Sequence[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def index_of_step(repair: str, groups: Sequence[Sequence[str]]) -> int:
    """Return the index of the group that has a repair."""
    return next(i for i, group in enumerate(groups) if repair in group)


def when_to_apply(repair: str, groups: Sequence[Sequence[str]]) -> str:
    """Name a repair's step in the reference's order, with the repairs that precede and accompany it."""
    step = index_of_step(repair, groups)
    earlier = [repair for group in groups[:step] for repair in group]
    others = [name for name in groups[step] if name != repair]
    after = f"after steps 1 to {step}" if len(earlier) > 8 else f"after {_names(earlier)}" if earlier else "first"
    company = f"the other {len(others)} repairs of this step" if len(others) > 12 else _names(others)
    together = f", and only together with {company}" if others else ""
    return (
        f"In the reference, this is step {step + 1} of {len(groups)}: "
        f"it makes nothing worse if applied {after}{together}."
    )
