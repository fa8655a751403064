"""The standard that a port is held to: the full vote, or the one-node form of FreeBSD, NetBSD and OpenBSD."""

from collections.abc import Callable, Iterator
from random import Random
from typing import Final, NamedTuple

from hammer2_oracle.records.kinds import Difference
from hammer2_oracle.vote import references
from hammer2_oracle.vote.explanation import differences_by_field
from hammer2_proofs.vote.cases import cases, random_call, random_run
from hammer2_proofs.vote.evaluation import (
    PROPERTIES,
    Answers,
    Case,
    answer,
    assumed,
    decision_of,
    related,
    violated,
    violated_by,
)
from hammer2_proofs.vote.patterns import fits_the_rings, late_failures, patterns, until_it_ends
from hammer2_spec.vote.calls import Call, Entry, Run
from hammer2_spec.vote.check import FLAG_PROPERTIES
from hammer2_spec.vote.collect import in_one_batch
from hammer2_spec.vote.constants import MASTER, NULL, SUPROOT, VOTERS
from hammer2_spec.vote.repairs import UPSTREAM, Repairs

ONE_NODE_FIELDS: Final = ("code", "error", "focus", "key")


class Profile(NamedTuple):
    """The expected repairs, and whether the port supports one node only."""

    repairs: Repairs = UPSTREAM
    one_node: bool = False

    def admits(self, case: Case) -> bool:
        """Test whether a port may be sent a case. A one-node port runs its backend to the end before it collects."""
        if not self.one_node:
            return isinstance(case, Call) or fits_the_rings(case, self.repairs)
        if case.nmasters != 1 or not assumed(case):
            return False
        if isinstance(case, Call):
            return [s.type in VOTERS and s.chain.key in (None, case.key) for s in case.slots] == [True]
        ended = any(it.kind == "feed" and it.entry.chain.key is None for it in case.events)
        return (
            case.types in ((MASTER,), (SUPROOT,))
            and ended
            and list(case.events) == sorted(case.events, key=_is_collect)
        )

    def cases(self, decision: str, slots: int, count: int, seed: int) -> Iterator[Case]:
        """Yield the test cases."""
        yield from filter(self.admits, cases(decision, slots, 0 if self.one_node else count, seed))
        fixed = patterns(decision, count, seed) if count else ()
        if self.one_node:
            fixed = (it if isinstance(it, Call) else in_one_batch(it) for it in fixed)
        yield from filter(self.admits, fixed)
        random = Random(seed)  # noqa: S311 - not a secret
        for _ in range(count if self.one_node else 0):
            node = (random, (random.choice((MASTER, MASTER, SUPROOT)),), 1)
            case = random_call(*node) if decision == "check" else in_one_batch(random_run(*node))
            if self.admits(case):
                yield case

    def properties(self, decision: str) -> list[str]:
        """Name the properties of the answers that apply. One-node ports set no flags."""
        return [name for name, it in PROPERTIES[decision].items() if not (self.one_node and it in FLAG_PROPERTIES)]

    def judges(self, case: Case) -> bool:
        """Test whether a port may be sent a case, and the properties apply to it."""
        return assumed(case) and self.admits(case)

    def judged_cases(self, decision: str, slots: int, count: int, seed: int) -> Iterator[Case]:
        """Yield the test cases for the properties."""
        for case in filter(self.judges, self.cases(decision, slots, count, seed)):
            yield until_it_ends(case) if isinstance(case, Run) and not self._can_reorder(case) else case
        if decision == "collect" and count:
            yield from filter(self.judges, late_failures())

    def _can_reorder(self, case: Case) -> bool:
        return isinstance(case, Call) or all(map(self.admits, related(case)))

    def questions(self, case: Case) -> tuple[Case, ...]:
        """List the cases that ``violated_by`` asks. A long scan would overflow a ring if it were reordered."""
        return related(case) if self._can_reorder(case) else (case,)

    def violated_by(self, case: Case, ask: Callable[[Case], Answers]) -> set[str]:
        """Name the properties that a port violates, on the reading of the case that suits its answers best."""

        def on(reading: Case) -> set[str]:
            sent = dict(zip(related(reading), related(case), strict=True))
            found = violated_by(reading, lambda it: ask(sent[it]), reorder=self._can_reorder(case))
            return found & {*self.properties(decision_of(case))}

        counts = references.violations(case, ask(case)) if isinstance(case, Run) and assumed(case) else {}
        return min(map(on, self._readings(case)), key=len) | counts.keys()

    def violated_upstream(self, case: Case) -> set[str]:
        """Name the properties that upstream violates on any reading of a case."""
        return {name for it in self._readings(case) for name in violated(it, UPSTREAM)}

    def accepted(self, case: Case) -> list[Answers]:
        """List the right answers: the reference's, and for one node also those of the BSD ports."""
        return [answer(it, self.repairs) for it in self._readings(case)]

    def _readings(self, case: Case) -> list[Case]:
        return [case, _as_one_node_sees(case)] if self.one_node else [case]

    def compared(self, answers: Answers) -> Answers:
        """Clear the fields that are not compared."""
        if not self.one_node:
            return answers
        return [type(it)._make(v if k in ONE_NODE_FIELDS else None for k, v in it._asdict().items()) for it in answers]

    def differences(self, case: Case, got: Answers) -> list[Difference]:
        """Compare a port's answers with the closest right ones. Each field is listed once, the code first."""
        return min((self._differences(it, got) for it in self._readings(case)), key=len)

    def _differences(self, case: Case, got: Answers) -> list[Difference]:
        expected = answer(case, self.repairs)
        found = differences_by_field(case, self.compared(expected), self.compared(got))
        if isinstance(case, Call) and None in (expected[0].code, got[0].code):
            return [it for it in found if it.field == "code"]  # after a failed assertion, the outputs mean nothing
        if isinstance(case, Run) and not any(it.field in ("code", "key", "cursor") for it in found):
            found += references.differences(case, self.repairs, got)
        return found


def _is_collect(event: tuple[object, ...]) -> bool:
    return event[0] == "collect"


def _as_one_node_sees(case: Case) -> Case:
    """Remove what the one-node check ignores: tids, chain errors, and the difference between pending and ended."""
    if isinstance(case, Run):
        entries = (Entry(it.chain._replace(tid=1, error=0), it.error or it.chain.error) for _, _, it, _ in case.events)
        return case._replace(events=tuple(a._replace(entry=b) for a, b in zip(case.events, entries, strict=True)))
    slots = (slot._replace(flags=NULL, chain=slot.chain._replace(tid=1, error=0)) for slot in case.slots)
    return case._replace(slots=tuple(slots))
