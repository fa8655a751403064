"""Explain a result of resolve: which members count, and how the focus was chosen.

Rules of the original are cited by line, and rules of a repair by its name.
"""

import re
from typing import Final, NamedTuple

from hammer2_cluster.original.resolve import pfs_type, quorum, resolve, votes_for
from hammer2_proofs.support.words import counted
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import CLUSTER_RDOK, CLUSTER_WROK, Error, PfsType
from hammer2_spec.vote.configuration import Configuration, Outcome, Quorum, Slot, Verdict
from hammer2_spec.vote.master_count import with_raised_count
from hammer2_spec.vote.notation import format_focus
from hammer2_spec.vote.resolve import majority

KKASSERTS: Final = {
    Outcome.KKASSERT_L408: (
        "the assertion at L408 fails",
        "a cluster that has members must belong to a PFS, and this one does not",
    ),
    Outcome.KKASSERT_L510: (
        "the assertion at L510 fails",
        "there should be only one soft master, and a second one was found",
    ),
    Outcome.KKASSERT_L520: (
        "the assertion at L520 fails",
        "there should be only one soft slave, and a second one was found while the first was the focus",
    ),
}
"""The location and meaning of each assertion of the original."""


class Part(NamedTuple):
    """The role of one slot in the decision."""

    counted: bool
    why: str


class Explanation(NamedTuple):
    """A verdict with the reasons for each field."""

    verdict: Verdict
    agreed: Quorum
    needed: int
    """The number of votes in a quorum."""
    parts: list[Part]
    """One entry for each slot."""
    focus_why: str
    quorum_why: str
    error_why: str
    access_why: str


def explain(configuration: Configuration, semantics: Semantics) -> Explanation:
    """Resolve a valid configuration and explain the result."""
    verdict = resolve(*configuration, semantics)
    if semantics.counted_masters:
        configuration = with_raised_count(configuration)
    slots, pfs_nmasters, _, _ = configuration
    agreed = quorum(slots, pfs_nmasters, semantics)
    return Explanation(
        verdict,
        agreed,
        majority(pfs_nmasters),
        [_part(slot, configuration, agreed, verdict, semantics) for slot in slots],
        _focus_why(configuration, verdict, semantics),
        _quorum_why(configuration, agreed, semantics),
        _error_why(verdict),
        _access_why(configuration, verdict, semantics),
    )


def _part(slot: Slot, configuration: Configuration, agreed: Quorum, verdict: Verdict, semantics: Semantics) -> Part:
    if not slot.present:
        return Part(False, "empty slot")
    if verdict.outcome == Outcome.KKASSERT_L408:
        return Part(False, "not examined: the assertion comes first (L408)")
    match pfs_type(slot, configuration.pfs_nmasters):
        case PfsType.MASTER:
            return _master(slot, configuration, agreed, semantics)
        case PfsType.SLAVE:
            return _slave(slot, agreed)
        case PfsType.SOFT_MASTER:
            return Part(True, f"a mounted soft master takes precedence{_with_error(slot)} (L505-514)")
        case PfsType.SOFT_SLAVE:
            return Part(
                True, f"a directly mounted soft slave wins over all but a soft master{_with_error(slot)} (L515)"
            )
        case PfsType.SUPROOT if configuration.pfs_nmasters is None:
            return Part(True, f"without a PFS a chain is a super-root{_with_error(slot)} (repair no_pfs_root)")
        case PfsType.SUPROOT:
            return Part(True, f"the super-root is a cluster of one device{_with_error(slot)} (L440-449)")
    return Part(False, "this node type is ignored (L450)")


def _with_error(slot: Slot) -> str:
    return f", even with error {slot.error}" if slot.error else ""


def _master(slot: Slot, configuration: Configuration, agreed: Quorum, semantics: Semantics) -> Part:
    slots, pfs_nmasters, _, _ = configuration
    if slot.error and semantics.sound_votes:
        return Part(
            False, f"has error {slot.error}, so its vote for tid {slot.tid} does not count (repair sound_votes)"
        )
    if semantics.majority_tid and not agreed.reached:
        nvotes = votes_for(slot.tid, slots, pfs_nmasters, semantics)
        return Part(
            False,
            f"votes for tid {slot.tid}, which has {nvotes} of the {majority(pfs_nmasters)} votes needed "
            "(repair majority_tid)",
        )
    if slot.tid != agreed.tid:
        side = "behind" if slot.tid < agreed.tid else "ahead of"
        rule = "the majority's tid decides: repair majority_tid" if semantics.majority_tid else "L422-429"
        return Part(False, f"votes for tid {slot.tid}, {side} tid {agreed.tid} ({rule})")
    if slot.error:
        return Part(True, f"votes for tid {slot.tid}, but has error {slot.error} and cannot be the focus (L470-474)")
    if not agreed.reached:
        return Part(True, f"votes for tid {slot.tid}, which is too few for a quorum (L472)")
    return Part(True, f"votes for tid {slot.tid}, the quorum's (L472-474)")


