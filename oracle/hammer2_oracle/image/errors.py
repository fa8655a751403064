"""The two ways in which reading an image fails."""

from dataclasses import dataclass

from hammer2_models.upstream.vote.constants import OK
from hammer2_oracle.image.layout import KEY_END, Blockref


class ImageError(Exception):
    """The file is not a supported image, or lacks the requested PFS or path."""


@dataclass(eq=False)
class Damage(Exception):
    """A part of an image cannot be trusted. Walks yield it and continue; reads raise it."""

    place: str
    """The slots that lead to the blockref, such as ``sroot[0]/1/3``, or ``header[2]``, or ``partition 2``."""
    reason: str
    ref: Blockref | None = None
    keys: range = range(KEY_END)
    """The keys of the enclosing inode that are in doubt."""
    error: int = OK
    """The error that a node would report to the vote. A wrong block with a valid check code has none."""

    def __str__(self) -> str:
        block = f" ({self.ref.type_name} at {self.ref.offset:#x})" if self.ref else ""
        return f"{self.place}{block}: {self.reason}"
