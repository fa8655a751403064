"""The results for each operation, so that a pass can name the operations that it did not check."""

from collections import Counter
from collections.abc import Collection, Iterator
from typing import Final

from hammer2_oracle.conform.judging import CaseResult
from hammer2_oracle.conform.operation.checker import OperationJudgement
from hammer2_oracle.conform.operation.notices import UNSHOWN
from hammer2_oracle.conform.port.messages import Introduction
from hammer2_oracle.operations.record import OPERATIONS
from hammer2_oracle.terminal.restrictions import Gap, Restriction, is_most, unless_accepted


class OperationCounts:
    """Counts the cases that could have failed a port. Those in which the original asserts could not."""

    def __init__(self, port: Introduction, expected: Collection[str] = OPERATIONS) -> None:
        self._is_declared = bool(port.operations)
        self.implemented: Final = port.implemented
        self.results: Final = {name: Counter[CaseResult]() for name in expected}
        self._unshown: Final[dict[Gap, set[str]]] = {}
        """The operations in which each kind of notice was missing."""

    def note(self, judgement: OperationJudgement) -> None:
        """Count a result."""
        if not judgement.performance.asserts:
            self.results[judgement.performance.question.op][judgement.standing] += 1
            for gap in judgement.unchecked if judgement.standing is CaseResult.AGREES else ():
                self._unshown.setdefault(gap, set()).add(judgement.performance.question.op)

    @property
    def unchecked(self) -> list[str]:
        """The operations without an agreeing case."""
        return [name for name, counts in self.results.items() if not counts[CaseResult.AGREES]]

    def unshown(self, accepted: Collection[str]) -> Iterator[Restriction]:
        """Name the notices that the port has not sent."""
        for gap, names in self._unshown.items():
            yield unless_accepted(f"{UNSHOWN[gap]} was not checked in {', '.join(sorted(names))}", gap, accepted)

    def restrictions(self, accepted: Collection[str]) -> Iterator[Restriction]:
        """Name the unchecked operations. A port that declares its operations must skip none of them."""
        yield from self.unshown(accepted)
        skipped = [name for name, counts in self.results.items() if counts[CaseResult.SKIPPED]]
        if self._is_declared and skipped:
            yield unless_accepted(f"declared operations were skipped: {', '.join(skipped)}", Gap.SKIPPED, accepted)
        elif partly := [name for name in skipped if name not in self.unchecked]:
            yield Restriction(f"operations that were skipped in part: {', '.join(partly)}")
        if unchecked := self.unchecked:
            what = f"{len(unchecked)} of {len(self.results)} operations had no agreeing case: {', '.join(unchecked)}"
            is_mostly_skipped = is_most(len({*skipped} & {*unchecked}), len(self.results))
            yield unless_accepted(what, Gap.SKIPPED, accepted) if is_mostly_skipped else Restriction(what)
