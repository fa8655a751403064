"""The restrictions of a run of ``prove``, for its last line and its JSON."""

from collections.abc import Iterable
from typing import Any, NamedTuple


class Restriction(NamedTuple):
    """Something that a run did not check."""

    what: str
    option: str | None = None
    """The option that chose or accepts it. None if it needs none."""
    accepted: bool = True

    def __str__(self) -> str:
        if not self.accepted:
            return f"{self.what}; to accept that, use {self.option}"
        return f"{self.what} ({self.option})" if self.option else self.what


def restrictions_json(restrictions: Iterable[Restriction]) -> list[dict[str, Any]]:
    """Return the value of the JSON key ``restrictions``."""
    return [restriction._asdict() for restriction in restrictions]
