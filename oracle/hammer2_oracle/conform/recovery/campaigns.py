"""Run the plain port's search and machine on a port. They take the theorem's steps on one file."""

from collections.abc import Callable, Collection, Iterable, Iterator
from functools import partial
from typing import Final, NamedTuple

from hammer2_oracle.conform.port.examination import Examination, GivenUp
from hammer2_oracle.conform.recovery.conversations import Abandoned
from hammer2_oracle.conform.recovery.groups import Groups
from hammer2_oracle.conform.recovery.judgement import RecoveryJudgement, judge_sequence
from hammer2_oracle.conform.recovery.stand_ins import standing_in
from hammer2_oracle.terminal.words import counted
from hammer2_proofs.plain.sequences.checks import DEEP_SCOPES, SCOPES, Check, Scope, run_machine, run_search
from hammer2_proofs.plain.sequences.machine import FileMachine
from hammer2_proofs.plain.sequences.program import Broken
from hammer2_proofs.support.garbage import rare_garbage_collection

OF_TWO_GROUPS: Final = ((Scope(("SM", "sm")), Groups.BOTH), (Scope(("SM",)), Groups.SOFT_SLAVES))


class Campaign(NamedTuple):
    """A search, or the runs of the machine."""

    name: str
    check: Check
    groups: Groups = Groups.ONE


def planned(nodes: int, runs: int, seed: int, count: Callable[[], None]) -> Iterator[Campaign]:
    """Yield the campaigns, the quickest first. ``nodes`` bounds the searches."""

    def searches(scopes: Iterable[tuple[Scope, Groups]], sizes: range) -> Iterator[Campaign]:
        for scope, groups in scopes:
            if clusters := tuple(roles for roles in scope.clusters if len(roles) in sizes and len(roles) <= nodes):
                search = partial(run_search, *scope._replace(clusters=clusters), count)
                yield Campaign(
                    f"recovery: every order on up to {counted(min(nodes, sizes[-1]), 'node')}", search, groups
                )

    of_one_group = [(scope, Groups.ONE) for scope in (DEEP_SCOPES if nodes > 3 else SCOPES)]
    yield from searches([*of_one_group, *OF_TWO_GROUPS], range(1, 3))
    if runs:
        yield Campaign(f"recovery: {runs:,} random sequences", partial(run_machine, seed, runs, count, FileMachine))
    yield from searches(of_one_group, range(3, 4))


def first_failure(
    campaigns: Iterable[Campaign],
    examination: Examination,
    operations: Collection[str],
    begin: Callable[[str], None],
    passed: Callable[[str], None],
) -> RecoveryJudgement | None:
    """Run the campaigns until one fails, and return its shortest sequence. Raise GivenUp."""
    for name, check, groups in campaigns:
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
