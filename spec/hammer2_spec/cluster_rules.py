"""Invariants of a cluster that claims C10-C71 require of the operations.

The operations' contracts and their checker call these by name, and the checker prints the docstring of a violated one.
``quorum_rules`` has the rules of the vote, and ``effects`` those of each operation's result.

The ``View`` classes describe the implementation's objects, which the specification does not import. ``array`` holds the
slots, of which the first ``nchains`` are in use. ``owes`` counts the replies that a slot's node has yet to send.
"""
# ruff: noqa: D102 - the fields mean what they mean in hammer2_cluster.original.objects

from collections.abc import Collection, Sequence
from typing import Final, Protocol

from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import CHAIN_DAMAGED, CLUSTER_RDOK, CLUSTER_WROK, BrefType, ChainFlag, ClusterFlag, Error

_MAX_DEPTH: Final = 64
"""Block tables nest at most once for each bit of a key."""


class BlockrefView(Protocol):
    """The fields of a blockref that the invariants read."""

    @property
    def type(self) -> int: ...
    @property
    def key(self) -> int: ...
    @property
    def keybits(self) -> int: ...
    @property
    def flags(self) -> int: ...
    @property
    def methods(self) -> int: ...
    @property
    def mirror_tid(self) -> int: ...
    @property
    def data_off(self) -> int: ...


class ChainView(Protocol):
    """The fields of a chain that the invariants read."""

    @property
    def id(self) -> int: ...
    @property
    def bref(self) -> BlockrefView: ...
    @property
    def bytes(self) -> int: ...
    @property
    def flags(self) -> int: ...
    @property
    def error(self) -> int: ...
    @property
    def refs(self) -> int: ...
    @property
    def locks(self) -> int: ...
    @property
    def data(self) -> bytearray | None: ...
    @property
    def parent(self) -> "ChainView | None": ...
    @property
    def hmp(self) -> int | None: ...
    @property
    def pmp(self) -> "PfsView | None": ...


class ItemView(Protocol):
    """A member slot."""

    @property
    def chain(self) -> ChainView | None: ...
    @property
    def owes(self) -> int: ...


class PfsView(Protocol):
    """The nodes of a filesystem."""

    @property
    def id(self) -> int: ...
    @property
    def pfs_types(self) -> Sequence[int]: ...
    @property
    def pfs_nmasters(self) -> int: ...
    @property
    def behind(self) -> Collection[int]: ...


class ClusterView(Protocol):
    """The fields of a cluster that the invariants read."""

    @property
    def id(self) -> int: ...
    @property
    def refs(self) -> int: ...
    @property
    def flags(self) -> int: ...
    @property
    def nchains(self) -> int: ...
    @property
    def ddflag(self) -> int: ...
    @property
    def error(self) -> int: ...
    @property
    def focus(self) -> ChainView | None: ...
    @property
    def lost_focus(self) -> ChainView | None: ...
    @property
    def array(self) -> Sequence[ItemView]: ...
    @property
    def pmp(self) -> PfsView | None: ...


class RunnerView(Protocol):
    """The environment of an operation."""

    @property
    def semantics(self) -> Semantics: ...


def chains_of(cluster: ClusterView) -> list[ChainView]:
    """Return the chains in the member slots. A member whose reply is pending counts as absent."""
    return [item.chain for item in cluster.array[: cluster.nchains] if item.chain is not None and not item.owes]


def members_of(cluster: ClusterView) -> dict[int, ChainView]:
    """Return the same chains as ``chains_of``, by slot."""
    slots = enumerate(cluster.array[: cluster.nchains])
    return {slot: item.chain for slot, item in slots if item.chain is not None and not item.owes}


def is_same_pfs(one: PfsView | None, other: PfsView | None) -> bool:
    """Return whether two records describe one filesystem. Each client of the store has its own, with its own marks."""
    return one is other or (one is not None and other is not None and one.id == other.id)


def marked_slots(semantics: Semantics, cluster: ClusterView) -> Collection[int]:
    """Return the slots of the marked nodes. A mark counts as the error INCOMPLETE of a member without another one."""
    return cluster.pmp.behind if semantics.marked_nodes and cluster.pmp is not None else ()


def is_damaged(semantics: Semantics, chain: ChainView) -> bool:
    """Return whether the chain's element has the flag of a failed write."""
    return semantics.marked_nodes and owner_of(chain).flags & CHAIN_DAMAGED != 0


def own_error(semantics: Semantics, chain: ChainView) -> int:
    """Return a chain's error. Damage counts as the error INCOMPLETE of a chain without another one."""
    return chain.error or (Error.INCOMPLETE if is_damaged(semantics, chain) else 0)


def error_free_members(semantics: Semantics, cluster: ClusterView) -> dict[int, ChainView]:
    """Return the members that have neither an error nor a mark."""
    marked = marked_slots(semantics, cluster)
    members = members_of(cluster).items()
    return {slot: chain for slot, chain in members if own_error(semantics, chain) == 0 and slot not in marked}


