"""The interface between the calls of a filesystem, such as those of callers.py, and the code around them."""

from typing import Protocol

from hammer2_plain.structures import Below, Cluster


class Refused(Exception):
    """A call has failed. In C, it jumps to the code that unlocks its clusters, and returns an error."""


class Filesystem(Below, Protocol):
    """The chain layer, and the inodes in memory.

    Each inode keeps an unlocked cluster, which all threads share. That cluster has a member on every unmarked node.
    """

    root: Cluster
    """The kept cluster of the PFS's root."""
    super_roots: Cluster
    """The kept cluster of the super-roots. Its slots are in the order of the devices."""

    def place_of(self, inode: Cluster) -> tuple[Cluster, int]:
        """Return the kept cluster of an inode's directory, and its key there. A deleted inode keeps its last place.

        The place changes only under an exclusive guard of that directory.
        """
