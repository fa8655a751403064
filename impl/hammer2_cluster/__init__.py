"""What runs: the cluster layer, decision and operations, named after the original."""

from hammer2_cluster._aliases import MOVED
from hammer2_cluster._compat import install_aliases

install_aliases(__name__, MOVED)
