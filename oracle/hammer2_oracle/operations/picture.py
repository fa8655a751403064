"""Draw clusters and chains as text, one per line. A star marks the focus."""

from collections.abc import Iterable
from enum import IntEnum
from typing import Final

from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_oracle.terminal.words import counted
from hammer2_spec.vocabulary import BrefType, ChainFlag, ClusterFlag, Lookup, Modify, PfsType, Resolve, names_of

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
    return names_of(value, vocabulary) if field == "flags" and vocabulary else []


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
        f"{' '.join(names_of(chain.flags, ChainFlag)) or 'no flags'}, "
        f"{'no data' if chain.data is None else 'data'}, parent {None if chain.parent is None else chain.parent.id}"
    )


def draw(clusters: Iterable[Cluster]) -> list[str]:
    """Draw clusters, then their chains."""
    clusters = list(clusters)
    chains = {item.chain.id: item.chain for cluster in clusters for item in cluster.array if item.chain is not None}
    return [draw_cluster(cluster) for cluster in clusters] + [draw_chain(chains[n]) for n in sorted(chains)]