def focus_of(cluster: ClusterView) -> ChainView | None:
    """Return the focus or, if its node has disconnected since the last vote, the client's copy of it."""
    return cluster.focus or cluster.lost_focus


def owner_of(chain: ChainView) -> ChainView:
    """Return the inode above a block table, and any other chain itself."""
    for _ in range(_MAX_DEPTH):  # bounded, because a recorded trace may contain a cycle of parents
        if chain.parent is None or chain.bref.type != BrefType.INDIRECT:
            break
        chain = chain.parent
    return chain


def has_a_focus(cluster: ClusterView | None) -> bool:
    """The cluster is not NULL, and its last vote has chosen a member."""
    return cluster is not None and focus_of(cluster) is not None


def is_locked(cluster: ClusterView) -> bool:
    """The cluster is flagged LOCKED."""
    return cluster.flags & ClusterFlag.LOCKED != 0


def is_not_locked(cluster: ClusterView) -> bool:
    """The cluster is not flagged LOCKED."""
    return not is_locked(cluster)


def is_referenced(cluster: ClusterView) -> bool:
    """The cluster has a reference (C22)."""
    return cluster.refs > 0


def is_unlocked_before_its_last_reference_is_dropped(cluster: ClusterView) -> bool:
    """A lock is not left behind by dropping the last reference of a locked cluster that has members (C22)."""
    return cluster.refs > 1 or is_not_locked(cluster) or not has_members(cluster)


def is_a_copy(cluster: ClusterView) -> bool:
    """The cluster is not an inode's own template, which is never locked (L353)."""
    return cluster.flags & ClusterFlag.INODE == 0


def the_focus_is_none_or_a_member(cluster: ClusterView) -> bool:
    """The focus is none, or one of the cluster's own chains (C30)."""
    return cluster.focus is None or cluster.focus in chains_of(cluster)


def an_unlocked_cluster_has_no_focus(cluster: ClusterView) -> bool:
    """Locking sets the focus and unlocking clears it (C25, C30)."""
    return is_locked(cluster) or cluster.focus is None


def no_slot_holds_a_released_chain(cluster: ClusterView) -> bool:
    """Every chain in a slot is referenced at least as often as the cluster (C21, C22), slots beyond nchains too."""
    return not [item for item in cluster.array if item.chain is not None and item.chain.refs < cluster.refs]


def slots_beyond_nchains_are_empty(cluster: ClusterView) -> bool:
    """There are no members beyond nchains."""
    return not [item for item in cluster.array[cluster.nchains :] if item.chain is not None]


def what_is_locked_holds_its_chains_locked(cluster: ClusterView) -> bool:
    """All chains of a locked cluster are locked (C30)."""
    return not is_locked(cluster) or all(chain.locks > 0 for chain in chains_of(cluster))


def without_an_error_there_is_a_focus_without_error(cluster: ClusterView) -> bool:
    """A cluster without an error has an error-free focus (C33, C35)."""
    return cluster.error != 0 or (cluster.focus is not None and cluster.focus.error == 0)


def can_be_read(cluster: ClusterView) -> bool:
    """The cluster can be read, as hammer2_cluster_rdok() tests (C41)."""
    return cluster.flags & CLUSTER_RDOK != 0


def can_be_written(cluster: ClusterView) -> bool:
    """The cluster can be written, as hammer2_cluster_wrok() tests (C41)."""
    return cluster.flags & CLUSTER_WROK != 0


def an_error_grants_no_access(cluster: ClusterView) -> bool:
    """A cluster that is locked and has an error can be neither read nor written (C33, C41)."""
    return cluster.error == 0 or is_not_locked(cluster) or not (can_be_read(cluster) or can_be_written(cluster))


def the_focus_is_modified(cluster: ClusterView) -> bool:
    """The focus is MODIFIED and error-free; a resize may have discarded its data (C50)."""
    focus = focus_of(cluster)
    return focus is not None and focus.error == 0 and focus.flags & ChainFlag.MODIFIED != 0


def the_focus_can_be_written(cluster: ClusterView) -> bool:
    """The focus is MODIFIED and error-free, and its data is loaded (C52)."""
    focus = focus_of(cluster)
    return the_focus_is_modified(cluster) and focus is not None and focus.data is not None


def members_agree_on_what_they_found(cluster: ClusterView) -> bool:
    """All members have the same type, key, keybits and size (C63)."""
    return (
        len({(chain.bref.type, chain.bref.key, chain.bref.keybits, chain.bytes) for chain in chains_of(cluster)}) <= 1
    )


def has_members(cluster: ClusterView) -> bool:
    """At least one slot holds a chain."""
    return bool(chains_of(cluster))


def has_or_has_lost_members(cluster: ClusterView) -> bool:
    """At least one slot holds a chain, unless the members' nodes have disconnected since the last vote."""
    return has_members(cluster) or cluster.lost_focus is not None


def access_needs_a_focus(cluster: ClusterView) -> bool:
    """A cluster without a focus is neither readable nor writable (C25, C41)."""
    return focus_of(cluster) is not None or not (can_be_read(cluster) or can_be_written(cluster))
