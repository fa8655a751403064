"""Random search and shrinking with Hypothesis, for any kind of test case.

Hypothesis shrinks a test that raises, so a failing result is wrapped in ``Found``. The latest failure is also kept
outside Hypothesis. It can then be reported even if the port behaves differently on a repeat, or is abandoned during
shrinking.
"""

from collections.abc import Callable
from typing import Any

from hypothesis import HealthCheck, Phase, given, seed, settings
from hypothesis import strategies as st
from hypothesis.errors import Flaky

from hammer2_oracle.conform.judging import GOOD, CaseResult, Judged
from hammer2_oracle.conform.port.examination import GivenUp
from hammer2_proofs.common.backend import BACKEND


class Found(Exception):
    """A failing test case."""

    def __init__(self, judgement: Any) -> None:  # noqa: ANN401 - any kind of case
        super().__init__(judgement.standing.value)
        self.judgement = judgement


class Notes[J: Judged]:
    """Forwards results until the first failure. Later cases only shrink that failure."""

    def __init__(self, note: Callable[[J], None]) -> None:
        self.note = note
        self.first_failure: CaseResult | None = None

    def take(self, judgement: J) -> J:
        """Forward a passing result, or raise Found. Shrinking must not turn a wrong answer into a crash."""
        if self.first_failure is None and judgement.standing in GOOD:
            self.note(judgement)
        elif self.first_failure in (None, judgement.standing):
            self.first_failure = judgement.standing
            raise Found(judgement)
        return judgement


def smallest_bad[T](
    strategy: st.SearchStrategy[T],
    ask: Callable[[T], None],
    examples: int,
    seed_number: int,
) -> Any:  # noqa: ANN401 - any kind of case
    """Run random examples through ``ask``, which raises Found, and return the smallest failure or None.

    Raise GivenUp if the implementation is abandoned before any failure.
    """
    last: list[Any] = []

    @seed(seed_number)
    @settings(
        max_examples=examples,
        database=None,
        deadline=None,
        derandomize=False,
        backend=BACKEND,
        report_multiple_bugs=False,
        phases=[Phase.generate, Phase.shrink],
        suppress_health_check=list(HealthCheck),
    )
    @given(strategy)
    def search(drawn: T) -> None:
        try:
            ask(drawn)
        except Found as found:
            last[:] = [found.judgement]
            raise

    try:
        search()
    except Found, GivenUp, Flaky:
        if not last:
            raise
    return last[0] if last else None
