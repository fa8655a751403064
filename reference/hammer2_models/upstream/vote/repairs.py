"""Switches between the upstream vote and the repaired one. The findings describe each repair.

The comment at each switch names its entries in ``findings``.
"""

from typing import Final, NamedTuple

from hammer2_spec.switches import chosen


class Repairs(NamedTuple):
    """The repairs that are applied. The last three change collect, the others check."""

    wait_for_pending: bool = False  # Q01
    missing_masters: bool = False  # Q03
    failed_masters: bool = False  # Q04
    sound_copies: bool = False  # Q05, Q08
    whole_version: bool = False  # Q07
    counted_masters: bool = False  # Q09
    clear_flags: bool = False  # Q10
    wildcard_match: bool = False  # Q12
    top_tid: bool = False  # Q13
    report_conflict: bool = False  # Q02
    done_ends: bool = False  # Q06
    top_key: bool = False  # Q11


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
    return Repairs(**dict.fromkeys(chosen(text, Repairs._fields, bases, "upstream"), True))


def describe(repairs: Repairs) -> str:
    """Write repairs as ``parse`` reads them.

    Args:
        repairs: the switches to describe.

    Returns:
        ``upstream``, ``repaired``, or the repairs that are on, as ``+name,...``.
    """
    return "repaired" if repairs == REPAIRED else listed(repairs)


def listed(repairs: Repairs) -> str:
    """Return the text for a file, which names each repair."""
    return ",".join(f"+{name}" for name, on in repairs._asdict().items() if on) or "upstream"
