"""Write and print a receipt."""

from collections.abc import Collection, Sequence
from pathlib import Path

import msgspec

from hammer2_oracle.terminal.files import write_whole
from hammer2_oracle.terminal.restrictions import Restriction, restricted, show_restrictions
from hammer2_oracle.terminal.screen import Screen
from hammer2_oracle.vectors.manifest import Receipt, differences, restrictions
from hammer2_proofs.support.command_lines import from_here
from hammer2_proofs.support.status import ExitStatus


def handed_over(
    receipt: Receipt,
    file: Path,
    again: str,
    accepted: Collection[str] = (),
    offered: Collection[str] = (),
    of_the_run: Sequence[Restriction] = (),
) -> ExitStatus:
    """Write and print a receipt. ``again`` is the command that repeats the run.

    ``accepted`` has the values of ``--accept``, and ``offered`` the kinds of record that should have been run.
    ``of_the_run`` has the restrictions that the receipt does not show.
    """
    write_whole(file, msgspec.json.encode(receipt) + b"\n")
    screen = Screen()
    for name, done in receipt.executed.items():
        skipped = "".join(f", {count:,} skipped: {reason}" for reason, count in done.skipped.items())
        screen.line(f"{name}: {done.right:,} right, {done.wrong:,} wrong{skipped}", "red" if done.wrong else "")
        for example in done.examples:
            screen.line(f"    {name}:{example}")
    found = differences(receipt)
    for difference in found:
        screen.line(f"{difference.field}: expected {difference.expected}, got {difference.got}", "red")
    left_out = [] if found else [*of_the_run, *restrictions(receipt, accepted, offered)]
    status = restricted(ExitStatus.DIFFER if found else ExitStatus.AGREE, left_out)
    style = "bold red" if status else "bold green"
    screen.line(f"{from_here(str(file))}: the receipt of {receipt.implementation}", style)
    show_restrictions(status, left_out)
    if status:
        screen.line(f"Reproduce with: {again}")
    return status
