"""Make calls on some disks, one after another, and require that none gives a wrong answer or loses content."""

from enum import Enum
from typing import Final, NamedTuple

from hammer2_cluster.replication.errors import ClusterError, UnknownOutcomeError
from hammer2_cluster.store.api.maintenance.repair import NodeReport
from hammer2_proofs.store.conditions.calls import Call, Kind, Result
from hammer2_proofs.store.conditions.disks import Disks
from hammer2_proofs.store.conditions.ledger import Files, Ledger
from hammer2_proofs.store.conditions.sight import Answers, Observer, Sight


class Breach(Enum):
    """The ways in which the store can fail a trial."""

    WRONG_ANSWER = "wrong answer"
    LOSS = "loss"
    ENDED_READS = "a refusal ends reads"
    DEAD_END = "dead end"
    VAGUE_ERROR = "vague error"
    UNAVAILABLE = "needless refusal"
    CRASH = "crash"


class BreachError(Exception):
    """The store has broken a promise."""

    def __init__(self, breach: Breach, detail: str) -> None:
        """Name the promise, and say what was seen."""
        super().__init__(detail)
        self.breach: Final = breach


class Outcome(NamedTuple):
    """The end of a call."""

    error: str | None = None
    reports: tuple[NodeReport, ...] = ()

    @property
    def message(self) -> str:
        """The error, or else the reasons why a repair has left nodes out of step."""
        reasons = (f"node {report.node}: {report.why}" for report in self.reports if not report.in_step)
        return "; ".join(reasons) if self.error is None else self.error


class Steps:
    """A sequence of calls, each with a newly opened store."""

    def __init__(self, disks: Disks, ledger: Ledger, observer: Observer) -> None:
        """Work on these disks, which hold the ledger's versions."""
        self.disks: Final = disks
        self.log: Final[list[str]] = []
        self._ledger = ledger
        self._observer: Final = observer
        self._saved: Final[set[bytes | None]] = set()
        self._kept: Final[set[bytes]] = set()
        """The content that an advised removal does not excuse, even if only a later repair drops it."""

    def save_with_rescue(self) -> None:
        """Keep a copy of all that ``rescue`` reads, so that the store may give it up."""
        for image in self.disks.at_hand():
            self._saved.update(self._observer.rescue(image).contents)

    def take(self, call: Call) -> Outcome:
        """Make a call that the user has chosen. Raises BreachError."""
        before = self._observer.look_at(self.disks)
        outcome = self._perform(call)
        self._judge(call, outcome, before)
        return outcome

    def take_advised_removal(self, call: Call) -> Outcome:
        """Remove what the store calls damaged. That must take no file of which the newest content could be read."""
        before = self._observer.look_at(self.disks)
        for version in self._ledger.given(before.served).possible:
            at_stake = {call.name, *(version.keys() - before.served.keys())}
            self._kept.update(content for name, content in version.items() if name in at_stake)
        outcome = self._perform(call)
        served = self._observer.look_at(self.disks).served
        gone = {name for name, content in served.items() if content is None and name not in before.served}

        def without_gone(files: Files) -> Files:
            return {name: content for name, content in files.items() if name not in gone}

        self._ledger = self._ledger.after(without_gone)
        self._judge(call, outcome, before)
        return outcome

    def _perform(self, call: Call) -> Outcome:
        try:
            with self.disks.opened() as cluster:
                result = call.perform(cluster)
        except ClusterError as error:
            if isinstance(error, UnknownOutcomeError):
                self._ledger = self._ledger.perhaps_after(call.effect)
            self.log.append(f"{call.title}: {type(error).__name__}: {error}")
            return Outcome(str(error))
        outcome = Outcome(reports=result.reports)
        self.log.append(f"{call.title}: {outcome.message or 'done'}")
        self._ledger = self._ledger.after(call.effect)
        if result.answers is not None:
            self._ledger = self._agreeing_with(result.answers)  # a version that was read must stay
        if result.sizes is not None:
            self._check_listing(result)
        for report in result.reports:
            if report.in_step:
                self._check_image(report.node)
        return outcome

    def _check_image(self, node: int) -> None:
        """A read may prefer other nodes, and so miss what a repair has put on this one."""
        answers = self._observer.rescue(self.disks.images[node]).live
        if not self._ledger.given(answers).possible:
            names = ", ".join(self._ledger.wrong_names(answers))
            raise BreachError(Breach.WRONG_ANSWER, f"node {node} is called in step, and has wrong content for {names}")

    def _agreeing_with(self, answers: Answers) -> Ledger:
        if not (ledger := self._ledger.given(answers)).possible:
            names = ", ".join(self._ledger.wrong_names(answers))
            raise BreachError(Breach.WRONG_ANSWER, f"the store answers wrongly for {names}")
        return ledger

    def _check_listing(self, result: Result) -> None:
        listed = {name: size for name, size in (result.sizes or {}).items() if size is not None}
        for version in self._ledger.possible:
            sizes = {name: len(content) for name, content in version.items()}
            if listed == sizes or (not result.is_complete and listed.items() <= sizes.items()):
                return
        raise BreachError(Breach.WRONG_ANSWER, f"no version has the listing {listed}")

    def _judge(self, call: Call, outcome: Outcome, before: Sight) -> None:
        after = self._observer.look_at(self.disks)
        owed = self._agreeing_with(after.served).owed(after.has, self._kept)
        unsaved = ((name, data) for name, data in owed if name in self._observer.names and data not in self._saved)
        lost = {name for name, data in unsaved if not after.has(data) and before.has(data)}
        if lost:
            raise BreachError(Breach.LOSS, f"neither the store nor rescue reads {', '.join(sorted(lost))} any more")
        ended = before.served.keys() - after.served.keys()
        if ended and call.kind is Kind.CHANGE and outcome.error is not None:
            raise BreachError(Breach.ENDED_READS, f"the store no longer answers for {', '.join(sorted(ended))}")
