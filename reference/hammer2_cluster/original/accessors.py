"""Accessors of a cluster, and flag updates on all of its chains (L118-238, L1254-1276).

All except setflush only touch memory, so they are plain functions. With the repair isolated_errors, a chain that has an
error counts as absent, and so does one on a marked node.
"""

from collections.abc import Callable, Iterable
from dataclasses import replace

from hammer2_cluster.core.contracts import ensure, require, snapshot
from hammer2_cluster.core.outcomes import deref, kkassert
from hammer2_cluster.original.contracts import (
    SEQUENTIAL,
    operation,
    requires_a_focus,
)
from hammer2_cluster.original.elements import own_error
from hammer2_cluster.original.locking import error_of, focus_of
from hammer2_cluster.original.membership import writable_at_once
from hammer2_cluster.original.objects import Blockref, Chain, Cluster
from hammer2_cluster.original.runner import Runner, reach
from hammer2_spec import cluster_rules as rules
from hammer2_spec.effects import accessors as effects
from hammer2_spec.effects import writing
from hammer2_spec.quorum_rules import ACCEPTANCE
from hammer2_spec.semantics import REPAIRED, Semantics
from hammer2_spec.vocabulary import OFF_MASK_RADIX, ChainFlag, enc_check


def _members(cluster: Cluster, semantics: Semantics) -> list[Chain]:
    if semantics.isolated_errors:
        return [chain for i, chain in cluster.members() if error_of(semantics, cluster, i, chain) == 0]
    return [chain for _, chain in cluster.members()]


def _change_chains(cluster: Cluster, slots: Iterable[int], change: Callable[[Chain], None]) -> None:
    """Change the chains in these slots, and the client's copy of a focus that has disconnected."""
    reach(cluster, lambda i: change(deref(cluster.array[i].chain)), slots)
    if cluster.lost_focus is not None:
        change(cluster.lost_focus)


def _change_flags(cluster: Cluster, added: int, removed: int, semantics: Semantics) -> None:
    def change(chain: Chain) -> None:
        if not (semantics.isolated_errors and own_error(semantics, chain)):
            chain.flags = chain.flags & ~removed | added

    marked = cluster.pmp.behind if semantics.isolated_errors and semantics.marked_nodes and cluster.pmp else ()
    _change_chains(cluster, [i for i in range(cluster.nchains) if i not in marked], change)


@ensure(effects.the_result_is_1_if_a_member_has_another_size)
def need_resize(cluster: Cluster | None, bytes: int, semantics: Semantics = REPAIRED) -> int:
    """Return 1 if any present chain's size differs from ``bytes`` (signed 32-bit), else 0 (L118-133).

    Implements hammer2_cluster_need_resize.

    Args:
        cluster: the cluster.
        bytes: the size to compare with.
        semantics: the repairs in force.

    Raises:
        NullDereference: the cluster is NULL.
    """
    unsigned = bytes & 0xFFFFFFFF  # C compares the int with a u_int (L129)
    return int(any(chain.bytes != unsigned for chain in _members(deref(cluster), semantics)))


@requires_a_focus
@ensure(effects.the_result_is_the_type_of_the_focus)
def type(cluster: Cluster | None) -> int:
    """Return the focus's BrefType (L135-139).

    Implements hammer2_cluster_type.

    Args:
        cluster: a cluster with a focus.

    Raises:
        NullDereference: the cluster is NULL, or has no focus.
    """
    return focus_of(cluster).bref.type


@requires_a_focus
@ensure(effects.the_result_is_1_if_the_focus_is_modified)
def modified(cluster: Cluster | None) -> int:
    """Return 1 if the focus is MODIFIED, else 0 (L141-145).

    Implements hammer2_cluster_modified.

    Args:
        cluster: a cluster with a focus.

    Raises:
        NullDereference: the cluster is NULL, or has no focus.
    """
    return int(bool(focus_of(cluster).flags & ChainFlag.MODIFIED))


@requires_a_focus
@ensure(effects.the_result_is_a_copy_of_the_focused_blockref_without_its_offset)
def bref(cluster: Cluster | None) -> Blockref:
    """Return a copy of the focus's blockref with the size radix but without the per-node media offset (L147-159).

    Implements hammer2_cluster_bref.

    Args:
        cluster: a cluster with a focus.

    Raises:
        NullDereference: the cluster is NULL, or has no focus.
    """
    focus = focus_of(cluster)
    return replace(focus.bref, data_off=focus.bref.data_off & OFF_MASK_RADIX)


