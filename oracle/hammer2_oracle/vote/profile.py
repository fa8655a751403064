"""The standard that a port is held to: the cases that it can meet, and the answers that are right for them.

A port must be judged only on cases that its own callers can produce. ``Profile.admits`` defines those cases, and
generation, reordering and shrinking all go through it. There are three kinds of port:

- By default, the nodes run beside the caller as in DragonFly, so feeds and collects interleave freely.
- A synchronous port runs each node's backend to its end, in slot order, before the caller collects.
- A one-node port, as in FreeBSD, NetBSD and OpenBSD, has a single master and no flags. It may ignore parts of a case,
  so a case has two *readings*, and the answer to either is right.
"""

from collections.abc import Callable, Iterator
from random import Random
from typing import Final, NamedTuple

from hammer2_models.upstream.vote.calls import Call, Collected, Entry, Result, Run
from hammer2_models.upstream.vote.check import FLAG_PROPERTIES
from hammer2_models.upstream.vote.collect import in_one_batch
from hammer2_models.upstream.vote.constants import MASTER, NULL, SUPROOT, VOTERS
from hammer2_models.upstream.vote.repairs import UPSTREAM, Repairs
from hammer2_oracle.records.kinds import Difference
from hammer2_oracle.terminal.restrictions import Restriction
from hammer2_oracle.vote import references
from hammer2_oracle.vote.explanation import differences_by_field
from hammer2_oracle.vote.restrictions import ONE_NODE, SYNCHRONOUS
from hammer2_oracle.vote.scans import as_synchronous, growing_scans, is_synchronous, stopped_at_a_wait
from hammer2_proofs.upstream.vote.cases import cases, random_call, random_run
from hammer2_proofs.upstream.vote.evaluation import (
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
from hammer2_proofs.upstream.vote.patterns import fits_the_rings, late_failures, patterns, until_it_ends

ONE_NODE_FIELDS: Final = ("code", "error", "focus", "key")


class Profile(NamedTuple):
    """The expected repairs, and the kind of port."""

    repairs: Repairs = UPSTREAM
    one_node: bool = False
    synchronous: bool = False
    growing_queues: bool = False
    """A node may feed into a full queue. This is always so in a one-node port."""

    @property
    def restrictions(self) -> list[Restriction]:
        """What a test with this profile leaves out."""
        return [ONE_NODE] * self.one_node + [SYNCHRONOUS] * self.synchronous

    # ------------------------------------------------------------ cases

    def admits(self, case: Case) -> bool:
        """Test whether a port may be sent a case."""
        if self.one_node:
            return _is_for_one_node(case)
        if isinstance(case, Call):
            return True
        if self.synchronous and not is_synchronous(case):
            return False
        return self.growing_queues or fits_the_rings(case, self.repairs)

    def cases(self, decision: str, slots: int, count: int, seed: int) -> Iterator[Case]:
        """Yield all simple cases of up to ``slots`` nodes, and unless ``count`` is 0, random ones and the patterns."""
        generate = _one_node_cases if self.one_node else self._cluster_cases
        yield from filter(self.admits, generate(decision, slots, count, seed))

    def _cluster_cases(self, decision: str, slots: int, count: int, seed: int) -> Iterator[Case]:
        yield from map(self._scheduled, cases(decision, slots, count, seed))
        if not count:
            return
        if self.growing_queues and decision == "collect":
            yield from map(self._scheduled, growing_scans())
        yield from map(self._scheduled, patterns(decision, count, seed))

    def _scheduled(self, case: Case) -> Case:
        """Put the events of a run in an order that the port can produce."""
        return as_synchronous(case) if self.synchronous and isinstance(case, Run) else case

    def _readings(self, case: Case) -> list[Case]:
        return [case, _as_one_node_sees(case)] if self.one_node else [case]

    def _seen_by_the_caller(self, answers: Answers) -> Answers:
        return stopped_at_a_wait(answers) if self.synchronous else answers

    # ------------------------------------------------------------ properties

    def properties(self, decision: str) -> list[str]:
        """Name the properties of the answers that apply. One-node ports set no flags."""
        excluded = FLAG_PROPERTIES if self.one_node else ()
        return [name for name, predicate in PROPERTIES[decision].items() if predicate not in excluded]

    def judges(self, case: Case) -> bool:
        """Test whether a port may be sent a case, and the properties apply to it."""
        return assumed(case) and self.admits(case)

    def judged_cases(self, decision: str, slots: int, count: int, seed: int) -> Iterator[Case]:
        """Yield the test cases for the properties. The arguments are those of ``cases``."""
        for case in filter(self.judges, self.cases(decision, slots, count, seed)):
            if isinstance(case, Run) and not self._can_reorder(case):
                # After a failure, a port with other repairs may stop emptying its rings.
                yield until_it_ends(case)
            else:
                yield case
        if decision == "collect" and count:
            yield from filter(self.judges, map(self._scheduled, late_failures()))

    def _can_reorder(self, case: Case) -> bool:
        return isinstance(case, Call) or all(map(self.admits, related(case)))

    def questions(self, case: Case) -> tuple[Case, ...]:
        """List the cases that ``violated_by`` asks. A long scan would overflow a ring if it were reordered."""
        return related(case) if self._can_reorder(case) else (case,)

    def violated_by(self, case: Case, ask: Callable[[Case], Answers]) -> set[str]:
        """Name the properties that a port violates, on the reading of the case that suits its answers best."""
        applicable = set(self.properties(decision_of(case)))

        def answers_to(sent: Case) -> Answers:
            return self._seen_by_the_caller(ask(sent))

        def violated_on(reading: Case) -> set[str]:
            # The properties see the reading, but the port is always sent the case itself.
            sent = dict(zip(related(reading), related(case), strict=True))
            found = violated_by(reading, lambda read: answers_to(sent[read]), reorder=self._can_reorder(case))
            return found & applicable

        violations = min(map(violated_on, self._readings(case)), key=len)
        if isinstance(case, Run) and assumed(case):
            violations.update(references.violations(case, answers_to(case)))
        return violations

    def violated_upstream(self, case: Case) -> set[str]:
        """Name the properties that upstream violates on any reading of a case."""
        return self._replace(repairs=UPSTREAM).violated_by_the_reference(case)

    def violated_by_the_reference(self, case: Case) -> set[str]:
        """Name the properties that are violated with the expected repairs, on any reading of a case."""
        return {name for reading in self._readings(case) for name in violated(reading, self.repairs)}

    # ------------------------------------------------------------ comparison

    def accepted(self, case: Case) -> list[Answers]:
        """List the right answers: the reference's, and for one node also those of the BSD ports."""
        return [answer(reading, self.repairs) for reading in self._readings(case)]

    def compared(self, answers: Answers) -> Answers:
        """Clear the fields that are not compared."""
        if self.one_node:
            return list(map(_one_node_fields, answers))
        return self._seen_by_the_caller(answers)

    def differences(self, case: Case, got: Answers) -> list[Difference]:
        """Compare a port's answers with the closest right ones. Each field is listed once, the code first."""
        return min((self._differences(reading, got) for reading in self._readings(case)), key=len)

    def _differences(self, case: Case, got: Answers) -> list[Difference]:
        expected = answer(case, self.repairs)
        found = differences_by_field(case, self.compared(expected), self.compared(got))
        if isinstance(case, Call) and None in (expected[0].code, got[0].code):
            # After a failed assertion, the other outputs mean nothing.
            return [difference for difference in found if difference.field == "code"]
        is_at_the_same_key = not any(difference.field in ("code", "key", "cursor") for difference in found)
        if isinstance(case, Run) and is_at_the_same_key:
            found += references.differences(case, self.repairs, self._seen_by_the_caller(got))
        return found


# ---------------------------------------------------------------- one node


def _is_for_one_node(case: Case) -> bool:
    """Accept a single voter, whose backend feeds its end mark before the caller collects."""
    if case.nmasters != 1 or not assumed(case):
        return False
    if isinstance(case, Call):
        return len(case.slots) == 1 and case.slots[0].type in VOTERS and case.slots[0].chain.key in (None, case.key)
    has_ended = any(event.kind == "feed" and event.entry.chain.key is None for event in case.events)
    collects_last = list(case.events) == sorted(case.events, key=lambda event: event.kind == "collect")
    return case.types in ((MASTER,), (SUPROOT,)) and has_ended and collects_last


def _one_node_cases(decision: str, slots: int, count: int, seed: int) -> Iterator[Case]:
    yield from cases(decision, slots, 0, seed)
    if not count:
        return
    for case in patterns(decision, count, seed):
        yield case if isinstance(case, Call) else in_one_batch(case)
    rng = Random(seed)  # noqa: S311 - not a secret
    for _ in range(count):
        types = (rng.choice((MASTER, MASTER, SUPROOT)),)
        yield random_call(rng, types, 1) if decision == "check" else in_one_batch(random_run(rng, types, 1))


def _one_node_fields(output: Result | Collected) -> Result | Collected:
    return type(output)._make(value if name in ONE_NODE_FIELDS else None for name, value in output._asdict().items())


def _as_one_node_sees(case: Case) -> Case:
    """Remove what the one-node check ignores: tids, chain errors, and the difference between pending and ended."""
    if isinstance(case, Call):
        slots = (slot._replace(flags=NULL, chain=slot.chain._replace(tid=1, error=0)) for slot in case.slots)
        return case._replace(slots=tuple(slots))
    events = []
    for event in case.events:
        chain, error = event.entry
        events.append(event._replace(entry=Entry(chain._replace(tid=1, error=0), error or chain.error)))
    return case._replace(events=tuple(events))
