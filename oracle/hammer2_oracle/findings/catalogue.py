"""All findings by id.

To add a kind of finding, subclass ``Entry``, describe the kind in a ``Kind``, and list it in ``KINDS``. Every option of
``hammer2-cluster findings``, the ``findings`` step of ``verify`` and its HTML report then cover it.
"""

from collections.abc import Iterable
from itertools import groupby
from typing import Final

from hammer2_oracle.findings import observed, original, protocol, sync, vote
from hammer2_oracle.findings.entry import Entry, Kind

KINDS: Final = (sync.KIND, observed.KIND, vote.KIND, original.KIND, protocol.KIND)


def entries(*kinds: Kind) -> dict[str, Entry]:
    """Return the findings of these kinds, or of all, by id."""
    return {entry.number: entry for kind in kinds or KINDS for entry in kind.entries()}


def by_subject(*kinds: Kind) -> dict[str, list[Entry]]:
    """Group the findings of these kinds. Those with one letter stay together, under the last kind that has it."""
    found = [(kind.subject, entry) for kind in kinds for entry in kind.entries()]
    subjects = {entry.number[0]: subject for subject, entry in found}
    groups: dict[str, list[Entry]] = {kind.subject: [] for kind in kinds}
    for _, entry in found:
        groups[subjects[entry.number[0]]].append(entry)
    return groups


def ranges(*kinds: Kind) -> str:
    """Summarize the ids of these kinds."""
    return ranges_of(entries(*kinds))


def ranges_of(numbers: Iterable[str]) -> str:
    """Summarize ids: ``P01 to P27, V01 to V11``."""
    groups = [[*group] for _, group in groupby(sorted(numbers), key=lambda number: number[0])]
    return ", ".join(f"{group[0]} to {group[-1]}" if len(group) > 1 else group[0] for group in groups)
