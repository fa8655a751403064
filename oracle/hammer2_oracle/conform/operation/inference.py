"""Infer a port's repairs from the way it performs operations.

A semantics is a set of repairs, and there are too many sets to try them all. The port answers a fixed list of test
cases once. Each candidate is then scored by how closely the reference reproduces those replies under it, and improved
by toggling one repair at a time. This can stop at a local maximum, so it starts again from each of the standard
semantics unless every reply is explained.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from functools import cache
from itertools import islice
from typing import Final, NamedTuple

from msgspec import UNSET, structs

from hammer2_oracle.conform.operation.case import OK, OperationCase
from hammer2_oracle.conform.operation.checker import Below, OperationJudgement, OperationReply, judged, performances
from hammer2_oracle.conform.operation.generation import fault_free_cases, random_cases
from hammer2_oracle.conform.operation.hypotheses import (
    UNDEFINED,
    Transcript,
    Watched,
    likeness,
    normalized_reply,
    predicted_reply,
    right_for,
)
from hammer2_oracle.conform.port.examination import Examination
from hammer2_oracle.conform.port.implementation import ProtocolError
from hammer2_oracle.conform.port.messages import AskedCall, Done, GivenWorld, OperationQuestion
from hammer2_oracle.conform.resolve import campaigns
from hammer2_oracle.operations import record as records
from hammer2_oracle.operations.kind import STORED, decode
from hammer2_oracle.operations.recorded import Diverged
from hammer2_spec.semantics import BASES, REPAIRED, SEED, Semantics, repairs_of
from hammer2_spec.vocabulary import MAXCLUSTER, BrefType, ClusterFlag, Resolve
from hammer2_spec.vote.configuration import FOREIGN, Configuration

PROGRAMS: Final = 400
"""The number of fault-free runs to search for operations that the repairs change."""
ALIKE: Final = 8
"""The maximum number of such cases for each operation."""
FEW_REPAIRS: Final = 3
"""If more seem to be missing, the claim is wrong in any case."""
CONFIRMING_EXAMPLES: Final = 100
CONFIRMING_CASES: Final = 60


class Observation(NamedTuple):
    """A test case and the port's reply."""

    performance: OperationCase
    said: Transcript


class Inferred(NamedTuple):
    """The result of an inference."""

    semantics: Semantics
    unexplained: int
    """The number of answers that the semantics does not explain."""
    untold: tuple[str, ...]
    """Repairs that affect no answer. They keep their claimed value."""


@cache
def questions() -> tuple[OperationCase, ...]:
    """Return the cases that distinguish repairs: stored counterexamples, decisions and fault-free runs."""
    return tuple(_questions())


def _questions() -> Iterator[OperationCase]:
    for line in STORED.read_bytes().splitlines():
        yield from performances(decode(line))
    for configuration in campaigns.smoke():
        yield decision(configuration)
        unlocked = configuration._replace(prior=None, flags=configuration.flags & ~ClusterFlag.LOCKED)
        yield decision(unlocked, "lock", how=Resolve.ALWAYS)
    for semantics in (SEED, REPAIRED):
        asked = Counter[str]()
        for case in fault_free_cases(semantics, PROGRAMS):
            op = case.question.op
            if asked[op] < ALIKE and predicted_reply(SEED, case) != predicted_reply(REPAIRED, case):
                asked[op] += 1
                yield case


def decision(configuration: Configuration, op: str = "resolve", **args: int) -> OperationCase:
    """Build the case that applies resolve, or another operation that resolves, to a configuration."""
    slots, pfs_nmasters, prior, flags = configuration
    pmp = None if pfs_nmasters is None else 0
    types = [slot.type if slot.present else 0 for slot in slots] + [0] * (MAXCLUSTER - len(slots))
    present = [i for i, slot in enumerate(slots) if slot.present]
    chains = [_chain(slots[i].tid, slots[i].error, pmp) for i in present]
    numbers = [present.index(i) if i in present else None for i in range(MAXCLUSTER)]
    if prior == FOREIGN:
        focus: int | None = len(chains)
        chains.append(_chain(0, 0, pmp))
    else:
        focus = None if prior is None else numbers[prior]
    cluster = records.ClusterRecord(pmp, 1, flags, len(slots), focus, 0, 0, numbers, [0] * MAXCLUSTER)
    pmps = [] if pfs_nmasters is None else [records.PfsRecord(types, pfs_nmasters)]
    world = GivenWorld(pmps, [records.InodeRecord(False, 0)] * 3, chains, {0: cluster}, 1)
    return OperationCase(OperationQuestion(op, {"cluster": 0, **args}, world), [], Done("ok"))


