"""Add turns to the record of a campaign. Each kind of failure of a machine is shrunk, printed and kept once."""

from collections import Counter
from collections.abc import Sequence
from typing import Final

from hammer2_oracle.selfcheck.fuzz.failed_runs import FailedRun
from hammer2_oracle.selfcheck.fuzz.machines import Turn, failure_of
from hammer2_oracle.selfcheck.fuzz.record import Campaign
from hammer2_proofs.common.aiming import Places, merge
from hammer2_proofs.support.progress import progress_display
from hammer2_proofs.support.words import counted


class Tally:
    """Fills in a record. Only the main thread uses it, because a run needs signals."""

    def __init__(self, campaign: Campaign) -> None:
        self.campaign: Final = campaign
        self.failures: Final[dict[str, tuple[str, FailedRun]]] = {}
        """The machine and the run of each failing command."""
        self.places: Final[dict[str, Places]] = {}
        self.entered: Final[set[str]] = set()
        self._kinds: Final[set[tuple[str, str]]] = set()

    def add(self, turns: Sequence[Turn], *, shrinks: bool = True) -> None:
        """Count turns, and keep their new failures. Ctrl-C ends the shrinking, and loses none of them."""
        for turn in turns:
            self._count(turn)
        new = [turn for turn in turns if turn.failed and self._is_first(turn.name, turn.failed)]
        try:
            for turn in new if shrinks else ():
                print(f"  {turn.name}: a run has failed; shrinking it", flush=True)
                with progress_display(turn.name):
                    turn.shrink()
        finally:
            for turn in new:
                if turn.failed:
                    self.keep(turn.name, turn.failed, turn.seed)

    def keep(self, name: str, failed: FailedRun, seed: int = 0) -> str:
        """Record and print a failure. Return its command."""
        report, command = failure_of(name, failed, seed)
        self._kinds.add((name, failed.kind))
        self.failures[command] = name, failed
        self.campaign.failed += 1
        self.campaign.failing.append(command)
        print(report, flush=True)
        return command

    def _is_first(self, name: str, failed: FailedRun) -> bool:
        if (name, failed.kind) in self._kinds:
            print(f"  {name}: a run has failed in the same way as an earlier one", flush=True)
            return False
        self._kinds.add((name, failed.kind))
        return True

    def _count(self, turn: Turn) -> None:
        campaign = self.campaign
        if turn.places:
            merge(self.places.setdefault(turn.name, {}), turn.places)
        self.entered.update(turn.entered)
        campaign.passed += turn.passed
        campaign.runs[turn.name] = campaign.runs.get(turn.name, 0) + turn.passed
        campaign.steps[turn.name] = campaign.steps.get(turn.name, 0) + turn.steps
        campaign.machine_seconds[turn.name] = round(campaign.machine_seconds.get(turn.name, 0) + turn.seconds, 3)
        counts = {name: number for name, number in turn.counts.items() if name != "steps"}
        campaign.counts = dict(Counter(campaign.counts) + Counter(counts))
        speed = counted(round(turn.steps / turn.seconds) if turn.seconds else 0, "step")
        print(f"  {turn.name}: {counted(turn.passed, 'run')} passed, {speed} per second", flush=True)
