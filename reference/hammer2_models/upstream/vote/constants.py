"""Constants of DragonFly BSD f875a8eec7 (2020-07-24). Error codes and cluster flags differ from those of 2015."""

from typing import Final

TOP: Final = 2**64 - 1
"""The largest key and tid. As the key of a call, it is a wildcard."""

# Node types
SLAVE: Final = 3
SOFT_SLAVE: Final = 4
SOFT_MASTER: Final = 5
MASTER: Final = 6
SUPROOT: Final = 8
VOTERS: Final = (MASTER, SUPROOT)

# Return codes
OK: Final = 0
EIO: Final = 0x1
ECHECK: Final = 0x2
"""A block does not match its check code."""
ENOENT: Final = 0x40
"""The normal end of a scan."""
EINPROGRESS: Final = 0x800
"""The vote needs more answers."""
EDEADLK: Final = 0x10000
"""The masters disagree on the version of the key."""
ESRCH: Final = 0x20000
"""The key has no quorum, and is skipped."""
NO_AGREEMENT: Final = (EINPROGRESS, EDEADLK, ESRCH)

# Slot flags
INVALID: Final = 1
FEMOD: Final = 2
NULL: Final = 4
"""The node's scan has ended. A slot with neither a chain nor this flag has yet to answer."""

# Cluster flags
LOCKED: Final = 0x4
HARD: Final = 0x300
"""WRHARD and RDHARD."""
WRHARD: Final = 0x100
RDHARD: Final = 0x200
WRSOFT: Final = 0x1000
RDSOFT: Final = 0x2000
NOSOFT: Final = 0x8000
MSYNCED: Final = 0x10000
SSYNCED: Final = 0x20000
ZFLAGS: Final = HARD | WRSOFT | RDSOFT | MSYNCED | SSYNCED

# Chains
INODE: Final = 1
PFSBOUNDARY: Final = 0x400000
"""The flag of a chain that is the root of a PFS."""

# Modes of collect
NOWAIT: Final = 1
WAITALL: Final = 2
