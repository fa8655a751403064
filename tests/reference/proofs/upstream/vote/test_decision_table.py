"""The manual's decision table, followed literally, is the vote. The model here uses none of the reference's logic."""

import json
import re
from collections import deque
from functools import cache
from types import SimpleNamespace

import msgspec
import pytest

from hammer2_models.upstream.vote.calls import NO_CHAIN, Call, Collected, Result, Slot
from hammer2_models.upstream.vote.repairs import REPAIRED, UPSTREAM
from hammer2_oracle.vote.profile import Profile
from hammer2_oracle.vote.records import CheckInput, CollectInput, output_of
from hammer2_proofs.upstream.vote.evaluation import answer
from tests.support.paths import ROOT

PAGE = (ROOT / "docs/reference/decision-table.md").read_text()
CONSTANTS = {name: int(value, 0) for name, value in re.findall(r"`([A-Z_]+) = (\w+)`", PAGE)}
C = SimpleNamespace(**CONSTANTS)


def table(prefix):
    rows = []
    for condition, *cells in re.findall(rf"(?m)^\| {prefix}\d+ \| `(.*)` \| (.*) \| (.*) \|$", PAGE):
        python = condition.replace("&&", "and").replace("!", "not ").replace("true", "True")
        rows.append((compile(python, "the table", "eval"), *cells))
    return rows


def flags_named(cell):
    return sum(CONSTANTS[name] for name in re.findall("[A-Z]+", cell))


CHECK_ROWS = {UPSTREAM: table("U"), REPAIRED: table("")}
COLLECT_ROWS = table("C")
FLAGS_BY_TYPE = {
    CONSTANTS[name]: list(map(flags_named, cells))
    for name, *cells in re.findall(r"(?m)^\| ([A-Z_]+) \| (.*) \| (.*) \| (.*) \|$", PAGE)
}
both_versions = pytest.mark.parametrize("repairs", [UPSTREAM, REPAIRED], ids=["upstream", "repaired"])


def first_row(rows, values):
    return next(cells for condition, *cells in rows if eval(condition, CONSTANTS | values))  # noqa: S307 - our own page


def has_chain(slot):
    return slot.chain.key is not None


def is_damaged(slot):
    return slot.error != 0 or slot.chain.error != 0


def is_usable(slot):
    return not has_chain(slot) or slot.error == 0


def layout(chain):
    return chain.type, chain.keybits, chain.bytes


def version(chain):
    return chain.key, chain.tid, None if chain.flags & C.PFSBOUNDARY else layout(chain)


def first_error(slots):
    return next((slot.error for slot in slots if slot.error), 0)


def reset(call, repairs):
    marks = tuple(slot.flags & ~C.FEMOD | C.INVALID for slot in call.slots)
    result = Result(None, 0, None, call.focus_index, marks, call.flags, call.ddflag)
    for index, slot in enumerate(call.slots):
        if slot.type == C.SUPROOT and is_usable(slot):
            result = result._replace(focus_index=index, focus=index if has_chain(slot) else None, error=slot.error)
    if repairs == REPAIRED:
        result = result._replace(flags=call.flags & ~(C.RDHARD | C.WRHARD))
    return result


def elect_upstream(call, holders, quorum):
    """Return the votes, the slot to focus on, and the test for a matching slot."""
    limit = C.MAX
    focus = None
    while True:
        best = agreeing = 0
        for index, slot in holders.items():
            if best < slot.chain.tid < limit:
                best = slot.chain.tid
                agreeing = 0
            if slot.chain.tid == best:
                agreeing += 1
                if not slot.chain.error:
                    focus = index
        if agreeing >= quorum or best == 0:
            break
        limit = best
    return agreeing, focus, lambda slot: slot.chain.key == call.key and slot.chain.tid == best


def elect_repaired(_call, holders, quorum):
    groups = {}
    for index, slot in holders.items():
        if not is_damaged(slot):
            groups.setdefault(version(slot.chain), []).append(index)
    group = max(groups.values(), key=len, default=[])
    focus = group[-1] if group and len(group) >= quorum else None
    return len(group), focus, lambda slot: not is_damaged(slot) and groups.get(version(slot.chain)) == group


def check(call, repairs, rows=None):
    result = reset(call, repairs)
    voters = {index: slot for index, slot in enumerate(call.slots) if slot.type in (C.MASTER, C.SUPROOT)}
    empty = [slot for slot in voters.values() if not has_chain(slot)]
    ended = [slot for slot in empty if slot.flags & C.NULL]
    failed = [slot for slot in ended if slot.error not in (0, C.ENOENT)]
    holders = {index: slot for index, slot in voters.items() if has_chain(slot) and call.key in (slot.chain.key, C.MAX)}
    damaged = list(filter(is_damaged, holders.values()))
    missing = quorum = 0
    if call.nmasters is not None:
        missing = max(0, call.nmasters - len(voters))
        quorum = (call.nmasters if repairs == UPSTREAM else len(voters) + missing) // 2 + 1
    elect = elect_upstream if repairs == UPSTREAM else elect_repaired
    agreeing, focus, matches = elect(call, {} if call.end else holders, quorum)
    if focus is not None:
        result = result._replace(focus=focus, focus_index=focus)
    counts = {
        "end": call.end,
        "end_error": result.error or first_error(ended),
        "no_focus": result.focus is None,
        "missing": missing,
        "quorum": quorum,
        "pending": len(empty) - len(ended),
        "finished": len(ended) - len(failed),
        "failed": len(failed),
        "holders": len(holders),
        "damaged": len(damaged),
        "agreeing": agreeing,
    }
    returned, stored = first_row(rows or CHECK_ROWS[repairs], counts)
    if returned == "validate":
        return validate(call, result, matches, agreeing == len(voters))
    codes = CONSTANTS | {
        "unchanged": result.error,
        "end error": counts["end_error"],
        "first failure": first_error(failed),
        "first damage": first_error(damaged[:1]) or C.EIO,
    }
    return result._replace(code=codes[returned], error=codes[stored])


