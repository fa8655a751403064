"""Evidence that the proof is not vacuous: a run that takes every action, and variants for which the proof must fail.

An *ablation* removes one guard or mechanism by editing a function's source. If the proof still succeeded, either the
mechanism would be redundant or the proof would not check what it claims to.
"""

import ast
import copy
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from typing import Any, Final
from unittest.mock import patch

from hammer2_proofs.engines.smt.source import load, source_of
from hammer2_spec.store import mounting, mounting_model, participation, recovery, recovery_model, snapshots
from hammer2_spec.store import survival as abstract
from hammer2_spec.store.survival import Tid

Function = Callable[..., Any]

EDITS: Final = (
    (abstract.promise, "reports its disk, not its memory", "master.memory", "master.disk"),
    (abstract.promise, "is given twice for one epoch", "epoch <= master.promised", "epoch < master.promised"),
    (abstract.promise, "is not stored", "promised=client.epoch", "promised=master.promised"),
    (abstract.win, "counts void promises", "voters(s, client)", "client.votes"),
    (abstract.win, "keeps the adopted version's tid", "Version(tid, client.prior.writes)", "client.prior"),
    (abstract.confirm, "looks at the memory, not the disk", "master.disk", "master.memory"),
    (abstract.lose_disk, "forgets earlier replacements", "s.masters[n].records | new", "new"),
    (abstract.resync, "sends an uncommitted version", "incoming=committed", "incoming=client.version"),
)
"""Mechanisms of the abstract protocol that are no guard: the action, the fault, and the text with its replacement."""

MECHANISMS: Final[Mapping[str, str]] = {
    "promise": "Promise",
    "restamp": "Win",
    "refuse_lower_epochs": "SyncFinish",
    "never_lower": "SyncFinish",
    "flush_before_ack": "Deliver",
    "read_flushed": "Read",
    "unique_tids": "Abort",
    "epoch_in_tid": "Win",
    "check_predecessor": "Deliver",
    "blank_is_no_evidence": "Promise",
    "record_replacement": "SyncBegin",
    "volatile_is_evidence": "Promise",
    "fixed_majority": "Acknowledge",
    "keep_old_version": "SyncBegin",
    "sound_votes": "Read",
    "stamp_last": "SyncBegin",
    "spare_kept_version": "FreeSpace",
}
"""The protocol's safety mechanisms, each with an action that the abstract protocol does not match without it."""

MOUNTING: Final = (
    (mounting.unsettled_vote, "an unsettled choice votes", "min(chosen, current(slots, Wishes()))", "chosen"),
    (mounting.unsettled_vote, "a disk in doubt votes", "is_in_doubt(slots) or ", ""),
    (mounting.unsettled_vote, "an unreadable second slot votes", "== UNREADABLE", "< UNREADABLE"),
    (mounting.is_confirmed, "a bad second slot confirms nothing", "second < 0 or ", ""),
    (mounting.must_write, "a bad slot is left alone", "held < 0 or ", ""),
    (mounting.must_write, "a rejected header is left alone", "held > chosen or ", ""),
    (mounting.must_write, "an adopted generation is not confirmed", "held != chosen", "False"),
    (
        mounting.settling_order,
        "the other second slot leads",
        "second_slot(newest), second_slot(newest + 1)",
        "second_slot(newest + 1), second_slot(newest)",
    ),
)
SNAPSHOTS: Final = (
    (snapshots.counts_as_holder, "a slave counts as a holder", "n < masters and ", ""),
    (snapshots.counts_as_holder, "the full node counts its own copy", " and n != full_node", ""),
    (snapshots.may_do_without, "one other holder is enough", "2 * holders > masters", "holders > 0"),
    (snapshots.do_without, "nodes make room at the same time", "n != s.turn or ", ""),
    (snapshots.count, "part of a copy counts", "s.nodes[n].has_copy", "(s.nodes[n].has_copy or s.nodes[n].has_part)"),
    (snapshots.drop_deleted, "a deletion drops copies before its commit", "not s.deleted", "not s.deleting"),
    (snapshots.refill_earlier, "a blank disk is filled without its snapshot", "s.nodes[n].had_copy", "False"),
)
PARTICIPATION: Final = (
    (participation.may_go_on_without, "a slave stands in for a master", "n < masters and ", ""),
    (participation.may_go_on_without, "a node counts for the majority without it", "n != node", "True"),
    (participation.may_go_on_without, "half of the masters are enough to go on", "> masters", ">= masters"),
    (participation.may_go_on_without, "an older majority goes on", "leader.tid >= members[node].tid", "True"),
    (participation.may_go_on_without, "no node in sync is left out", "leader.tid >=", "leader.tid >"),
)
RECOVERY: Final = (
    (recovery.is_safe, "a blank disk votes", "if other.votes and", "if (other.votes or other.tid == 0) and"),
    (recovery.is_safe, "an absent master votes", "if other.votes and", "if not other.is_seen or other.votes and"),
    (recovery.is_safe, "a master that cannot promise votes", "if other.votes and", "if other.is_seen and"),
    (recovery.is_safe, "the choice ignores receipts", "tid >= committed", "True"),
    (recovery.is_safe, "half of the masters elect", "_is_majority(not_ahead,", "_is_majority(not_ahead + 1,"),
    (
        recovery.may_be_needed,
        "a blank disk lacks a version",
        "(behind, m",
        "(behind + sum(1 for k in masters if k.tid == 0 and not k.is_seen), m",
    ),
    (
        recovery.may_be_needed,
        "an absent master lacks a version",
        "(behind, m",
        "(behind + sum(1 for k in masters if not k.is_seen), m",
    ),
    (recovery.may_be_needed, "restored images outvote a receipt", " and has_committed", ""),
    (
        recovery.may_be_needed,
        "half of the masters outvote a damaged version",
        "(behind, m",
        "(behind + 1, m",
    ),
    (recovery.is_candidate, "a damaged version always wins", "masters[n].is_whole", "True"),
    (recovery.is_candidate, "a damaged version never wins", " or may_be_needed(masters, committed, n)", ""),
    (recovery.is_candidate, "no majority needs to take the version", "masters[n].takers", "len(masters)"),
    (recovery.choose, "the last candidate wins", "master.tid > chosen_tid and ", ""),
    (recovery.is_readable, "a read ignores receipts", "master.tid >= committed", "True"),
    (recovery.is_readable, "a read counts absent masters", "other.is_seen and other.tid ==", "other.tid =="),
    (recovery.is_readable, "half of the masters serve a read", "(same_tid, m", "(same_tid + 1, m"),
    (recovery.is_readable, "a read needs no receipt for equal content", "master.last_write <= committed", "True"),
    (recovery.is_readable, "unknown contents are equal", "master.last_write > 0", "True"),
    (recovery.is_readable, "one master's content serves a read", "_is_majority(same_content, masters)", "True"),
)
"""The rules for mounting, snapshots, participation and recovery, in the form of EDITS."""


