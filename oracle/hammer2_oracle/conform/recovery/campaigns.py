"""Run the plain port's search and machine on a port."""

from collections.abc import Callable, Collection, Iterable, Iterator
from functools import partial

from hammer2_oracle.conform.port.examination import Examination, GivenUp
from hammer2_oracle.conform.recovery.conversations import Abandoned
from hammer2_oracle.conform.recovery.judgement import RecoveryJudgement, judge_sequence
from hammer2_oracle.conform.recovery.stand_ins import standing_in
from hammer2_oracle.terminal.garbage import rare_garbage_collection
from hammer2_proofs.plain.sequences.checks import DEEP_SCOPES, SCOPES, Check, run_machine, run_search
from hammer2_proofs.plain.sequences.program import Broken


def planned(nodes: int, runs: int, seed: int, count: Callable[[], None]) -> Iterator[tuple[str, Check]]:
    """Yield each check with the name of its campaign, the quickest first. ``nodes`` bounds the searches."""
    for position, scope in enumerate(DEEP_SCOPES if nodes > 3 else SCOPES):
        if clusters := tuple(roles for roles in scope.clusters if len(roles) <= nodes):
            search = partial(run_search, *scope._replace(clusters=clusters), count)
            yield f"recovery: every order on {', '.join(clusters)}", search
        if position == 0 and runs:
            yield f"recovery: {runs:,} random sequences", partial(run_machine, seed, runs, count)


def first_failure(
    checks: Iterable[tuple[str, Check]],
    examination: Examination,
    operations: Collection[str],
    begin: Callable[[str], None],
    passed: Callable[[str], None],
) -> RecoveryJudgement | None:
    """Run the checks until one fails, and return its shortest sequence. Raise GivenUp."""
    try:
        with standing_in(examination, operations), rare_garbage_collection():
            for campaign, check in checks:
                begin(campaign)
                passed(check())
    except Abandoned as reason:
        raise GivenUp(str(reason)) from None
    except Broken as broken:
        judgement = judge_sequence(broken.program, examination, operations)
        if not judgement.is_failure:
            cause = "it must keep no state between requests"
            raise GivenUp(f"a sequence failed once and then passed; {cause}: {broken}".partition("\n")[0]) from None
        return judgement
    return None
