"""Read, verify and compare real HAMMER2 images. See docs/reference/image.md."""

from hammer2_oracle.image.comparison import Comparison, Difference, compare
from hammer2_oracle.image.errors import Damage, ImageError
from hammer2_oracle.image.integrity import Finding, FsckReport, fsck
from hammer2_oracle.image.partitions import Location
from hammer2_oracle.image.pfs import Entry, Lost, Pfs
from hammer2_oracle.image.reader import Image

__all__ = [
    "Comparison",
    "Damage",
    "Difference",
    "Entry",
    "Finding",
    "FsckReport",
    "Image",
    "ImageError",
    "Location",
    "Lost",
    "Pfs",
    "compare",
    "fsck",
]