@contextmanager
def in_place(function: Function, variant: Function) -> Iterator[None]:
    """Let the models of mounting, snapshots, participation and recovery call a variant of one of their functions."""
    with ExitStack() as stack:
        for module in (mounting, mounting_model, snapshots, participation, recovery, recovery_model):
            if getattr(module, function.__name__, None) is function:
                stack.enter_context(patch.object(module, function.__name__, variant))
        yield


def edited(function: Function, old: str, new: str) -> Function:
    """Return a dialect function with a change to its source, as ``ast.unparse`` writes that."""
    text = ast.unparse(source_of(function).tree)
    if old not in text:
        raise ValueError(f"{function.__name__} does not contain {old!r}")
    return _loaded(function, text.replace(old, new), f"{old} -> {new}")


def _loaded(function: Function, text: str, change: str) -> Function:
    used = {node.id for node in ast.walk(ast.parse(text)) if isinstance(node, ast.Name)} & function.__globals__.keys()
    imports = f"from {function.__module__} import {', '.join(sorted(used))}\n" if used else ""
    variant: Any = load(imports + text, f"<{function.__name__}: {change}>")[function.__name__]
    return variant  # type: ignore[no-any-return]  # the function that the text defines


def _without_each_guard(action: Function) -> Iterator[tuple[str, Function]]:
    """Yield the action without each of the conditions under which it returns None."""
    tree = copy.deepcopy(source_of(action).tree)
    for statement in tree.body:
        match statement:
            case ast.If(test=test, body=[ast.Return(value=ast.Constant(value=None))]):
                reasons = test.values if isinstance(test, ast.BoolOp) and isinstance(test.op, ast.Or) else [test]
                for reason in reasons:
                    others = [other for other in reasons if other is not reason]
                    statement.test = ast.BoolOp(ast.Or(), [*others, ast.Constant(value=False)])
                    change = f"is taken although {ast.unparse(reason)}"
                    yield change, _loaded(action, ast.unparse(tree), change)
                statement.test = test


def variants() -> Iterator[tuple[str, Function]]:
    """Yield each action of the abstract protocol without one guard or other mechanism, and a description."""
    for action in abstract.ACTIONS:
        for change, variant in _without_each_guard(action):
            yield f"{action.__name__} {change}", variant
    for action, fault, old, new in EDITS:
        yield f"{action.__name__} {fault}", edited(action, old, new)


def _commit(c: int, *masters: int) -> Iterator[tuple[Any, ...]]:
    for n in masters:
        yield from ((abstract.send, c, n), (abstract.accept, n), (abstract.flush, n), (abstract.confirm, c, n))
    yield abstract.commit, c


def tour() -> Iterator[tuple[Function, abstract.State | None]]:
    """In CPython, write 0, replace master 0's disk, and read through it. Stop at a disabled step."""
    epoch = abstract.Epoch(1)
    steps: list[tuple[Any, ...]] = [
        *(
            (abstract.elect, 0, epoch),
            (abstract.promise, 0, 0),
            (abstract.promise, 0, 1),
            (abstract.win, 0, Tid(epoch, 0)),
        ),
        *_commit(0, 0, 1),
        *((abstract.begin, 0, Tid(epoch, 1), frozenset({0})), *_commit(0, 0, 1)),
        *((abstract.crash, 1), (abstract.lose_disk, 0, 1)),
        *((abstract.begin, 0, Tid(epoch, 2), frozenset({1})), *_commit(0, 1, 2)),
        *((abstract.resync, 0, 0), (abstract.refill, 0)),
        *((abstract.read, 1, 0), (abstract.confirm, 1, 0), (abstract.confirm, 1, 2), (abstract.commit, 1)),
    ]
    state = abstract.State((abstract.Master(),) * 3, (abstract.Client(),) * 2)
    for action, *arguments in steps:
        state = action(state, *arguments)
        yield action, state
        if state is None:
            return
