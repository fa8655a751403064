"""Refuse to commit edits that bypassed ``modify`` or ``modsync``.

The caller edits a chain's data in place, as in C, so no operation sees the edit. The commit compares only the calls
that each node has performed, and would store different data under one tid.
"""

from collections.abc import Hashable, Iterable

from icontract import ViolationError

from hammer2_cluster.original.modifying import PFS_IDENTITY
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_cluster.reference.stepping import SteppedEngine
from hammer2_cluster.store.replication.failure.failures import point_above
from hammer2_cluster.store.tree.chain import StoredChain
from hammer2_cluster.store.tree.check_codes import matches
from hammer2_cluster.store.tree.inode_data import TABLE_AT, is_direct
from hammer2_spec.vocabulary import BrefType, ChainFlag


def require_modify_before_edits(engine: SteppedEngine, client: int) -> None:
    """Raise ViolationError if a client holds an edited chain that no flush would write."""
    for root in engine.roots().values():
        for chain in root.subtree():
            is_clean = not (chain.error or chain.flags & ChainFlag.MODIFIED)
            if is_clean and chain.lock.is_held_by(client) and chain.data is not None:
                if not matches(chain.bref.methods, chain.check, chain.data):
                    raise ViolationError(f"{chain.place} was edited, but is not writable; call modify first")


def require_modsync_after_edits(engine: SteppedEngine, client: int) -> None:
    """Raise ViolationError if nodes that have performed the same calls differ in a modified element."""
    first_copies: dict[Hashable, StoredChain] = {}
    for node, digest in engine.write_digests(client).items():
        for chain in engine.failures.root(node).subtree():
            if chain.flags & ChainFlag.MODIFIED and chain.bref.type != BrefType.INDIRECT and not chain.error:
                path = () if chain.is_boundary() else (*point_above(chain), chain.bref.key)
                first = first_copies.setdefault((digest, path), chain)
                if _replicated_part(first) != _replicated_part(chain):
                    raise ViolationError(
                        f"nodes {first.hmp} and {node} differ in the data at key {chain.bref.key:#x}; "
                        "call modsync after the last edit, and edit no block table"
                    )


def require_modsync_after_a_lost_focus(clusters: Iterable[Cluster]) -> None:
    """Raise ViolationError if only the copy of a disconnected focus has an edit, which the next vote would discard."""
    for cluster in clusters:
        lost = cluster.lost_focus
        if lost is None or not lost.flags & ChainFlag.MODIFIED or lost.bref.type == BrefType.INDIRECT:
            continue
        written = [chain for _, chain in cluster.members() if chain.flags & ChainFlag.MODIFIED and not chain.error]
        if written and _replicated_part(lost) != _replicated_part(written[0]):
            raise ViolationError(f"only node {lost.hmp} has the last edit, and it has failed; call modsync first")


def _replicated_part(chain: Chain) -> Hashable:
    """Return a value that all copies of an element share. Block tables and the ids of a root belong to one node."""
    content = chain.content if isinstance(chain, StoredChain) else chain.data
    if content is None:  # it was written early, or is a mirror that is not locked
        return chain.check if isinstance(chain, StoredChain) else None
    if chain.bref.type != BrefType.INODE or is_direct(content):
        return bytes(content)
    fields = content[:TABLE_AT]
    if chain.flags & ChainFlag.PFSBOUNDARY and chain.pmp is not None:
        for part in PFS_IDENTITY:
            fields[part] = bytes(len(fields[part]))
    is_new = not chain.flags & ChainFlag.BMAPPED  # its table stays empty until the first flush
    return bytes(fields), is_new and any(content[TABLE_AT:])
