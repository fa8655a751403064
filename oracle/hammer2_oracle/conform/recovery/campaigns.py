"""Run the plain port's searches and machine on a port, which so takes the steps of the theorem."""

from collections.abc import Callable, Collection, Iterable, Iterator
from functools import partial
from typing import Final, NamedTuple

from hammer2_oracle.conform.port.examination import Examination, GivenUp
from hammer2_oracle.conform.port.messages import Introduction
from hammer2_oracle.conform.recovery.conversations import Abandoned
from hammer2_oracle.conform.recovery.groups import Groups
from hammer2_oracle.conform.recovery.judgement import RecoveryJudgement, judge_sequence
from hammer2_oracle.conform.recovery.stand_ins import ON_ONE_FILE, OPERATIONS, standing_in
from hammer2_proofs.common.garbage import rare_garbage_collection
from hammer2_proofs.plain.sequences.checks import (
    DEEP_DIRECTORY_SCOPES,
    DEEP_SCOPES,
    HEALING,
    SCOPES,
    Check,
    Scope,
    run_machine,
    run_search,
    search_directories,
    sweep_healing,
)
from hammer2_proofs.plain.sequences.machine import FileMachine, PlainMachine
from hammer2_proofs.plain.sequences.program import Broken
from hammer2_proofs.plain.sequences.search import Bound
from hammer2_proofs.support.words import counted
from hammer2_spec.semantics import REPAIRED, Semantics, keeps_one_file

OF_TWO_GROUPS: Final = ((Scope(("SM", "sm")), Groups.BOTH), (Scope(("SM",)), Groups.SOFT_SLAVES))
IN_DIRECTORIES: Final = ("lookup", "next", "parent", "create", "rename", "delete", "move")
DIRECTORY_SCOPES: Final = ((("M", "m", "MM", "mm"), Bound(4, 1)), (("MMM",), Bound(3, 1)))


class Campaign(NamedTuple):
    """A search, or the runs of the machine."""

    name: str
    check: Check
    groups: Groups = Groups.ONE
    calls: tuple[str, ...] = ()
    """Those of move and heal that it tests."""
    is_costly: bool = False
    """Whether it finds less for its time than the random single calls."""


def performed_by(port: Introduction, semantics: Semantics, *, with_operations: bool) -> list[str]:
    """Return what a port performs in a sequence, beside the recovery. The plain port performs the rest.

    The theorem is about the repaired operations, so those of other semantics take part only where they keep it.
    """
    kept = OPERATIONS if semantics == REPAIRED else ON_ONE_FILE if keeps_one_file(semantics) else ()
    return [name for name in (*(kept if with_operations else ()), "heal") if name in port.offered]


def planned(
    nodes: int, runs: int, seed: int, count: Callable[[], None], performed: Collection[str], semantics: Semantics
) -> Iterator[Campaign]:
    """Yield the campaigns for a port that performs these calls. ``nodes`` bounds the searches."""

    def searches(scopes: Iterable[tuple[Scope, Groups]], sizes: range, *, is_costly: bool) -> Iterator[Campaign]:
        for scope, groups in scopes:
            if clusters := tuple(roles for roles in scope.clusters if len(roles) in sizes and len(roles) <= nodes):
                search = partial(run_search, *scope._replace(clusters=clusters), count)
                name = f"recovery: every order on up to {counted(min(nodes, sizes[-1]), 'node')}"
                yield Campaign(name, search, groups, is_costly=is_costly)

    if "heal" in performed:
        clusters = tuple(roles for roles in ("M", "m", *HEALING, "M" * 5) if min(len(roles), 3) <= nodes)
        yield Campaign("recovery: heal with lasting faults", partial(sweep_healing, clusters, count), calls=("heal",))
    is_on_one_file = semantics != REPAIRED and not {*performed}.isdisjoint(OPERATIONS)
    has_directories = not is_on_one_file and not {*performed}.isdisjoint(IN_DIRECTORIES)
    for clusters, bound in (DEEP_DIRECTORY_SCOPES if nodes > 3 else DIRECTORY_SCOPES) if has_directories else ():
        if small := tuple(roles for roles in clusters if len(roles) <= nodes):
            search = partial(search_directories, small, bound, count)
            yield Campaign("recovery: every order in two directories", search, calls=("move",), is_costly=nodes > 3)
    of_one_group = [(scope, Groups.ONE) for scope in (DEEP_SCOPES if nodes > 3 else SCOPES)]
    yield from searches(of_one_group[:1], range(1, 3), is_costly=False)
    if runs:
        machine = FileMachine if is_on_one_file else PlainMachine
        check = partial(run_machine, seed, runs, count, machine)
        yield Campaign(f"recovery: {runs:,} random sequences", check, calls=("move", "heal"))
    yield from searches([*of_one_group[1:], *OF_TWO_GROUPS], range(1, 3), is_costly=True)
    yield from searches(of_one_group, range(3, 4), is_costly=True)


def first_failure(
    campaigns: Iterable[Campaign],
    examination: Examination,
    operations: Collection[str],
    begin: Callable[[str], None],
    passed: Callable[[str], None],
) -> RecoveryJudgement | None:
    """Run the campaigns until one fails, and return its shortest sequence. Raise GivenUp."""
    for name, check, groups, *_ in campaigns:
        begin(name)
        try:
            with standing_in(examination, operations, groups), rare_garbage_collection():
                passed(check() + ("" if groups is Groups.ONE else f", {groups}"))
        except Abandoned as reason:
            raise GivenUp(str(reason)) from None
        except Broken as broken:
            judgement = judge_sequence(broken.program, examination, operations, groups)
            if not judgement.is_failure:
                cause = "it must keep no state between requests"
                rule = str(broken).partition("\n")[0]
                raise GivenUp(f"a sequence failed once and then passed; {cause}: {rule}") from None
            return judgement
    return None
