"""The assumptions that the replication may make about the trees of a cluster."""

from enum import Enum, auto

from hammer2_spec.semantics import REPAIRED, Semantics


class Content(Enum):
    """The writer of the trees. The copy's rule for the same element, in ``sameness``, depends on it."""

    FILES = auto()
    """The store's filesystem. It keeps its records at reserved keys and a file's id in its inode. Each snapshot starts
    as a version of the live root, and its root has the tid of its last change."""
    ANY_TREE = auto()
    """Any calls of the 33 operations. The keys and the bytes of the inodes are the caller's, and prove nothing."""

    def repairs(self, semantics: Semantics = REPAIRED) -> Semantics:
        """Return the repairs with which this writer runs the operations.

        The store's filesystem does not need F52, which costs a round trip for each insertion. It gives a new tid to
        each inode whose elements it changes, and a refusal discards its whole transaction.
        """
        return semantics._replace(modified_parents=False) if self is Content.FILES else semantics
