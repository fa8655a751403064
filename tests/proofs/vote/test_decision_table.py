"""The manual's decision table, followed literally, is the repaired vote."""

import re

import pytest

from hammer2_cluster.decision import cluster_check, xop
from hammer2_proofs.vote.cases import cases
from hammer2_spec.vote import constants
from hammer2_spec.vote.calls import NO_CHAIN, Call, Collected, Result
from hammer2_spec.vote.constants import EIO, ENOENT, FEMOD, HARD, INVALID, NULL, PFSBOUNDARY, SUPROOT, TOP, VOTERS
from hammer2_spec.vote.repairs import REPAIRED, UPSTREAM
from tests.support.paths import ROOT

PAGE = (ROOT / "docs/reference/current-findings.md").read_text()
TABLE = [
    (compile(condition.replace("&&", "and").replace("true", "True"), "the table", "eval"), *cells)
    for condition, *cells in re.findall(r"(?m)^\| \d+ \| `(.*)` \| (.*) \| (.*) \|$", PAGE)
]
CALLS = [it for it in cases("check", 2, 3000, 1) if it.nmasters is not None]


def version(chain):
    layout = None if chain.flags & PFSBOUNDARY else (chain.type, chain.keybits, chain.bytes)
    return chain.key, chain.tid, layout


def is_damaged(slot):
    return slot.error != 0 or slot.chain.error != 0


def check(call, table=TABLE):
    """Follow the table."""
    error, focus, index = 0, None, call.focus_index
    for i, slot in enumerate(call.slots):  # the first loop, which stays
        if slot.type == SUPROOT and (slot.chain.key is None or slot.error == 0):
            error, focus, index = slot.error, None if slot.chain.key is None else i, i

    voters = {i: it for i, it in enumerate(call.slots) if it.type in VOTERS}
    empty = [it for it in voters.values() if it.chain.key is None]
    ended = [it for it in empty if it.flags & NULL]
    failed = [it for it in ended if it.error not in (0, ENOENT)]
    holders = {i: it for i, it in voters.items() if it.chain.key is not None and call.key in (it.chain.key, TOP)}
    damaged = [it for it in holders.values() if is_damaged(it)]
    groups = {}
    for i, slot in holders.items():
        if not is_damaged(slot):
            groups.setdefault(version(slot.chain), []).append(i)
    group = max(groups.values(), key=len, default=[])
    missing = max(0, call.nmasters - len(voters))
    counts = {
        "end": call.end,
        "missing": missing,
        "quorum": (len(voters) + missing) // 2 + 1,
        "pending": len(empty) - len(ended),
        "finished": len(ended) - len(failed),
        "failed": len(failed),
        "holders": len(holders),
        "damaged": len(damaged),
        "agreeing": len(group),
    }
    codes = vars(constants) | {
        "0": 0,
        "unchanged": error,
        "first failure": failed[0].error if failed else 0,
        "first damage": (damaged[0].error or EIO) if damaged else None,
    }
    _, returned, stored = next(row for row in table if eval(row[0], counts))  # noqa: S307 - our own page
    if returned == "0":
        return validated(call, group)
    marks = tuple(it.flags & ~FEMOD | INVALID for it in call.slots)
    return Result(codes[returned], codes[stored], focus, index, marks, call.flags & ~HARD, call.ddflag)


def validated(call, group):
    """Run the rest of upstream's function. Another tid makes it skip a slot."""
    winner = call.slots[group[-1]].chain
    slots = tuple(
        it
        if version(it.chain) == version(winner) and not is_damaged(it)
        else it._replace(chain=it.chain._replace(tid=winner.tid ^ 1))
        for it in call.slots
    )
    return cluster_check.accept(call._replace(slots=slots, key=winner.key), winner, len(group), group[-1], UPSTREAM)


def collect(state, mode):
    """Upstream's collect with the three changes. A cursor above TOP stands for the flag."""
    slots, taken, cursor, last = [*state.slots], [*state.taken], state.cursor, state.answer
    while True:
        for i, queue in enumerate(state.queues):
            slots[i], taken[i] = xop.refill(slots[i], queue, taken[i], cursor, gone=False)
            if slots[i].chain.key is None and not state.running[i] and not slots[i].flags & NULL:
                slots[i] = slots[i]._replace(flags=slots[i].flags | NULL, error=EIO, chain=NO_CHAIN)
        if mode & constants.WAITALL and any(state.running):
            last = last._replace(code=constants.EINPROGRESS, slot_flags=tuple(it.flags for it in slots))
            break
        keys = [it.chain.key for it in slots if it.chain.key is not None]
        key = min(keys, default=TOP)
        result = check(Call(tuple(slots), state.nmasters, key, not keys, last.flags, last.ddflag))
        slots = [it._replace(flags=flags) for it, flags in zip(slots, result.slot_flags, strict=True)]
        cursor = cursor if result.code == constants.EINPROGRESS else key + 1
        code = ENOENT if result.code == constants.ESRCH and not keys else result.code
        focus_key = None if result.focus is None else slots[result.focus].chain.key
        fields = result.slot_flags, result.error, result.flags, result.ddflag
        last = Collected(code, focus_key, result.focus, *fields, min(cursor, TOP))
        if code != constants.ESRCH:
            break
    return state._replace(slots=tuple(slots), taken=tuple(taken), cursor=cursor, answer=last)


def test_the_table_gives_the_repaired_check():
    for call in CALLS:
        assert check(call) == cluster_check.check(call, REPAIRED), call


def test_the_table_gives_the_repaired_collect():
    for run in cases("collect", 1, 400, 1):
        state, answers = xop.start(run.types, run.nmasters), []
        for event in run.events:
            if event.kind == "collect":
                state = collect(state, event.mode)
                answers.append(state.answer)
            else:
                state = xop.step(state, event, UPSTREAM)
        assert tuple(answers) == xop.play(run, REPAIRED), run


@pytest.mark.parametrize("row", range(len(TABLE) - 1))
def test_no_row_can_be_left_out(row):
    shorter = TABLE[:row] + TABLE[row + 1 :]
    assert any(check(call, shorter) != check(call) for call in CALLS)