def _chain(tid: int, error: int, pmp: int | None) -> records.ChainRecord:
    """Build the chain of an inode."""
    return records.ChainRecord(BrefType.INODE, 0, 0, 0, 0, 0, 0, tid, 0, 0, 1024, 0, error, None, 0, pmp, 1, 1, None)


class Inquiry:
    """Runs the distinguishing cases, infers the repairs, and checks the replies against them.

    ``known`` names the repairs whose claimed value is already confirmed.
    """

    def __init__(self, claimed: Semantics, known: Sequence[str]) -> None:
        self.claimed = claimed
        self.known = known
        self._replies = list[tuple[OperationCase, list[AskedCall], OperationReply]]()

    def ask(self, examination: Examination, operations: Sequence[str]) -> None:
        """Run all cases. Once the port exits on an assertion, leave out other asserting cases. Raise GivenUp."""
        avoid_assertions = False
        cases = (case for case in questions() if case.question.op in operations)
        for case in cases if self.claimed.marked_nodes else map(_without_marks, cases):
            done = predicted_reply(self.claimed, case).done
            ends_badly = done is None or done.outcome != OK
            if not (avoid_assertions and ends_badly):
                below = Below(case.calls)
                reply = examination.perform(case.question, below)
                avoid_assertions |= ends_badly and isinstance(reply, ProtocolError)
                self._replies.append((case, below.said, reply))

    def settle(self, examination: Examination, cases_of: Callable[[Semantics], Iterable[OperationCase]]) -> None:
        """Settle the repairs that no reply has shown yet, but that the test which follows would show. Raise GivenUp."""
        tried = set()
        while (found := self.infer()).untold and not found.unexplained and found.semantics not in tried:
            tried.add(found.semantics)
            untold = {*found.untold}
            for case in cases_of(found.semantics):
                if not case.asserts and (shown := _shown_by(case, found.semantics, untold)):
                    below = Below(case.calls)
                    reply = examination.perform(case.question, below)
                    untold -= shown
                    self._replies.append((case, below.said, reply))

    def confirm(self, examination: Examination) -> None:
        """Ask more about a few claimed repairs that seem to be missing. Raise GivenUp.

        A port that only omits a repair's needless calls looks like that, until a case needs them.
        """
        found = self.infer().semantics
        blamed = [name for name in repairs_of(self.claimed) if not getattr(found, name)]
        for name in blamed if len(blamed) <= FEW_REPAIRS else ():
            operations = {case.question.op for case, _ in self._observations() if _shown_by(case, found, {name})}
            cases = random_cases(found, CONFIRMING_EXAMPLES, 0, operations)
            for case in islice((case for case in cases if _shown_by(case, found, {name})), CONFIRMING_CASES):
                below = Below(case.calls)
                self._replies.append((case, below.said, examination.perform(case.question, below)))

    def infer(self) -> Inferred:
        """Infer the repairs from the replies so far.

        A port that neither claims nor sets marks may not know their field, so it must get no case of marked_nodes.
        """
        heard = [Observation(case, transcript) for case, transcript in self._observations()]
        has_marks = self.claimed.marked_nodes or any(said.done and said.done.state.behind for _, said in heard)
        return infer(heard, self.claimed, self.known if has_marks else (*self.known, "marked_nodes"))

    def _observations(self) -> Iterator[tuple[OperationCase, Transcript]]:
        for case, calls, reply in self._replies:
            if isinstance(reply, Done):
                yield case, normalized_reply(calls, reply, case.question.world)

    def judged(self, semantics: Semantics) -> Iterator[OperationJudgement]:
        """Yield the result of each case under the given semantics."""
        for case, calls, reply in self._replies:
            right = right_for(semantics, case)
            if right is not None:
                yield judged(right, reply, _replay_calls(right.calls, calls))


def _without_marks(case: OperationCase) -> OperationCase:
    world = case.question.world
    world = structs.replace(world, pmps=[structs.replace(pfs, behind=UNSET) for pfs in world.pmps])
    return case._replace(question=structs.replace(case.question, world=world))


