"""Verification: the lifter, the proofs, the model checkers and mutation testing.

The package exports nothing itself. Its entry points are ``proving`` (all proof obligations), ``smt.lift`` (Python to
z3), ``smt.obligations`` (the solvers) and ``explorer`` (the model checker).
"""

from hammer2_cluster._compat import install_aliases
from hammer2_proofs._aliases import MOVED

install_aliases(__name__, MOVED)

__all__: list[str] = []
