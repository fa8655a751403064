"""Check the histories among the files of ``hammer2-cluster check``, and print the results.

A *history* lists the calls and answers of concurrent clients, and must be linearizable. It is checked as a whole file,
and counts as one record in the totals. A wrong initial value makes a correct history fail, so the report suggests
another one if that would fit.
"""

import json
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

import click

from hammer2_cluster.decisions import Decision
from hammer2_oracle.cli.reports.check import command_line, show, summary
from hammer2_oracle.history import History, Verdict, check_history, read_history, scope
from hammer2_oracle.history.budget import DEFAULT_MEGABYTES, DEFAULT_SECONDS
from hammer2_oracle.history.checker import EXPLANATION_SECONDS
from hammer2_oracle.history.initial import fitting_initial
from hammer2_oracle.history.model import Value
from hammer2_oracle.history.reading import is_history
from hammer2_oracle.history.report import VERDICTS, Report
from hammer2_oracle.records.check import Tally, Watcher
from hammer2_oracle.records.reading import Lines
from hammer2_oracle.terminal.files import write_whole
from hammer2_oracle.terminal.options import complain
from hammer2_oracle.terminal.restrictions import Gap, Restriction, show_restrictions, unless_accepted
from hammer2_oracle.terminal.screen import Screen
from hammer2_proofs.support.command_lines import quoted
from hammer2_proofs.support.status import ExitStatus, worst
from hammer2_proofs.support.words import counted
from hammer2_spec.semantics import Semantics


