"""hammer2_cluster_check: the masters' vote on one key, or on the end of a scan.

The proofs lift this text to z3, so it keeps to the dialect. Upstream tries the tids in rounds, from the highest down
to 0; ``elect`` and ``move_focus`` compute the result of those rounds directly. ``vote.check`` adds the contracts.
"""

from hammer2_models.upstream.vote.calls import NO_CHAIN, Call, Chain, Result, Slot
from hammer2_models.upstream.vote.check import (
    count,
    error_free,
    failed,
    finished,
    holds,
    masters,
    pending,
    same_version,
    voters,
    votes_of,
)
from hammer2_models.upstream.vote.constants import (
    EDEADLK,
    EINPROGRESS,
    EIO,
    ENOENT,
    ESRCH,
    FEMOD,
    HARD,
    INODE,
    INVALID,
    MSYNCED,
    NOSOFT,
    PFSBOUNDARY,
    RDHARD,
    RDSOFT,
    SLAVE,
    SOFT_MASTER,
    SOFT_SLAVE,
    SSYNCED,
    SUPROOT,
    TOP,
    VOTERS,
    WRSOFT,
    ZFLAGS,
)  # fmt: skip
from hammer2_models.upstream.vote.repairs import Repairs


def check(call: Call, repairs: Repairs) -> Result:
    """Hold the vote. The arguments are not validated."""
    if call.nmasters is None and len(call.slots) > 0:
        return Result(None, 0, None, call.focus_index, tuple(s.flags for s in call.slots), call.flags, call.ddflag)
    quorum = 0 if call.nmasters is None else (masters(call) if repairs.counted_masters else call.nmasters) // 2 + 1

    error = 0
    focus = None
    index = call.focus_index
    for i, slot in enumerate(call.slots):
        if slot.type == SUPROOT and (slot.chain.key is None or slot.error == 0):
            focus = None if slot.chain.key is None else i
            index = i
            error = slot.error

    if call.end:
        code, error = vote_on_end(call, quorum, error, repairs)
    else:
        voting = tuple(s.type in VOTERS and may_vote(call, s, repairs) for s in call.slots)
        winner, votes = elect(call, voting, quorum, repairs)
        moved = move_focus(call, voting, winner, repairs)
        if moved is not None:
            focus = moved
            index = moved
        if votes < quorum:
            code, error = refuse(call, quorum, error, repairs)
        elif focus is None:
            code = EIO
        else:
            return accept(call, winner, votes, focus, repairs)
    flags = call.flags & ~HARD if repairs.clear_flags else call.flags
    return Result(code, error, focus, index, tuple(s.flags & ~FEMOD | INVALID for s in call.slots), flags, call.ddflag)


def vote_on_end(call: Call, quorum: int, root_error: int, repairs: Repairs) -> tuple[int, int]:
    """Return the code and the cluster's error for CHECK_NULL."""
    ended = tuple(finished(s) or (not repairs.failed_masters and failed(s)) for s in call.slots)
    error = 0 if repairs.failed_masters else root_error
    for i, slot in enumerate(call.slots):
        if error == 0 and slot.type in VOTERS and (failed(slot) if repairs.failed_masters else ended[i]):
            error = slot.error
    if votes_of(call, ended) >= quorum:
        if error == 0 or repairs.failed_masters:
            error = ENOENT
        return error, error
    if votes_of(call, tuple(ended[j] or pending(s) for j, s in enumerate(call.slots))) >= quorum:
        return EINPROGRESS, error
    if repairs.failed_masters and error != 0:
        return error, error
    if repairs.missing_masters:
        return EIO, EIO
    return ESRCH, error


def may_vote(call: Call, slot: Slot, repairs: Repairs) -> bool:
    """Test whether a voter's chain takes part in the vote."""
    return (
        holds(call, slot)
        and (repairs.top_tid or slot.chain.tid != TOP)
        and (not repairs.sound_copies or error_free(slot))
    )


def agree(a: Chain, b: Chain, repairs: Repairs) -> bool:
    """Test whether two chains are votes for the same version."""
    return same_version(a, b) if repairs.whole_version else a.tid == b.tid


def elect(call: Call, voting: tuple[bool, ...], quorum: int, repairs: Repairs) -> tuple[Chain, int]:
    """Return the newest version that has a quorum, with its votes, or else NO_CHAIN (tid 0) and no votes."""
    winner = NO_CHAIN
    votes = 0
    for i, slot in enumerate(call.slots):
        if voting[i] and (winner.key is None or slot.chain.tid > winner.tid):
            support = count(tuple(voting[j] and agree(s.chain, slot.chain, repairs) for j, s in enumerate(call.slots)))
            if support >= quorum:
                winner = slot.chain
                votes = support
    return winner, votes


