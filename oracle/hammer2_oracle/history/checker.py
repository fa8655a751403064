"""Check a history key by key: it is linearizable exactly if the history of each key is.

*Linearizable* means that each operation appears to take effect at one moment between its call and its answer. For each
key, ``has_witness`` tries to find such an order quickly, and ``obstacle`` searches in full if that fails. Once a
violation is known, the other keys are checked only up to its time, so that the earliest one is reported.
"""

from collections import deque
from collections.abc import Callable
from typing import Final, NamedTuple

from hammer2_oracle.history import explanation
from hammer2_oracle.history.budget import DEFAULT_MEGABYTES, DEFAULT_SECONDS, Budget, LimitReached
from hammer2_oracle.history.explanation import Violation, first_unplaceable, prefix
from hammer2_oracle.history.model import History, Operation
from hammer2_oracle.history.search import obstacle
from hammer2_oracle.history.witness import has_witness
from hammer2_proofs.support.status import ExitStatus

EXPLANATION_SECONDS: Final = 10
"""The time for the possible values and the reduced history. A long check gets five times its own duration."""


class Verdict(NamedTuple):
    """The result of a check."""

    linearizable: bool | None
    """None if a limit was reached first."""
    key: str | None = None
    """The key that is not linearizable, or undecided."""
    violation: Violation | None = None
    limit: str | None = None
    """Why the verdict, or the search for the first violation, is incomplete."""

    @property
    def status(self) -> ExitStatus:
        """The exit status."""
        return {True: ExitStatus.AGREE, False: ExitStatus.DIFFER, None: ExitStatus.UNDECIDED}[self.linearizable]


def check_history(
    history: History,
    *,
    seconds: float = DEFAULT_SECONDS,
    megabytes: int = DEFAULT_MEGABYTES,
    explain: bool = True,
    progress: Callable[[Verdict, float], None] = lambda *_: None,
) -> Verdict:
    """Decide whether a history is linearizable.

    Args:
        history: the operations, and the initial value of the keys.
        seconds: the limit of CPU time.
        megabytes: the limit of additional memory.
        explain: whether to locate and reduce a violation.
        progress: receives the verdict so far, and the share of the history that has been searched.
    """
    budget = Budget(seconds, megabytes)
    keys = history.by_key()
    queue = deque((key, False) for key in keys)
    verdict = Verdict(linearizable=True)
    culprit = None

    def advanced(share: float) -> None:
        progress(verdict if verdict.linearizable is False else Verdict(None), 1 - (len(queue) + 1 - share) / len(keys))

    while queue:
        key, retry = queue.popleft()
        operations: list[Operation] = prefix(keys[key], culprit.end) if culprit else keys[key]
        # A hard key is put off, so that it cannot hide a plain violation in another.
        use_full_budget = retry or not queue
        try:
            share = budget if use_full_budget else budget.part(budget.remaining / 4)
            if not retry and has_witness(operations, history.initial, share):
                continue
            if near := obstacle(operations, share, advanced, history.initial):
                verdict = Verdict(linearizable=False, key=key)
                if not explain:
                    break
                advanced(1)
                culprit = first_unplaceable(operations, near, budget, history.initial)
        except LimitReached as limit:
            if not use_full_budget:
                queue.append((key, True))
            elif verdict.linearizable:
                verdict = Verdict(None, key, limit=str(limit))
            else:
                verdict = verdict._replace(limit=str(limit))
    if culprit:
        allowed = max(EXPLANATION_SECONDS, 5 * (seconds - budget.remaining))
        violation = explanation.explain(keys[culprit.key], culprit, budget.part(allowed), history.initial)
        return verdict._replace(key=culprit.key, violation=violation)
    return verdict
