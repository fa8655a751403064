"""Draw clusters and chains as text, one per line. A star marks the focus."""

from collections.abc import Iterable, Mapping
from enum import IntEnum
from typing import Final

from hammer2_cluster.original.modifying import INODE_OP_FLAGS
from hammer2_cluster.original.objects import Chain, Cluster, Pfs
from hammer2_proofs.support.words import counted
from hammer2_spec.breach import flags_text
from hammer2_spec.vocabulary import (
    BrefFlag,
    BrefType,
    ChainFlag,
    ClusterFlag,
    Lookup,
    Modify,
    OpFlag,
    PfsType,
    Resolve,
    names_of,
)

FLAGS_OF: Final[dict[str, type[IntEnum]]] = {
    "clusters": ClusterFlag,
    "chains": ChainFlag,
    "lookup": Lookup,
    "next": Lookup,
    "modify": Modify,
}
"""The flags of a call, an operation or a part of the state, by a word in its name."""


def flag_names(owner: str, field: str, value: int) -> list[str]:
    """Name the bits of a field of ``owner``, if it is a word of known flags."""
    if field == "how":
        mode = value & Resolve.MASK
        return [name_of(mode, Resolve).upper(), *names_of(value & ~Resolve.MASK, Resolve)]
    vocabulary = next((flags for word, flags in FLAGS_OF.items() if word in owner), None)
    return flags_text(value, vocabulary).split() if field == "flags" and vocabulary and value else []


def name_of(number: int, vocabulary: type[IntEnum]) -> str:
    """Return a constant's name in lower case, or the number if it has none."""
    return vocabulary(number).name.lower() if number in set(vocabulary) else str(number)


def draw_member(cluster: Cluster, i: int) -> str:
    """Draw a slot, such as ``*1 master chain 4 tid 7 error 2``."""
    chain = cluster.array[i].chain
    if chain is None:
        return f"{i} -"
    kind = "" if cluster.pmp is None else name_of(cluster.pmp.pfs_types[i], PfsType) + " "
    error = f" error {chain.error}" if chain.error else ""
    star = "*" if chain is cluster.focus else ""
    return f"{star}{i} {kind}chain {chain.id} tid {chain.bref.mirror_tid}{error}"


def draw_cluster(cluster: Cluster) -> str:
    """Draw a cluster."""
    focus = cluster.focus
    strange = focus is not None and all(focus is not item.chain for item in cluster.array)
    head = (
        f"cluster {cluster.id}: refs {cluster.refs}, {' '.join(names_of(cluster.flags, ClusterFlag)) or 'no flags'}"
        f", {counted(cluster.pmp.pfs_nmasters, 'master') if cluster.pmp else 'no pfs'}"
        f"{f', marked nodes {sorted(cluster.pmp.behind)}' if cluster.pmp and cluster.pmp.behind else ''}"
        f"{f', error {cluster.error}' if cluster.error else ''}"
        f"{f', focus on chain {focus.id} (not a member)' if focus is not None and strange else ''}"
    )
    return head + "".join(f" | {draw_member(cluster, i)}" for i in range(cluster.nchains))


def draw_chain(chain: Chain) -> str:
    """Draw a chain."""
    bref = chain.bref
    return (
        f"chain {chain.id}: {name_of(bref.type, BrefType)} key {bref.key:#x}/{bref.keybits}, {chain.bytes} bytes, "
        f"tid {bref.mirror_tid}, refs {chain.refs}, locks {chain.locks}, error {chain.error}, "
        f"{flags_text(chain.flags, ChainFlag) if chain.flags else 'no flags'}, "
        f"{'no data' if chain.data is None else 'data'}, parent {None if chain.parent is None else chain.parent.id}"
    )


def draw(clusters: Iterable[Cluster]) -> list[str]:
    """Draw clusters, then their chains."""
    clusters = list(clusters)
    chains = {item.chain.id: item.chain for cluster in clusters for item in cluster.array if item.chain is not None}
    return [draw_cluster(cluster) for cluster in clusters] + [draw_chain(chains[n]) for n in sorted(chains)]


def draw_with_ancestors(clusters: Mapping[str, Cluster], chains: Iterable[Chain] = ()) -> list[str]:
    """Draw all that a contract reads: the clusters under their names, their PFSs, and each chain up to its root."""
    lines = [f"{name} = {draw_cluster(cluster)}; ddflag {cluster.ddflag}" for name, cluster in clusters.items()]
    lines += dict.fromkeys(_draw_pfs(cluster.pmp) for cluster in clusters.values() if cluster.pmp)
    drawn: set[Chain] = set()
    for member in (*chains, *(item.chain for cluster in clusters.values() for item in cluster.array)):
        chain = member
        while chain is not None and chain not in drawn:
            drawn.add(chain)
            chain = chain.parent
    return lines + [_draw_chain_in_full(chain) for chain in sorted(drawn, key=lambda chain: chain.id)]


def _draw_pfs(pfs: Pfs) -> str:
    roles = ", ".join(f"{slot} {name_of(role, PfsType)}" for slot, role in enumerate(pfs.pfs_types) if role)
    return f"PFS {pfs.id}: pfs_nmasters {pfs.pfs_nmasters}, nodes {roles}"


def _draw_chain_in_full(chain: Chain) -> str:
    parts = [draw_chain(chain), f"node {chain.hmp}", f"PFS {chain.pmp and chain.pmp.id}"]
    if chain.bref.flags & BrefFlag.PFSROOT:
        parts.append("bflags PFSROOT")
    op_flags = chain.data[INODE_OP_FLAGS] if chain.data and chain.bref.type == BrefType.INODE else 0
    if op_flags & (OpFlag.DIRECTDATA | OpFlag.PFSROOT):
        parts.append(f"op_flags {flags_text(op_flags, OpFlag)}")
    return ", ".join(parts)