def move_focus(call: Call, voting: tuple[bool, ...], winner: Chain, repairs: Repairs) -> int | None:
    """Return the slot on which the rounds leave the focus, or None if they do not move it.

    Each round focuses on every undamaged chain that is in the lead when it is visited, and nothing undoes that.
    """
    focus = None
    focus_round = TOP
    lead = 0  # of the final round
    for i, slot in enumerate(call.slots):
        chain = slot.chain
        if not voting[i]:
            continue
        if repairs.whole_version:
            if chain.error == 0 and same_version(chain, winner):
                focus = i
        elif chain.tid >= lead:
            last_round = max(chain.tid, winner.tid)
            if chain.tid <= winner.tid:
                lead = chain.tid
            if chain.error == 0 and last_round <= focus_round:
                focus = i
                focus_round = last_round
    return focus


def refuse(call: Call, quorum: int, error: int, repairs: Repairs) -> tuple[int, int]:
    """Return the code and the cluster's error for a key on which no quorum agrees."""
    needed = quorum - (masters(call) - voters(call) if repairs.missing_masters else 0)
    if any(s.type in VOTERS and pending(s) for s in call.slots):
        if votes_of(call, tuple(may_win(call, s, repairs) for s in call.slots)) >= needed:
            return EINPROGRESS, error
    if votes_of(call, tuple(holds(call, s) or (repairs.failed_masters and failed(s)) for s in call.slots)) < needed:
        return ESRCH, error
    for slot in call.slots:
        if repairs.sound_copies and slot.type in VOTERS and holds(call, slot) and not error_free(slot):
            return (EIO, EIO) if slot.error == 0 else (slot.error, slot.error)
    if votes_of(call, tuple(holds(call, s) for s in call.slots)) < quorum:
        return EIO, EIO
    return EDEADLK, error


def may_win(call: Call, slot: Slot, repairs: Repairs) -> bool:
    """Test whether a voter counts towards a quorum that is worth waiting for."""
    if holds(call, slot):
        return repairs.wait_for_pending or slot.chain.tid == 0  # upstream counts its last round, that of tid 0
    return pending(slot) or (repairs.failed_masters and failed(slot))


def accept(call: Call, winner: Chain, votes: int, focus: int, repairs: Repairs) -> Result:
    """Mark the slots that hold the winning version, and compute the cluster's error and flags."""
    model = call.slots[focus].chain
    error = 0
    flags = call.flags & ~ZFLAGS | SSYNCED
    slot_flags: tuple[int, ...] = ()
    for slot in call.slots:
        chain = slot.chain
        if slot.type in (SOFT_MASTER, SOFT_SLAVE, SUPROOT) and (chain.key is None or slot.error == 0):
            flags |= HARD if slot.type == SUPROOT else RDSOFT | WRSOFT if slot.type == SOFT_MASTER else RDSOFT
        marks = slot.flags & ~FEMOD | INVALID
        has_key = holds(call, slot) if repairs.wildcard_match else chain.key == call.key
        if has_key and agree(chain, winner, repairs) and (not repairs.sound_copies or error_free(slot)):
            if error == 0:
                error = slot.error
            flags |= HARD if slot.type in VOTERS else RDHARD if slot.type == SLAVE else 0
            if slot.type in VOTERS or slot.type == SOFT_MASTER:
                marks |= FEMOD
            if slot.type in (*VOTERS, SLAVE, SOFT_MASTER, SOFT_SLAVE) and looks_like(chain, model):
                marks &= ~INVALID
        elif slot.type == SLAVE:
            flags &= ~SSYNCED
        slot_flags += (marks,)
    if not any(s.type == SLAVE for s in call.slots):
        flags |= NOSOFT
    if votes == voters(call):
        flags |= MSYNCED
    return Result(error, error, focus, focus, slot_flags, flags, 1 if model.type == INODE else 0)


def looks_like(chain: Chain, focus: Chain) -> bool:
    """Compare a chain with the focus, unless that is the root of a PFS."""
    return focus.flags & PFSBOUNDARY != 0 or (
        chain.key == focus.key
        and chain.tid == focus.tid
        and chain.type == focus.type
        and chain.keybits == focus.keybits
        and chain.bytes == focus.bytes
    )
