"""Text notation for configurations: ``*master:6 - slave:5/1`` is a row of three slots.

A slot is ``-`` if absent, and otherwise ``TYPE:TID`` or ``TYPE:TID/ERROR``. ``*`` marks the previous focus.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from hammer2_spec.vocabulary import ClusterFlag, PfsType, names_of
from hammer2_spec.vote.configuration import ABSENT, FOREIGN, Configuration, Outcome, Slot, Verdict

TYPE_NUMBERS: Final = {pfs_type.name.lower(): int(pfs_type) for pfs_type in PfsType}
TYPE_NAMES: Final = {number: name for name, number in TYPE_NUMBERS.items()}


INTEGER: Final = re.compile("-?(0|[1-9][0-9]{0,30}|0[xX][0-9a-fA-F]{1,30})")
"""Longer numbers are outside every field's range."""


def type_name(pfs_type: int) -> str:
    """Return the name of a PFS type, or its number if it has none."""
    return TYPE_NAMES.get(pfs_type, str(pfs_type))


def read_integer(text: str) -> int:
    """Parse a decimal or hexadecimal integer in ASCII, without a plus sign, underscores or leading zeros.

    Raises ValueError.
    """
    if not INTEGER.fullmatch(text):
        raise ValueError(f"{text!r} is no integer, decimal or 0x..., of at most 64 bits")
    return int(text, 0)


def _number(text: str, field: str, word: str) -> int:
    try:
        return read_integer(text)
    except ValueError:
        expected = "expected an integer, decimal or 0x..., of at most 64 bits"
        raise ValueError(f"{field} is {text!r} in {word!r}, {expected}") from None


def parse_slot(word: str) -> tuple[Slot, bool]:
    """Parse one slot, and return it with whether it is marked as the previous focus.

    Ranges are checked by configuration.validate. Raises ValueError, which names the field and the expected form.
    """
    marked = word.startswith("*")
    text = word.removeprefix("*")
    if text == "-":
        return ABSENT, marked
    name, colon, rest = text.partition(":")
    if not colon:
        raise ValueError(f"slot is {word!r}, expected TYPE:TID or TYPE:TID/ERROR like master:6 or slave:5/1, or -")
    name = name.lower().replace("-", "_")
    if name in TYPE_NUMBERS:
        pfs_type = TYPE_NUMBERS[name]
    elif INTEGER.fullmatch(name):
        pfs_type = read_integer(name)
    else:
        raise ValueError(f"type is {name!r} in {word!r}, expected 0..255 or one of {', '.join(TYPE_NUMBERS)}")
    tid, slash, error = rest.partition("/")
    return Slot(True, pfs_type, _number(tid, "tid", word), _number(error, "error", word) if slash else 0), marked


def format_slot(slot: Slot) -> str:
    """Write one slot as ``parse_slot`` reads it."""
    if not slot.present:
        return "-"
    return f"{type_name(slot.type)}:{slot.tid}" + (f"/{slot.error}" if slot.error else "")


def format_focus(focus: int | None) -> str:
    """Describe a focus: none, a slot, or a chain that is not a member."""
    if focus is None:
        return "none"
    return "a chain that is no member" if focus == FOREIGN else f"slot {focus}"


def format_nmasters(pfs_nmasters: int | None) -> str:
    """Describe the PFS's number of masters, or the absence of a PFS."""
    return "no PFS" if pfs_nmasters is None else f"pfs_nmasters {pfs_nmasters}"


def format_flags(flags: int) -> str:
    """Write a cluster's flag word as a number and the names of its bits."""
    return " ".join([f"{flags:#x}", *names_of(flags, ClusterFlag)])


def arguments(configuration: Configuration) -> list[str]:
    """Return the arguments of ``hammer2-cluster resolve`` for this configuration."""
    slots, pfs_nmasters, prior, flags = configuration
    options = ["--no-pfs"] if pfs_nmasters is None else ["--nmasters", str(pfs_nmasters)]
    if prior == FOREIGN:
        options += ["--prior", "foreign"]
    words = [("*" if i == prior else "") + format_slot(slot) for i, slot in enumerate(slots)]
    return [*options, "--flags", f"{flags:#x}", *words]


def draw(slots: Sequence[Slot], marks: Mapping[str, int | None]) -> list[str]:
    """Draw the slots in a row, with a labelled arrow for each focus. A focus outside the row is described in words."""
    members = [format_slot(slot) for slot in slots]
    widths = [max(len(member), 2) for member in members]
    label_width = max(len(name) for name in ["member", *marks])

    def line(name: str, cells: Sequence[str]) -> str:
        return "  ".join(
            [name.ljust(label_width), *(cell.ljust(width) for cell, width in zip(cells, widths, strict=True))]
        ).rstrip()

    lines = [line("slot", [str(i) for i in range(len(slots))]), line("member", members)]
    for name, focus in marks.items():
        if focus is not None and 0 <= focus < len(slots):
            lines.append(line(name, ["^" if i == focus else "" for i in range(len(slots))]))
        else:
            lines.append(f"{name.ljust(label_width)}  {format_focus(focus)}")
    return lines


def verdict_lines(configuration: Configuration, verdicts: Sequence[Verdict]) -> Iterator[str]:
    """Yield lines that show a configuration and each verdict on it."""
    foci = {f"focus {n}": verdict.focus for n, verdict in enumerate(verdicts, 1)}
    after = {"focus after": verdicts[0].focus} if len(verdicts) == 1 else foci
    yield from draw(configuration.slots, {"focus before": configuration.prior, **after})
    for verdict in verdicts:
        yield (
            f"{format_nmasters(configuration.pfs_nmasters)}: {Outcome(verdict.outcome).text}, "
            f"focus {format_focus(verdict.focus)}, error {verdict.error}, flags {format_flags(verdict.flags)}"
        )