@ensure(effects.the_result_is_the_unlinked_flag_of_any_member)
def isunlinked(cluster: Cluster | None, semantics: Semantics = REPAIRED) -> int:
    """Return the UNLINKED bit (8) if any present chain has it, else 0 (L161-181). The cluster need not be locked.

    Implements hammer2_cluster_isunlinked.

    Args:
        cluster: the cluster.
        semantics: the repairs in force.

    Raises:
        NullDereference: the cluster is NULL.
    """
    is_unlinked = any(chain.flags & ChainFlag.UNLINKED for chain in _members(deref(cluster), semantics))
    return ChainFlag.UNLINKED if is_unlinked else 0


@snapshot(effects.chain_flags, name="flags")
@snapshot(effects.counted_members, name="counted")
@ensure(effects.each_member_gains_exactly_these_flags)
def set_chainflags(cluster: Cluster | None, flags: int, semantics: Semantics = REPAIRED) -> None:
    """Set flags (unsigned 32-bit) on every present chain (L183-194).

    Implements hammer2_cluster_set_chainflags.

    Args:
        cluster: the cluster.
        flags: ChainFlag bits.
        semantics: the repairs in force.

    Raises:
        NullDereference: the cluster is NULL.
    """
    _change_flags(deref(cluster), flags, 0, semantics)


@snapshot(effects.chain_flags, name="flags")
@snapshot(effects.counted_members, name="counted")
@ensure(effects.each_member_loses_exactly_these_flags)
def clr_chainflags(cluster: Cluster | None, flags: int, semantics: Semantics = REPAIRED) -> None:
    """Clear flags (unsigned 32-bit) on every present chain (L196-207).

    Implements hammer2_cluster_clr_chainflags.

    Args:
        cluster: the cluster.
        flags: ChainFlag bits.
        semantics: the repairs in force.

    Raises:
        NullDereference: the cluster is NULL.
    """
    _change_flags(deref(cluster), 0, flags, semantics)


@require(rules.is_referenced, "a referenced cluster")
@snapshot(effects.chain_flags, name="flags", needs=SEQUENTIAL)
@snapshot(lambda on, cluster: effects.counted_members(cluster, on.semantics), name="counted", needs=SEQUENTIAL)
@ensure(effects.each_member_is_marked_for_the_flush, needs=SEQUENTIAL)
@operation
async def setflush(on: Runner, cluster: Cluster | None) -> None:
    """Schedule every present chain for the next flush (L209-220).

    Implements hammer2_cluster_setflush.

    Args:
        on: the runner.
        cluster: a referenced cluster.

    Raises:
        NullDereference: the cluster is NULL.
    """
    cluster = deref(cluster)
    items = cluster.array

    async def setflush_member(i: int) -> None:
        if on.semantics.isolated_errors and error_of(on.semantics, cluster, i, deref(items[i].chain)):
            return
        on.chains.setflush(deref(items[i].chain))

    await on.tell(cluster, setflush_member)


@snapshot(effects.methods, name="methods")
@snapshot(writing.rejected_members, name="rejected")
@ensure(effects.each_writable_member_has_the_check_and_keeps_its_compression)
@ensure(writing.only_accepted_members_are_written, needs=ACCEPTANCE)
@operation
def setmethod_check(on: Runner, cluster: Cluster | None, check_algo: int) -> None:
    """Set the check algorithm (the low four bits of check_algo) of every present chain (L222-238).

    When repaired, only writable chains are changed.

    Implements hammer2_cluster_setmethod_check.

    Args:
        on: the runner.
        cluster: a modified cluster.
        check_algo: a value of Check.

    Raises:
        KernelAssert: L233 at the first chain that is not MODIFIED, after changing the earlier ones.
        NullDereference: the cluster is NULL.
    """
    cluster = deref(cluster)

    def change(chain: Chain) -> None:
        kkassert(chain.flags & ChainFlag.MODIFIED, "L233")
        chain.bref.methods = chain.bref.methods & ~enc_check(-1) | enc_check(check_algo)

    _change_chains(cluster, writable_at_once(on, cluster), change)
