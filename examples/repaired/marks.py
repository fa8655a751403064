"""F47: remember the nodes that lack a write. A tid changes only at a flush, so no vote can show them.

All nodes without a mark hold the same content, which includes every accepted write. A marked node has no vote, and is
neither read nor written until its resync. Soft members have a content of their own, and the same rule.
"""

from structures import Pfs

from hammer2_spec.vocabulary import PfsType

HARD = (PfsType.MASTER, PfsType.SLAVE)
SOFT = (PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE)


def nodes_with(pfs: Pfs, *roles: int) -> set[int]:
    """Return the slots of the nodes that have one of these roles."""
    return {slot for slot, role in enumerate(pfs.types) if role in roles}


def to_mark(nodes: set[int], took: set[int], touched: set[int]) -> set[int]:
    """A write stands if any master took it. Otherwise it has only damaged the nodes that it touched."""
    return nodes - took if took else touched


def note_write(pfs: Pfs | None, took: list[int], touched: list[int]) -> None:
    """End a write, whether it is accepted or refused. It is whole on ``took``, and may have changed ``touched``."""
    if pfs is None:
        return
    for roles in (HARD, SOFT):  # a write reaches only one of the two groups, and marks no node of the other
        unmarked = nodes_with(pfs, *roles) - pfs.behind
        pfs.behind |= to_mark(unmarked, unmarked & set(took), unmarked & set(touched))
