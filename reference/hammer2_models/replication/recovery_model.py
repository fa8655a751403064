"""The theorem about ``hammer2_models.replication.recovery``, and what it assumes of the disks.

`hammer2-cluster verify survival` proves each claim for 1 to 8 masters with any tids, in every situation that meets the
assumptions. A situation follows one write. That write is arbitrary, so a claim about it holds for all writes.

The same step derives the three assumptions about a known write from the invariants of the abstract protocol, for any
size. That protocol has no restored images. ``s`` is a situation, and ``n`` the index of a master.
"""

from typing import NamedTuple

from hammer2_models.replication.recovery import NONE, Master, choose, is_readable, may_be_needed


class Past(NamedTuple):
    """What no client sees of a master."""

    has_write: bool  # its present version contains the write
    has_stored: bool  # this disk or an earlier one has stored the first committed version with the write


class Situation(NamedTuple):
    """What a client sees, and the history of one write. The version of a master that is not seen is arbitrary."""

    masters: tuple[Master, ...]
    committed: int  # the highest tid on a receipt that the client can read
    pasts: tuple[Past, ...]
    made_as: int  # the tid of the version that made the write
    is_known: bool  # the write was acknowledged or read
    known_since: int  # if so, the tid of the first committed version with it


def _outnumber_the_rest(count: int, s: Situation) -> bool:
    return count > len(s.masters) - count


def _is_behind(one: Master, other: Master) -> bool:
    return one.is_seen and one.tid < other.tid


def _has_same_content(one: Master, other: Master) -> bool:
    return one.last_write > 0 and one.last_write == other.last_write


# ---------------------------------------------------------------- assumptions


def the_observations_are_well_formed(s: Situation) -> bool:
    """No tid is negative, and only a master that is seen can vote."""
    return s.committed >= 0 and all(master.tid >= 0 and (master.is_seen or not master.votes) for master in s.masters)


def a_majority_stored_a_known_write(s: Situation) -> bool:
    """From ``a_majority_stored_each_committed_tid``. Any of those masters may be absent or blank by now."""
    return not s.is_known or _outnumber_the_rest(sum(1 for past in s.pasts if past.has_stored), s)


def a_disk_goes_back_only_beside_a_receipt(s: Situation) -> bool:
    """Weaker than ``disks_never_go_back``: any images may be restored, if the client has a receipt for the write."""
    has_gone_back = any(
        master.is_seen and s.pasts[n].has_stored and master.tid < s.known_since for n, master in enumerate(s.masters)
    )
    return not (s.is_known and has_gone_back) or s.committed >= s.known_since


def later_versions_have_a_known_write(s: Situation) -> bool:
    """A master at or after the first committed version with the write has it.

    From ``masters_hold_proposed_versions``, ``later_versions_contain_earlier_ones`` and
    ``committed_versions_are_not_abandoned``. After a restore it is a true assumption: no session has begun a second
    history on the restored images.
    """
    return not s.is_known or all(
        s.pasts[n].has_write for n, master in enumerate(s.masters) if master.is_seen and master.tid >= s.known_since
    )


def the_last_write_names_the_content(s: Situation) -> bool:
    """For reads only: versions with the same last write have the same writes, and none that was made later.

    This and the next assumption are about the volume header's lineage, which the abstract protocol does not have.
    """
    return all(
        s.pasts[n].has_write == s.pasts[k].has_write and (s.made_as <= master.last_write or not s.pasts[n].has_write)
        for n, master in enumerate(s.masters)
        for k, other in enumerate(s.masters)
        if master.is_seen and other.is_seen and _has_same_content(master, other)
    )


def later_versions_descend_from_the_receipt(s: Situation) -> bool:
    """For reads only: a receipt names a committed version, to which later ones add only writes with later tids."""
    return s.is_known or not any(
        master.is_seen and s.pasts[n].has_write and s.made_as <= s.committed and s.committed <= master.tid
        for n, master in enumerate(s.masters)
    )


ASSUMPTIONS = (
    the_observations_are_well_formed,
    a_majority_stored_a_known_write,
    a_disk_goes_back_only_beside_a_receipt,
    later_versions_have_a_known_write,
)
ASSUMPTIONS_OF_READS = (*ASSUMPTIONS, the_last_write_names_the_content, later_versions_descend_from_the_receipt)

# ---------------------------------------------------------------- the theorem