def validate(call, result, matches, all_agree):
    if result.focus is None:  # only a table that lacks a row gets here
        return None
    focus = call.slots[result.focus].chain
    flags = result.flags & ~flags_named(re.search("1. Clear (.*) in the cluster's flags", PAGE)[1])
    marks = list(result.slot_flags)
    for index, slot in enumerate(call.slots):
        if slot.type not in FLAGS_BY_TYPE:
            continue
        if_usable, if_matching, own = FLAGS_BY_TYPE[slot.type]
        if is_usable(slot):
            flags |= if_usable
        if matches(slot):
            flags |= if_matching
            marks[index] |= own
            is_alike = (slot.chain.key, slot.chain.tid, layout(slot.chain)) == (focus.key, focus.tid, layout(focus))
            if focus.flags & C.PFSBOUNDARY or is_alike:
                marks[index] &= ~C.INVALID
    slaves = [slot for slot in call.slots if slot.type == C.SLAVE]
    if all_agree:
        flags |= C.MSYNCED
    if all(map(matches, slaves)):
        flags |= C.SSYNCED
    if not slaves:
        flags |= C.NOSOFT
    error = first_error(filter(matches, call.slots))
    ddflag = int(focus.type == C.INODE)
    return result._replace(code=error, error=error, slot_flags=tuple(marks), flags=flags, ddflag=ddflag)


class Operation:
    """feed and collect. A cursor above MAX stands for the repaired version's flag."""

    def __init__(self, run, repairs):
        self.run = run
        self.repairs = repairs
        self.slots = [Slot(kind) for kind in run.types]
        self.queues = [deque() for _ in run.types]
        self.running = set(range(len(run.types)))
        self.cursor = 0
        self.vote = Result(0, 0, None, 0, (), C.LOCKED, 0)
        self.focus_key = None

    def answers(self):
        for event in self.run.events:
            if event.kind == "feed":
                self.queues[event.slot].append((event.entry.chain, event.entry.error or event.entry.chain.error))
            elif event.kind == "done":
                self.running.discard(event.slot)
            else:
                code = self.collect(event.mode)
                marks = tuple(slot.flags for slot in self.slots)
                cluster = (self.vote.error, self.vote.flags, self.vote.ddflag)
                yield Collected(code, self.focus_key, self.vote.focus, marks, *cluster, min(self.cursor, C.MAX))

    def refilled(self, index, slot):
        while not has_chain(slot) or slot.chain.key < self.cursor:
            slot = slot._replace(chain=NO_CHAIN)
            if not self.queues[index]:
                if self.repairs == REPAIRED and index not in self.running and not slot.flags & C.NULL:
                    slot = slot._replace(flags=slot.flags | C.NULL, error=C.EIO)
                break
            chain, error = self.queues[index].popleft()
            slot = slot._replace(chain=chain, error=error)
            if not has_chain(slot):
                slot = slot._replace(flags=slot.flags | C.NULL)
        return slot

    def collect(self, mode):
        while True:
            self.slots = [self.refilled(index, slot) for index, slot in enumerate(self.slots)]
            if mode & C.WAITALL and self.running:
                return C.EINPROGRESS
            keys = [slot.chain.key for slot in self.slots if has_chain(slot)]
            key = min(keys, default=C.MAX)
            call = Call(tuple(self.slots), self.run.nmasters, key, not keys, self.vote.flags, self.vote.ddflag)
            vote = self.vote = check(call, self.repairs)
            self.slots = [slot._replace(flags=flags) for slot, flags in zip(self.slots, vote.slot_flags, strict=True)]
            self.focus_key = None if vote.focus is None else self.slots[vote.focus].chain.key
            if vote.code == C.EINPROGRESS:
                return vote.code
            self.cursor = key + 1 if self.repairs == REPAIRED else min(key + 1, C.MAX)
            upstream, repaired = first_row(COLLECT_ROWS, {"code": vote.code, "end": call.end, "key": key})
            action = repaired if self.repairs == REPAIRED else upstream
            if action != "repeat":
                return vote.code if action == "code" else CONSTANTS[action]


@cache
def calls():
    return list(Profile().cases("check", 2, 3000, 1))


@pytest.mark.slow
@both_versions
def test_the_page_gives_check(repairs):
    assert any(call.nmasters is None for call in calls())
    for call in calls():
        assert (check(call, repairs),) == answer(call, repairs), call


@pytest.mark.slow
@both_versions
def test_the_page_gives_collect(repairs):
    for run in Profile(repairs).cases("collect", 1, 600, 1):
        assert tuple(Operation(run, repairs).answers()) == answer(run, repairs), run


@pytest.mark.slow
@both_versions
def test_no_row_of_check_can_be_left_out(repairs):
    rows = CHECK_ROWS[repairs]
    for index in range(len(rows) - 1):
        shorter = rows[:index] + rows[index + 1 :]
        assert any(check(call, repairs, shorter) != check(call, repairs) for call in calls()), index


@pytest.mark.parametrize(("decision", "kind"), [("check", CheckInput), ("collect", CollectInput)])
def test_the_session_shows_the_answers_of_the_reference(decision, kind):
    request, reply = map(json.loads, re.search(rf'> (.*"{decision}":.*)\n +< (.*)', PAGE).groups())
    case = msgspec.convert(request[decision][0], kind).case()
    outputs = json.loads(msgspec.json.encode(list(map(output_of, answer(case, UPSTREAM)))))
    assert reply["result"] == (outputs if decision == "check" else [outputs])
