"""The released location of ``unaccounted``."""

from hammer2_cluster.store.tree.references import unaccounted

__all__ = ["unaccounted"]
