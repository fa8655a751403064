"""Find the locks and references that a finished operation has left behind."""

from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_spec.vocabulary import ChainFlag


def unaccounted(volumes: Iterable[Volume], roots: Sequence[StoredChain], clusters: Sequence[Cluster]) -> Iterator[str]:
    """Yield the locks and unexplained references of idle volumes."""
    owned: dict[Any, int] = dict.fromkeys(roots, 1)
    for cluster in clusters:
        for _, chain in cluster.members():
            owned[chain] = owned.get(chain, 0) + cluster.refs
    for volume in volumes:
        for chain in volume.vchain.subtree():
            expected_refs = owned.get(chain, 0) + (chain is volume.super_root) + (chain is volume.vchain)
            expected_refs += bool(chain.flags & ChainFlag.MODIFIED) + bool(chain.flags & ChainFlag.UPDATE)
            if chain.locks or chain.refs != expected_refs:
                yield f"{chain.name}: {chain.locks} locks, {chain.refs} references, {expected_refs} accounted for"
