"""The effects of from_chain, ref, drop, wait and copy."""

from hammer2_spec.original.cluster_rules import ChainView, ClusterView, RunnerView, chains_of, members_of, own_error
from hammer2_spec.original.effects.entry import Call, Old
from hammer2_spec.vocabulary import BrefType, ClusterFlag


def is_derived(new: ClusterView, source: ClusterView) -> bool:
    """Return whether a new cluster has one reference, and the PFS and number of slots of its source."""
    return new.refs == 1 and new.pmp is source.pmp and new.nchains == source.nchains


def has_its_ddflag(cluster: ClusterView) -> bool:
    """Return whether ddflag is 1 for inodes, and 0 for other elements."""
    return all(cluster.ddflag == (chain.bref.type == BrefType.INODE) for chain in chains_of(cluster))


def the_chain_is_the_focus_and_the_only_member(chain: ChainView, result: ClusterView) -> bool:
    """The cluster has the chain's PFS, and takes over the caller's reference."""
    has_one_slot = result.nchains == 1 and chains_of(result) == [chain]
    return has_one_slot and result.focus is chain and result.pmp is chain.pmp and result.refs == 1


def only_a_chain_without_an_error_gives_access(on: RunnerView, chain: ChainView, result: ClusterView) -> bool:
    """The cluster has the chain's error, and counts as synchronized."""
    error = own_error(on.semantics, chain)
    access = 0 if error else ClusterFlag.RDHARD | ClusterFlag.WRHARD
    others = ClusterFlag.LOCKED | ClusterFlag.MSYNCED | ClusterFlag.SSYNCED
    return result.error == error and result.flags == access | others


def ddflag_marks_an_inode(result: ClusterView) -> bool:
    """It is 0 for any other chain."""
    return has_its_ddflag(result)


def refs(cluster: ClusterView) -> int:
    """Return the cluster's references."""
    return cluster.refs


def one_reference_is_added(cluster: ClusterView, OLD: Old) -> bool:
    """By conservation, each member gets one too (C21)."""
    return bool(cluster.refs == OLD.refs + 1)


def one_reference_is_released(cluster: ClusterView, OLD: Old) -> bool:
    """By conservation, each member loses one too (C22)."""
    return bool(cluster.refs == OLD.refs - 1)


def the_focus_stays_until_the_cluster_is_freed(cluster: ClusterView, OLD: Old) -> bool:
    """A freed cluster has none."""
    return cluster.focus is (OLD.focus if cluster.refs > 0 else None)


def the_caller_sleeps_on_the_focus_for_one_tick(cluster: ClusterView, OLD: Old) -> bool:
    """It sleeps once."""
    return OLD.entry.calls("tsleep") == [Call("tsleep", cluster.focus, (1,))]


def the_copy_is_an_unresolved_cluster_of_the_same_pfs(ocluster: ClusterView, result: ClusterView) -> bool:
    """It has one reference, and no lock, flag, focus or error."""
    return is_derived(result, ocluster) and result.flags == 0 and result.error == 0 and result.focus is None


def the_copy_has_the_same_members(ocluster: ClusterView, result: ClusterView) -> bool:
    """Each chain is in the same slot."""
    return members_of(result) == members_of(ocluster)


def the_copy_has_the_same_ddflag(ocluster: ClusterView, result: ClusterView) -> bool:
    """It holds the same kind of element."""
    return result.ddflag == ocluster.ddflag