@dataclass
class Histories:
    """The options for histories, and the reports so far."""

    seconds: float
    megabytes: int
    failed_cas: str | None
    explanations: int
    """The number of violations to explain, or 0 for all."""
    html: Path | None
    reports: list[Report] = field(default_factory=list)
    drawn: list[tuple[Report, History]] = field(default_factory=list)
    initial: Value = None
    found: bool = False
    """Whether some file is a history, even a malformed one."""
    accept: Sequence[str] = ()
    restrictions: list[Restriction] = field(default_factory=list)
    scopes: list[scope.Scope] = field(default_factory=list)

    def take(self, watcher: Watcher, lines: Lines) -> bool:
        """Check a file if it is a history, and return whether it is. Ctrl-C keeps the verdict so far."""
        if not is_history(lines):
            return False
        self.found = True
        compared = None if self.failed_cas is None else self.failed_cas == "compared"
        history = read_history(lines, compared=compared, initial=self.initial)
        if not scope.shows_a_change(history):
            what = f"no read or cas in {lines.file} found a changed value, so a store that keeps nothing would pass"
            self.restrictions.append(unless_accepted(what, Gap.UNANSWERED, self.accept))
        if history.misordered:
            self.restrictions.append(self._about_the_times(lines.file, *history.misordered))
        elif history.unreadable_time:
            what = (
                f"the time in line {history.unreadable_time:,} of {lines.file} is neither a number nor an ISO 8601 "
                "timestamp, so nothing shows that the lines are in real-time order"
            )
            self.restrictions.append(unless_accepted(what, Gap.UNREADABLE_TIMES, self.accept))
        self.scopes.append(scope.Scope.of(lines.file, history))
        verdict = Verdict(None)
        shown = 0
        fitting = list[Value]()

        def note(so_far: Verdict, share: float) -> None:
            nonlocal verdict, shown
            verdict = so_far._replace(limit="interrupted")
            if (more := int(share * lines.bytes_read) - shown) > 0:
                watcher.advance(more, 0)
                shown += more

        try:
            if not history.misordered or Gap.LINE_ORDER in self.accept:  # else even a violation might be false
                verdict = self._check(history, note)
            fitting = fitting_initial(history, verdict, min(self.seconds, EXPLANATION_SECONDS))
        finally:
            self.reports.append(Report.of(lines.file, history, verdict)._replace(fitting=tuple(fitting)))
            if self.html:
                self.drawn.append((self.reports[-1], history))
        watcher.advance(lines.bytes_read - shown, 1)
        return True

    def _about_the_times(self, file: str, earlier: int, later: int) -> Restriction:
        what = f"the times in {file} put line {later:,} before line {earlier:,}, and only the order of the lines counts"
        if Gap.LINE_ORDER not in self.accept:
            what += f" (sort the events by time, for JSON Lines with: jq -cs 'sort_by(.time)[]' {quoted(file)})"
        return unless_accepted(what, Gap.LINE_ORDER, self.accept)

    def _check(self, history: History, note: Callable[[Verdict, float], None]) -> Verdict:
        explain = (
            not self.explanations or sum(bool(report.verdict.violation) for report in self.reports) < self.explanations
        )
        return check_history(history, seconds=self.seconds, megabytes=self.megabytes, explain=explain, progress=note)

    def report(
        self,
        tally: Tally,
        files: Sequence[str],
        decision: Decision,
        semantics: Semantics,
        records: int | None,
        as_json: bool,
    ) -> ExitStatus:
        """Print the results together with those of other records, write the page, and return the exit status."""
        tally.restrictions += [*self.restrictions, *scope.restrictions(self.scopes, self.accept)]
        if self.failed_cas == "ignored":
            tally.restrictions.append(Restriction("a failed cas is not checked", "--failed-cas ignored"))
        status = worst(tally.status, *(report.verdict.status for report in self.reports))
        again = command_line(tally, decision, semantics, self._arguments(files, records))
        command = again if status and "-" not in files else None
        if as_json:
            result = summary(tally, decision, semantics, self.explanations)
            for history in self.reports:
                result["records"] += 1
                result[{True: "agreed", False: "diverged", None: "skipped"}[history.verdict.linearizable]] += 1
            histories = [report.as_json() for report in self.reports]
            click.echo(json.dumps(result | {"histories": histories, "status": int(status), "reproduce": command}))
        else:
            self._show()
            if tally.records:
                show(tally, command, again, status)
            elif self.reports:
                show_restrictions(status, tally.restrictions)
                if status:
                    Screen().line(f"Reproduce with: {command or f'... | {again}'}")
        for file in tally.unreadable_places:
            complain(str(next(unreadable for unreadable in tally.unreadable if unreadable.file == file)))
        if tally.interrupted:
            complain("stopped before all records were checked")
        self._draw()
        return status

    def _arguments(self, files: Sequence[str], records: int | None) -> list[str]:
        options = {
            "--time-limit": self.seconds != DEFAULT_SECONDS and self.seconds,
            "--memory-limit": self.megabytes != DEFAULT_MEGABYTES and self.megabytes,
            "--failed-cas": self.failed_cas,
            "--initial": self.initial is not None and json.dumps(self.initial),
            "--records": records,
        }
        names = [f"./{file}" if file.startswith("-") and file != "-" else file for file in files]
        return [*(f"{name}={value}" for name, value in options.items() if value), *names]

    def _show(self) -> None:
        """Print each verdict with its explanation, and the totals."""
        screen = Screen()
        for report in self.reports:
            screen.line(report.headline(), "bold red" if report.verdict.status else "bold green")
            for line in report.details():
                screen.line(f"    {line}")
        if any(report.verdict.limit not in {None, "interrupted"} for report in self.reports):
            screen.line("To search further, raise --time-limit or --memory-limit.")
        if len(self.reports) > 1:
            totals = Counter(report.verdict.linearizable for report in self.reports)
            parts = ", ".join(f"{totals[verdict]:,} {name}" for verdict, name in VERDICTS.items() if totals[verdict])
            screen.line(f"{counted(len(self.reports), 'history')}: {parts}", "bold")

    def _draw(self) -> None:
        """Write the page, if one was requested."""
        if self.html and self.drawn:
            from hammer2_oracle.history.timeline import page

            write_whole(self.html, page(self.drawn).encode())
