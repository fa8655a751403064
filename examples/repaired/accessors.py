"""Read the focus, and read or set the flags of the members."""

from dataclasses import replace

from structures import Below, Blockref, Chain, Cluster
from vote import usable

from hammer2_spec.vocabulary import CLUSTER_WROK, OFF_MASK_RADIX, ChainFlag


def type(cluster: Cluster) -> int:
    """Return the BrefType of the focus."""
    return cluster.member(cluster.focus).bref.type


def modified(cluster: Cluster) -> int:
    """Return 1 if the focus is modified, and otherwise 0."""
    return int(cluster.member(cluster.focus).flags & ChainFlag.MODIFIED != 0)


def bref(cluster: Cluster) -> Blockref:
    """Return a copy of the focus's blockref, without the offset, which differs between nodes."""
    own = cluster.member(cluster.focus).bref
    return replace(own, data_off=own.data_off & OFF_MASK_RADIX)


def rdata(cluster: Cluster) -> bytearray | None:
    """Return the data of the focus, for reading."""
    return cluster.member(cluster.focus).data


def wdata(cluster: Cluster) -> bytearray | None:
    """Return the data of the focus, for an edit between ``modify`` and ``modsync``."""
    if not modified(cluster):
        raise ValueError("the cluster must be modified first")
    return cluster.member(cluster.focus).data


def sound_members(cluster: Cluster) -> list[Chain]:
    """F45: a member with an error is neither consulted nor changed."""
    chains = []
    for chain in cluster.members().values():
        if not chain.error:
            chains.append(chain)
    return chains


def need_resize(cluster: Cluster, bytes: int) -> int:
    """Return 1 if a member has another size, and otherwise 0."""
    for chain in sound_members(cluster):
        if chain.bytes != bytes % 2**32:
            return 1
    return 0


def isunlinked(cluster: Cluster) -> int:
    """Return ChainFlag.UNLINKED if a member has that flag, and otherwise 0."""
    flags = 0
    for chain in sound_members(cluster):
        flags |= chain.flags
    return flags & ChainFlag.UNLINKED


def set_chainflags(cluster: Cluster, flags: int) -> None:
    """Set flags of the members."""
    for chain in sound_members(cluster):
        chain.flags |= flags


def clr_chainflags(cluster: Cluster, flags: int) -> None:
    """Clear flags of the members."""
    for chain in sound_members(cluster):
        chain.flags &= ~flags


def setflush(below: Below, cluster: Cluster) -> None:
    """Mark the members for the next flush."""
    for chain in sound_members(cluster):
        below.chain_setflush(chain)


def setmethod_check(cluster: Cluster, check_algo: int) -> None:
    """Set the check algorithm of a modified cluster. It is the upper half of the methods byte."""
    for slot in usable(cluster, CLUSTER_WROK):  # F20: only writable members are written
        own = cluster.member(slot).bref
        own.methods = (check_algo & 0x0F) << 4 | own.methods & 0x0F