def _shown_by(case: OperationCase, semantics: Semantics, repairs: set[str]) -> set[str]:
    """Return those of the repairs that change the reply to a case if they alone are toggled."""
    watched = Watched(*semantics)
    expected = predicted_reply(watched, case)
    toggled = {name: semantics._replace(**{name: not getattr(semantics, name)}) for name in repairs & watched.read}
    return {name for name, other in toggled.items() if predicted_reply(other, case) != expected}


def _replay_calls(right: Sequence[records.AnyCall], calls: Sequence[AskedCall]) -> Below:
    """Feed the port's recorded calls to a chain layer that expects ``right``."""
    below = Below(right)
    for call in calls:
        with suppress(Diverged):
            below(call)
    return below


class Look(NamedTuple):
    """The fit of one semantics to one reply."""

    likeness: float
    read: frozenset[str]
    """The repairs that the operation consulted."""


class Fit(NamedTuple):
    """The fit of one semantics to all replies."""

    semantics: Semantics
    looks: list[Look]

    @property
    def score(self) -> float:
        """The total similarity."""
        return sum(look.likeness for look in self.looks)


class _Scorer:
    """Compares semantics with the replies, caching on the repairs that each operation consults."""

    def __init__(self, heard: Sequence[Observation]) -> None:
        self._observations = heard
        self._known: list[list[tuple[Semantics, Look]]] = [[] for _ in heard]

    def look(self, semantics: Semantics, index: int) -> Look:
        """Return the fit to the n-th reply."""
        for before, look in self._known[index]:
            if all(getattr(before, name) == getattr(semantics, name) for name in look.read):
                return look
        watched = Watched(*semantics)
        observation = self._observations[index]
        look = Look(
            likeness(predicted_reply(watched, observation.performance), observation.said), frozenset(watched.read)
        )
        self._known[index].append((semantics, look))
        return look


def infer(heard: Sequence[Observation], claimed: Semantics, known: Sequence[str] = ()) -> Inferred:
    """Return the semantics that best explains the replies, preferring the claimed repairs in a tie.

    ``known`` names the repairs whose claimed value is already confirmed.
    """
    switches = [name for name in Semantics._fields if name not in known]
    scorer = _Scorer(heard)
    fixed = {name: getattr(claimed, name) for name in known}
    best = None
    for start in (claimed, *(base._replace(**fixed) for base in BASES.values())):
        fit = _hill_climb(Fit(start, [scorer.look(start, index) for index in range(len(heard))]), scorer, switches)
        if best is None or fit.score > best.score:
            best = fit
        if best.score == len(heard):
            break
    assert best is not None  # noqa: S101 - there is always a start
    best = _without_unfounded_blame(best, claimed, scorer)
    undetermined = []
    for name in switches:
        other = _toggled(best, name, scorer)
        if other.score == best.score:
            undetermined.append(name)
            if getattr(best.semantics, name) != getattr(claimed, name):
                best = other
    return Inferred(best.semantics, sum(look.likeness < UNDEFINED for look in best.looks), tuple(undetermined))


def _without_unfounded_blame(fit: Fit, claimed: Semantics, scorer: _Scorer) -> Fit:
    """Restore each claimed repair, unless some reply is predicted only without it, and none is explained only with it.

    A reply that is merely closer to a prediction is no evidence, and neither is a case that becomes undefined.
    """
    for name in repairs_of(claimed):
        if not getattr(fit.semantics, name):
            restored = _toggled(fit, name, scorer)
            pairs = [(old.likeness, new.likeness) for old, new in zip(fit.looks, restored.looks, strict=True)]
            is_missed = any(without == 1 and with_it < 1 for without, with_it in pairs)
            is_shown = any(without < UNDEFINED and with_it == 1 for without, with_it in pairs)
            if is_shown or not is_missed:
                return _without_unfounded_blame(restored, claimed, scorer)
    return fit


def _hill_climb(fit: Fit, scorer: _Scorer, switches: Sequence[str]) -> Fit:
    """Toggle repairs greedily until the score stops improving."""
    while fit.score < len(fit.looks):
        before = fit.score
        for name in switches:
            other = _toggled(fit, name, scorer)
            if other.score > fit.score:
                fit = other
        if fit.score == before:
            break
    return fit


def _toggled(fit: Fit, name: str, scorer: _Scorer) -> Fit:
    """Return the fit with one repair toggled."""
    other = fit.semantics._replace(**{name: not getattr(fit.semantics, name)})
    return Fit(
        other, [scorer.look(other, index) if name in look.read else look for index, look in enumerate(fit.looks)]
    )
