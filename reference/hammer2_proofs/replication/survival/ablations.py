"""Evidence that the proof is not vacuous: a run that takes every action, and variants for which the proof must fail.

An *ablation* removes one guard or mechanism by editing a function's source. If the proof still succeeded, either the
mechanism would be redundant or the proof would not check what it claims to.
"""

import ast
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, Final

from hammer2_models.replication import survival as abstract
from hammer2_models.replication.survival import Tid
from hammer2_proofs.engines.mutation.injection import Bug, Edit, read_bugs
from hammer2_proofs.smt.source import source_of

Function = Callable[..., Any]

BUGS: Final = read_bugs(Path(__file__).with_name("ablations.toml"))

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


def of_part(part: str) -> list[Bug]:
    """Return the listed ablations that a part of the proof must refute."""
    return [bug for bug in BUGS.values() if bug.check == part]


def _without_each_guard(action: Function) -> Iterator[Bug]:
    """Yield the action without each of the conditions under which it returns None."""
    place = f"{action.__module__}:{action.__name__}"
    for statement in source_of(action).tree.body:
        match statement:
            case ast.If(test=test, body=[ast.Return(value=ast.Constant(value=None))]):
                reasons = test.values if isinstance(test, ast.BoolOp) and isinstance(test.op, ast.Or) else [test]
                for reason in reasons:
                    others = [other for other in reasons if other is not reason]
                    weaker = ast.BoolOp(ast.Or(), [*others, ast.Constant(value=False)])
                    edit = Edit(place, f"if {ast.unparse(test)}:", f"if {ast.unparse(weaker)}:")
                    yield Bug(f"{action.__name__} is taken although {ast.unparse(reason)}", (edit,))


def variants() -> Iterator[tuple[Function, Bug]]:
    """Yield each action of the abstract protocol, with the removal of one of its guards or other mechanisms."""
    for action in abstract.ACTIONS:
        yield from ((action, bug) for bug in _without_each_guard(action))
    for bug in of_part("page"):
        yield getattr(abstract, bug.edits[0].function), bug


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
