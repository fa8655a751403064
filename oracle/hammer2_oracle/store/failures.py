"""The released location of ``hammer2_cluster.api.notes``."""

from hammer2_cluster.api.notes import (
    ABSENT,
    CAUSES,
    FILE,
    UNREADABLE,
    How,
    change,
    forget,
    kept,
    remember,
    remembered,
    struck,
)

__all__ = [
    "ABSENT",
    "CAUSES",
    "FILE",
    "UNREADABLE",
    "How",
    "change",
    "forget",
    "kept",
    "remember",
    "remembered",
    "struck",
]
