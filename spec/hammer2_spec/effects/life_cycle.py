"""The effects of from_chain, ref, drop, wait and copy."""

from hammer2_spec.breach import Breach, Holds, Stage, chain_text, equal, error_text, flags_text
from hammer2_spec.cluster_rules import (
    ChainView,
    ClusterView,
    RunnerView,
    chains_of,
    is_locked,
    members_of,
    own_error,
)
from hammer2_spec.effects.entry import Call, Old
from hammer2_spec.vocabulary import BrefType, ClusterFlag


def has_the_pfs_of(name: str, new: ClusterView, source: ChainView | ClusterView) -> Holds:
    """Require that a new cluster has one reference, and the PFS of its source."""
    if new.pmp is not source.pmp:
        return Breach(Stage.MEMBERS, f"{name}.pmp", "NULL" if new.pmp is None else "another PFS", "that of its source")
    return equal(Stage.RESULT, f"{name}.refs", new.refs, 1)


def is_derived(name: str, new: ClusterView, source: ClusterView) -> Holds:
    """Require the source's number of slots too."""
    return equal(Stage.MEMBERS, f"{name}.nchains", new.nchains, source.nchains) and has_the_pfs_of(name, new, source)


def has_the_members_of(source: ClusterView, result: ClusterView) -> Holds:
    """Require the same chain in each slot."""
    found, expected = members_of(result), members_of(source)
    if found == expected:
        return True
    slot = min(slot for slot in found | expected if found.get(slot) is not expected.get(slot))
    return Breach(Stage.MEMBERS, f"slot {slot} of result", chain_text(found.get(slot)), chain_text(expected.get(slot)))


def has_its_ddflag(name: str, cluster: ClusterView) -> Holds:
    """Require that ddflag is 1 for inodes, and 0 for other elements."""
    for chain in chains_of(cluster):
        is_inode = chain.bref.type == BrefType.INODE
        if cluster.ddflag != is_inode:
            return Breach(Stage.RESULT, f"{name}.ddflag", cluster.ddflag, "1, for inodes" if is_inode else 0)
    return True


def is_locked_if(name: str, cluster: ClusterView, must_be_locked: bool) -> Holds:
    """Require that LOCKED is set, or that it is clear."""
    found, allowed = ("clear", "set") if must_be_locked else ("set", "clear")
    return is_locked(cluster) == must_be_locked or Breach(Stage.RESULT, f"LOCKED in {name}.flags", found, allowed)


def the_result_is_locked(result: ClusterView | None) -> Holds:
    """A returned cluster has LOCKED."""
    return result is None or is_locked_if("result", result, must_be_locked=True)


# ---- from_chain


def the_chain_is_the_focus_and_the_only_member(chain: ChainView, result: ClusterView) -> Holds:
    """It is in slot 0, whatever its node is."""
    return (
        equal(Stage.MEMBERS, "result.nchains", result.nchains, 1)
        and equal(Stage.MEMBERS, "slot 0 of result", result.array[0].chain, chain, chain_text)
        and equal(Stage.VERDICT, "result.focus", result.focus, chain, chain_text)
    )


def the_result_takes_over_the_reference_of_the_chain(chain: ChainView, result: ClusterView) -> Holds:
    """It has one reference, and the chain's PFS."""
    return has_the_pfs_of("result", result, chain)


def only_a_chain_without_an_error_gives_access(on: RunnerView, chain: ChainView, result: ClusterView) -> Holds:
    """The cluster has the chain's error, or INCOMPLETE for damage. It has LOCKED, MSYNCED and SSYNCED in any case."""
    error = own_error(on.semantics, chain)
    access = 0 if error else ClusterFlag.RDHARD | ClusterFlag.WRHARD
    others = ClusterFlag.LOCKED | ClusterFlag.MSYNCED | ClusterFlag.SSYNCED
    has_the_error = equal(Stage.VERDICT, "result.error", result.error, error, error_text)
    return has_the_error and equal(Stage.VERDICT, "result.flags", result.flags, access | others, flags_text)


def ddflag_marks_an_inode(result: ClusterView) -> Holds:
    """It is 0 for any other chain."""
    return has_its_ddflag("result", result)


# ---- ref, drop and wait


def refs(cluster: ClusterView) -> int:
    """Return the cluster's references."""
    return cluster.refs


def one_reference_is_added(cluster: ClusterView, OLD: Old) -> Holds:
    """By conservation, each member gets one too (C21)."""
    return equal(Stage.RESULT, "cluster.refs", cluster.refs, OLD.refs + 1)


def one_reference_is_released(cluster: ClusterView, OLD: Old) -> Holds:
    """By conservation, each member loses one too (C22)."""
    return equal(Stage.RESULT, "cluster.refs", cluster.refs, OLD.refs - 1)


def the_caller_sleeps_on_the_focus_for_one_tick(cluster: ClusterView, OLD: Old) -> Holds:
    """It sleeps once."""

    def text(calls: list[Call]) -> str:
        return ", ".join(f"tsleep({chain_text(call.target)}, {call.arguments[0]})" for call in calls) or "empty"

    expected = [Call("tsleep", cluster.focus, (1,))]
    return equal(Stage.CALLS, "the list of sleeps", OLD.entry.calls("tsleep"), expected, text)


# ---- copy


def the_copy_is_a_new_cluster_of_the_same_pfs(ocluster: ClusterView, result: ClusterView) -> Holds:
    """It has one reference, and as many slots."""
    return is_derived("result", result, ocluster)


def the_copy_is_unresolved(result: ClusterView) -> Holds:
    """It has no lock, flag, focus or error."""
    return (
        equal(Stage.VERDICT, "result.flags", result.flags, 0, flags_text)
        and equal(Stage.VERDICT, "result.error", result.error, 0, error_text)
        and equal(Stage.VERDICT, "result.focus", result.focus, None, chain_text)
    )


def the_copy_has_the_same_members(ocluster: ClusterView, result: ClusterView) -> Holds:
    """Each chain is in the same slot."""
    return has_the_members_of(ocluster, result)


def the_copy_has_the_same_ddflag(ocluster: ClusterView, result: ClusterView) -> Holds:
    """It holds the same kind of element."""
    return equal(Stage.RESULT, "result.ddflag", result.ddflag, ocluster.ddflag)