def _can_be_adopted(s: Situation, n: int) -> bool:
    """Return whether a master reports the highest tid in some majority of voters, as ``survival.win`` requires.

    The largest such set has every voter that is not ahead of it. No session adopts a version below a receipt.
    """
    master = s.masters[n]
    ahead_or_silent = sum(1 for other in s.masters if not other.votes or other.tid > master.tid)
    return master.votes and _outnumber_the_rest(len(s.masters) - ahead_or_silent, s) and master.tid >= s.committed


def _is_the_oldest_with_the_write(s: Situation, n: int) -> bool:
    return not any(_is_behind(other, s.masters[n]) and s.pasts[k].has_write for k, other in enumerate(s.masters))


def _cannot_be_outvoted(s: Situation, n: int) -> bool:
    """Return whether no majority is seen to lack a version, or a receipt is later than all older versions."""
    master = s.masters[n]
    behind = sum(1 for other in s.masters if _is_behind(other, master))
    are_outdated = all(other.tid < s.committed for other in s.masters if _is_behind(other, master))
    return not _outnumber_the_rest(behind, s) or are_outdated


def the_choice_has_every_known_write(s: Situation, n: int) -> bool:
    """The chosen version has every write that was acknowledged or read."""
    return choose(s.masters, s.committed) != n or not s.is_known or s.pasts[n].has_write


def a_session_can_adopt_the_choice(s: Situation, n: int) -> bool:
    """The protocol lets a session adopt the chosen version, and a majority can take it."""
    return choose(s.masters, s.committed) != n or (
        _can_be_adopted(s, n) and _outnumber_the_rest(s.masters[n].takers, s)
    )


def a_damaged_version_is_the_last_resort(s: Situation, n: int) -> bool:
    """A version that cannot be assembled is chosen only if no majority can outvote it or adopt an older one."""
    master = s.masters[n]
    has_alternative = any(other.tid < master.tid and _can_be_adopted(s, k) for k, other in enumerate(s.masters))
    return choose(s.masters, s.committed) != n or master.is_whole or (_cannot_be_outvoted(s, n) and not has_alternative)


def the_oldest_version_with_a_known_write_is_needed(s: Situation, n: int) -> bool:
    """If the rule finds a version not needed, an older one on a master that is seen has every known write."""
    return may_be_needed(s.masters, s.committed, n) or not s.is_known or not _is_the_oldest_with_the_write(s, n)


def no_usable_version_is_passed_over(s: Situation, n: int) -> bool:
    """If a majority can adopt and take a version that is whole or needed, the choice is that one or a newer one."""
    master = s.masters[n]
    is_worth_it = master.is_whole or may_be_needed(s.masters, s.committed, n)
    is_usable = _can_be_adopted(s, n) and _outnumber_the_rest(master.takers, s) and is_worth_it
    chosen = choose(s.masters, s.committed)
    return not is_usable or (chosen != NONE and s.masters[chosen].tid >= master.tid)


def a_writable_majority_is_never_stuck(s: Situation, n: int) -> bool:
    """If all masters that are seen can vote and take any version, the rule chooses one whenever the protocol can."""
    are_writable = all(master.votes and _outnumber_the_rest(master.takers, s) for master in s.masters if master.is_seen)
    return not (are_writable and _can_be_adopted(s, n)) or choose(s.masters, s.committed) != NONE


def a_read_has_every_known_write(s: Situation, n: int) -> bool:
    """A version that is read without a session has every write that was acknowledged or read."""
    return not is_readable(s.masters, s.committed, n) or not s.is_known or s.pasts[n].has_write


def a_read_shows_no_write_that_can_be_lost(s: Situation, n: int) -> bool:
    """Each of its writes is known already, or a majority has its tid, which makes it a hard read of the protocol."""
    holders = sum(1 for other in s.masters if other.is_seen and other.tid == s.masters[n].tid)
    is_lasting = s.is_known or _outnumber_the_rest(holders, s)
    return not is_readable(s.masters, s.committed, n) or not s.pasts[n].has_write or is_lasting


THEOREM = (
    the_choice_has_every_known_write,
    a_session_can_adopt_the_choice,
    a_damaged_version_is_the_last_resort,
    the_oldest_version_with_a_known_write_is_needed,
    no_usable_version_is_passed_over,
    a_writable_majority_is_never_stuck,
)
THEOREM_OF_READS = (a_read_has_every_known_write, a_read_shows_no_write_that_can_be_lost)
