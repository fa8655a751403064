"""The results of the accessors, and the effects of the flag updates."""

from collections.abc import Callable
from dataclasses import fields, replace
from typing import Any

from hammer2_spec.breach import Breach, Holds, Stage, chain_text, equal, flags_text
from hammer2_spec.cluster_rules import (
    ChainView,
    ClusterView,
    RunnerView,
    chains_of,
    error_free_members,
    focus_of,
    members_of,
)
from hammer2_spec.effects.entry import Old
from hammer2_spec.quorum_rules import writable_slots
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import OFF_MASK_RADIX, ChainFlag


def _counted(cluster: ClusterView, semantics: Semantics) -> list[ChainView]:
    """With isolated_errors, a member that has an error or a mark is neither consulted nor changed."""
    return list(error_free_members(semantics, cluster).values()) if semantics.isolated_errors else chains_of(cluster)


def the_result_is_1_if_a_member_has_another_size(
    cluster: ClusterView, bytes: int, semantics: Semantics, result: int
) -> Holds:
    """Otherwise it is 0. Only error-free members count, and sizes are compared as 32-bit numbers."""
    differs = any((chain.bytes - bytes) % 2**32 != 0 for chain in _counted(cluster, semantics))
    return equal(Stage.RESULT, "result", result, 1 if differs else 0)


def the_result_is_the_type_of_the_focus(cluster: ClusterView, result: int) -> Holds:
    """The other members are not consulted."""
    focus = focus_of(cluster)
    return focus is not None and equal(Stage.RESULT, "result", result, focus.bref.type)


def the_result_is_1_if_the_focus_is_modified(cluster: ClusterView, result: int) -> Holds:
    """Otherwise it is 0."""
    focus = focus_of(cluster)
    return focus is not None and equal(Stage.RESULT, "result", result, 1 if focus.flags & ChainFlag.MODIFIED else 0)


def the_result_is_a_copy_of_the_focused_blockref_without_its_offset(cluster: ClusterView, result: object) -> Holds:
    """The offset differs between nodes. The size radix in the low six bits of `data_off` stays."""
    focus = focus_of(cluster)
    own: Any = focus and focus.bref
    expected = replace(own, data_off=own.data_off % (OFF_MASK_RADIX + 1))
    if result == expected:
        return result is not own
    name = next(field.name for field in fields(own) if getattr(result, field.name) != getattr(expected, field.name))
    return Breach(Stage.RESULT, f"result.{name}", getattr(result, name), getattr(expected, name))


def the_result_is_the_unlinked_flag_of_any_member(cluster: ClusterView, semantics: Semantics, result: int) -> Holds:
    """It is 0 if no error-free member has the flag."""
    is_unlinked = any(chain.flags & ChainFlag.UNLINKED for chain in _counted(cluster, semantics))
    return equal(Stage.RESULT, "result", result, int(ChainFlag.UNLINKED) if is_unlinked else 0)


def chain_flags(cluster: ClusterView | None) -> list[int]:
    """Return the flags of each member."""
    return [] if cluster is None else [chain.flags for chain in chains_of(cluster)]


def counted_members(cluster: ClusterView | None, semantics: Semantics) -> list[bool]:
    """Return whether each member counts. A call that sets CHAIN_DAMAGED changes that."""
    if cluster is None:
        return []
    counted = _counted(cluster, semantics)
    return [chain in counted for chain in chains_of(cluster)]


def _have_flags(cluster: ClusterView, changed: Callable[[int], int], old: Old) -> Holds:
    for chain, earlier, counts in zip(chains_of(cluster), old.flags, old.counted, strict=True):
        expected = changed(earlier) if counts else earlier
        if chain.flags != expected:
            allowed = flags_text(expected, ChainFlag) + ("" if counts else ", because the member is not error-free")
            return Breach(Stage.RESULT, f"`flags` of {chain_text(chain)}", flags_text(chain.flags, ChainFlag), allowed)
    return True


def each_member_gains_exactly_these_flags(cluster: ClusterView, flags: int, OLD: Old) -> Holds:
    """A member that is not error-free keeps its flags."""
    return _have_flags(cluster, lambda earlier: earlier | flags, OLD)


def each_member_loses_exactly_these_flags(cluster: ClusterView, flags: int, OLD: Old) -> Holds:
    """A member that is not error-free keeps its flags."""
    return _have_flags(cluster, lambda earlier: earlier & ~flags, OLD)


def each_member_is_marked_for_the_flush(cluster: ClusterView, OLD: Old) -> Holds:
    """Each error-free member gets `chain_setflush`, which sets ONFLUSH. The others keep their flags."""
    return each_member_gains_exactly_these_flags(cluster, ChainFlag.ONFLUSH, OLD)


def methods(cluster: ClusterView) -> dict[int, int]:
    """Return the check and compression methods of each member."""
    return {slot: chain.bref.methods for slot, chain in members_of(cluster).items()}


def each_writable_member_has_the_check_and_keeps_its_compression(
    on: RunnerView, cluster: ClusterView, check_algo: int, OLD: Old
) -> Holds:
    """The upper four bits of `methods` become the lower four of `check_algo`."""
    now = methods(cluster)
    for slot in writable_slots(on, cluster) if on.semantics.believed_writes else now:
        expected = check_algo % 16 * 16 + OLD.methods[slot] % 16
        if now[slot] != expected:
            return Breach(Stage.RESULT, f"`methods` in slot {slot}", hex(now[slot]), hex(expected))
    return True