def _slave(slot: Slot, agreed: Quorum) -> Part:
    if not agreed.reached:
        return Part(False, "no quorum of masters establishes a tid (L493)")
    if slot.error:
        return Part(False, f"has error {slot.error} (L491)")
    if slot.tid != agreed.tid:
        side = "behind" if slot.tid < agreed.tid else "ahead of"
        return Part(False, f"at tid {slot.tid}, {side} the quorum's tid {agreed.tid} (L495)")
    return Part(True, f"at the quorum's tid {slot.tid} (L493-495)")


def _focus_why(configuration: Configuration, verdict: Verdict, semantics: Semantics) -> str:
    slots, pfs_nmasters, prior, _ = configuration
    if verdict.outcome != Outcome.OK:
        return "the value when the assertion failed"
    if verdict.focus is None:
        return "no member can be trusted"
    without_prior = resolve(slots, pfs_nmasters, None, configuration.flags, semantics)
    if verdict.focus == prior and without_prior.focus != prior:
        otherwise = format_focus(without_prior.focus)
        return f"kept from before: a focus is chosen only if there is none (L477, L498); without it, {otherwise}"
    focus_type = pfs_type(slots[verdict.focus], pfs_nmasters)
    several = sum(slot.present and pfs_type(slot, pfs_nmasters) == focus_type for slot in slots) > 1
    match focus_type:
        case PfsType.MASTER:
            return "the first master without error at the quorum's tid (L477-482)"
        case PfsType.SLAVE:
            return "no master can be trusted; the first slave without error at the quorum's tid (L498-502)"
        case PfsType.SOFT_MASTER:
            return "the best of the soft masters (repair ranked_soft)" if several else "the soft master (L511)"
        case PfsType.SOFT_SLAVE:
            return "the best of the soft slaves (repair ranked_soft)" if several else "the soft slave (L521-525)"
        case _ if not several:
            return "the super-root (L447)"
        case _:
            return (
                "the best of the super-roots (repair ranked_roots)"
                if semantics.ranked_roots
                else "the last of the super-roots (L447)"
            )


def without_source(reason: str) -> str:
    """Return a reason without the line numbers or the repair that it cites, for readers who only use the store."""
    return re.sub(r" \([^()]*(L[0-9]{3}|repair )[^()]*\)", "", reason)


def quorum_tid(agreed: Quorum, semantics: Semantics) -> int | None:
    """Return the tid whose votes are counted, or None if there are no masters or no majority."""
    return None if agreed.nmasters == 0 and (semantics.majority_tid or agreed.ttlmasters == 0) else agreed.tid


def _quorum_why(configuration: Configuration, agreed: Quorum, semantics: Semantics) -> str:
    slots, pfs_nmasters, _, _ = configuration
    if pfs_nmasters is None:
        return "none: there is no PFS, and no master"
    rule = f"{majority(pfs_nmasters)} needed ({pfs_nmasters} / 2 + 1), {counted(agreed.ttlmasters, 'master')} present"
    if agreed.nmasters:
        return f"{'reached' if agreed.reached else 'not reached'}: {agreed.nmasters} for tid {agreed.tid}, {rule}"
    tid = quorum_tid(agreed, semantics)
    if tid is None:
        return f"not reached: {'no tid has enough votes' if agreed.ttlmasters else 'no master votes'}, {rule}"
    shown = [
        i
        for i, slot in enumerate(slots)
        if slot.present and pfs_type(slot, pfs_nmasters) == PfsType.MASTER and slot.tid == tid
    ]
    slot_names = " and ".join(f"slot {i}" for i in shown)
    have = "has" if len(shown) == 1 else "have"
    return f"not reached: no vote for tid {tid}, the highest, as {slot_names} {have} an error, {rule}"


def _error_why(verdict: Verdict) -> str:
    if not verdict.error:
        return ""
    if verdict.outcome != Outcome.OK:
        return "the value when the assertion failed"
    if verdict.focus is None:
        return "there is no focus (repair no_focus_error)"
    return f"that of slot {verdict.focus}, the focus"


def _access_why(configuration: Configuration, verdict: Verdict, semantics: Semantics) -> str:
    """Explain any access that the repair honest_access withholds."""
    if verdict.outcome != Outcome.OK or not semantics.honest_access:
        return ""
    members_allow = resolve(*configuration, semantics._replace(honest_access=False)).flags
    if not members_allow & ~verdict.flags & (CLUSTER_RDOK | CLUSTER_WROK):
        return ""
    if verdict.focus is None:
        reason = "there is no focus"
    elif verdict.error:
        reason = f"the focus has error {verdict.error}"
    else:
        reason = "soft access only, because the focus is not part of a quorum"
    return f"{reason} (repair honest_access)"


def access_in_words(explanation: Explanation) -> str:
    """Describe the access that the cluster allows."""
    flags = explanation.verdict.flags
    why = explanation.access_why
    allowed = {"readable": flags & CLUSTER_RDOK, "writable": flags & CLUSTER_WROK}
    text = " and ".join(word for word, bits in allowed.items() if bits) or "none"
    return f"{text}: {why}" if why else text


def error_in_words(explanation: Explanation) -> str:
    """Describe the cluster's error and its source."""
    error = explanation.verdict.error
    why = explanation.error_why
    name = f" {Error(error).name}" if error and error in set(Error) else ""
    return f"{error}{name}: {why}" if why else f"{error}{name}"
