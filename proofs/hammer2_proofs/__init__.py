"""Verification: the lifter, the proofs, the model checkers and mutation testing.

The public modules are ``original.interleavings``, the state machine of the cluster layer, and ``proving``, with all
proof obligations. They are not imported here, because they are slow to load.
"""

from hammer2_proofs._aliases import MOVED, RENAMED, SPLIT
from hammer2_spec._compat import install_aliases

install_aliases(__name__, MOVED, RENAMED, SPLIT)

__all__ = ["interleavings", "original", "proving"]  # the first is a released alias
