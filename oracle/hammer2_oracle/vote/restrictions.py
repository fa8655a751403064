"""The restrictions of the profiles, which ``conform``, the C tables and ``check`` of vectors name alike."""

from typing import Final

from hammer2_oracle.terminal.restrictions import Restriction

ONE_NODE: Final = Restriction("one master and no flags, so no quorum is tested", "--profile one-node")
SYNCHRONOUS: Final = Restriction("only scans whose nodes finish first", "--profile synchronous")
BY_LABEL: Final = {restriction.option: [restriction] for restriction in (ONE_NODE, SYNCHRONOUS)}
"""A vector has the option of its profile as its label ``k``."""
