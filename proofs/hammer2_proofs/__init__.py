"""Verification: the lifter, the proofs, the model checkers and mutation testing.

The public module is ``proving``, with all proof obligations. It is not imported here, because it is slow to load.
"""

from hammer2_proofs._aliases import MOVED, RENAMED
from hammer2_spec._compat import install_aliases

install_aliases(__name__, MOVED, RENAMED)

__all__ = ["proving"]
