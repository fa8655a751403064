"""Switches between the upstream vote and the repaired one. The findings describe each repair."""

from typing import Final, NamedTuple

from hammer2_spec.switches import chosen

__all__ = ["REPAIRED", "UPSTREAM", "Repairs", "describe", "parse"]


class Repairs(NamedTuple):
    """The repairs that are applied. The last three change collect, the others check."""

    wait_for_pending: bool = False
    missing_masters: bool = False
    failed_masters: bool = False
    sound_copies: bool = False
    whole_version: bool = False
    counted_masters: bool = False
    clear_flags: bool = False
    wildcard_match: bool = False
    top_tid: bool = False
    report_conflict: bool = False
    done_ends: bool = False
    top_key: bool = False


UPSTREAM: Final = Repairs()
REPAIRED: Final = Repairs._make(True for _ in Repairs._fields)


def parse(text: str) -> Repairs:
    """Read ``upstream`` (or ``seed``), ``repaired``, ``+name,...`` or ``-name,...``. Raise ValueError.

    Args:
        text: a named set, a comma-separated list of switches, or both.

    Returns:
        The repairs that are on.

    Raises:
        ValueError: a word is unknown, or + and - are mixed without a named set.
    """
    bases = {"upstream": frozenset[str](), "seed": frozenset[str](), "repaired": frozenset(Repairs._fields)}
    return Repairs(**dict.fromkeys(chosen(text, Repairs._fields, bases), True))


def describe(repairs: Repairs) -> str:
    """Write repairs as ``parse`` reads them.

    Args:
        repairs: the switches to describe.

    Returns:
        ``upstream``, ``repaired``, or the repairs that are on, as ``+name,...``.
    """
    if repairs == REPAIRED:
        return "repaired"
    return ",".join(f"+{name}" for name, on in repairs._asdict().items() if on) or "upstream"
