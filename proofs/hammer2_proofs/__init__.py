"""Why it holds: the lifter, the proofs, and the exhaustive enumeration and exploration."""

from hammer2_cluster._compat import install_aliases
from hammer2_proofs._aliases import MOVED

install_aliases(__name__, MOVED)
