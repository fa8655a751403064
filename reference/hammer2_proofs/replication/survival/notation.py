"""The values of the abstract protocol, as messages show them."""

from hammer2_models.replication.survival import Tid, Version


def shown(x: object) -> str:
    """Format a value of the abstract protocol."""
    if isinstance(x, Tid):
        return f"{x.epoch}.{x.sequence}"
    if isinstance(x, Version):
        return f"{shown(x.tid)} {shown(x.writes)}"
    if isinstance(x, frozenset):
        return "{" + ", ".join(map(shown, sorted(x))) + "}"
    return str(x)
