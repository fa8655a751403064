"""The limits of "on all paths", in words. The step prints them, and the manual's table of operations has them too."""

from collections.abc import Collection
from typing import Final

from hammer2_cluster.reference.operations import OPERATIONS
from hammer2_proofs.support.words import counted

MEMBERS: Final = 2
ANCESTORS: Final = 2
COUNT_MAX: Final = 2**31 - 1
"""The most references or locks."""
MODSYNC_REFS: Final = 3
"""modsync drops a failed member once for each reference, so each count is a path of its own."""


def uncovered_operations(confirmed: Collection[str]) -> list[str]:
    """Return the names of the operations that are not among these functions of contracts.toml."""
    return [
        operation.__name__
        for operation in OPERATIONS
        if f"{operation.__module__.removeprefix('hammer2_cluster.')}.{operation.__name__}" not in confirmed
    ]


def statements(confirmed: Collection[str], masters: int = MEMBERS) -> list[str]:
    """Say which inputs of the 2015 code vary, which are fixed, and which operations are left out."""
    uncovered = uncovered_operations(confirmed)
    return [
        (
            "Varied: the reference counts, flags (LOCKED too) and errors (0 to 3) of the cluster and of each chain; "
            "each chain's lock count, size and whole blockref; ddflag, the empty slots and the focus."
        ),
        (
            "Fixed everywhere: the runner is the sequential one. A cluster has at least one reference, and for modsync "
            f"at most {MODSYNC_REFS}. The focus is none or in a slot, no chain is in two slots or beyond nchains, and "
            "members have no parent. Chains have no device and no PFS, and only modsync gets loaded data. Cache "
            "indexes are 0, and no read is in progress. Flag words have the defined bits and one more. "
            "No node is marked, and no chain starts with CHAIN_DAMAGED."
        ),
        (
            "Fixed for resolve, lock, unlock, modify and modsync: all repairs. "
            f"The PFS has {counted(masters, 'master')} "
            "and no other node, and the members are inodes of 1,024 zero bytes. The cluster is not NULL. Only resolve "
            "gets late members and any pfs_nmasters. Locking or modifying a chain may fail. No exception is allowed."
        ),
        (
            f"Fixed for the other operations: all repairs or none, a cluster has at most {MEMBERS} slots, and a "
            f"lone chain at most {ANCESTORS} ancestors. The PFS is arbitrary, and members may be late. Each must raise "
            "exactly when its rule in raising.py says so."
        ),
        (
            "Not evaluated: the costly contracts of the operations, which need a log of the chain layer's calls, and "
            "the contract on the marks that a write leaves."
        ),
        f"Not covered, {len(uncovered)} of the {len(OPERATIONS)} operations: {', '.join(uncovered)}.",
    ]
