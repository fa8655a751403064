"""Describe the verdict on a history, as text and as JSON.

A violation is shown in three parts: the first operation that fits no valid order, the values that the key could have
had there, and a *reduced history*, a small selection of operations that still shows the violation. ``explanation``
computes these. Both ``check`` and the concurrent test of ``conform`` use this report.
"""

from collections import Counter
from operator import attrgetter, countOf
from typing import Any, Final, NamedTuple

from hammer2_oracle.history.checker import Verdict
from hammer2_oracle.history.explanation import Violation
from hammer2_oracle.history.model import NEVER, History, Operation, Value, events_of, literal
from hammer2_oracle.terminal.words import shortened
from hammer2_proofs.support.command_lines import quoted
from hammer2_proofs.support.words import counted

LISTED: Final = 30
OUTCOMES: Final = {"ok": "ok", "info": "outcome unknown", "fail": "failed", "mismatch": "found another value"}
VERDICTS: Final = {True: "linearizable", False: "not linearizable", None: "undecided"}


class Report(NamedTuple):
    """A verdict, with the name and size of its history."""

    name: str
    counts: dict[str, int]
    verdict: Verdict
    fitting: tuple[Value, ...] = ()
    """Another initial value under which the history is linearizable, if one was found."""

    @classmethod
    def of(cls, name: str, history: History, verdict: Verdict) -> "Report":
        """Count the operations and faults of a history."""
        operations = history.operations
        outcomes = Counter(map(attrgetter("outcome"), operations))
        unfinished = countOf(map(attrgetter("end"), operations), NEVER)
        counts = {
            "operations": len(operations),
            "acknowledged": outcomes["ok"] + outcomes["mismatch"],
            "timeouts": outcomes["info"] - unfinished,
            "unfinished": unfinished,
            "faults": len(history.faults),
        }
        return cls(name, counts, verdict)

    def headline(self) -> str:
        """Return the verdict in one line."""
        parts = [counted(self.counts["operations"], "operation"), f"{self.counts['acknowledged']:,} acknowledged"]
        nouns = {"timeouts": "timeout", "unfinished": "unfinished operation", "faults": "fault event"}
        parts += [counted(self.counts[name], noun) for name, noun in nouns.items() if self.counts[name]]
        return f"{self.name}: {VERDICTS[self.verdict.linearizable]} ({', '.join(parts)})"

    def reasons(self) -> list[str]:
        """Return the lines that explain the verdict."""
        linearizable, key, violation, limit = self.verdict
        lines = [] if key is None else [f"Key: {literal(key)}"]
        if violation:
            lines.append(f"First operation that cannot be placed: {described(violation.operation)}")
            lines.append(_possible(violation))
        for value in self.fitting:
            option = quoted(f"--initial={literal(value)}")
            lines.append(f"The history is linearizable if every key starts at {literal(value)}. If so, pass {option}")
        if limit:
            lines.append(f"The search{'' if linearizable is None else ' for the first violation'} stopped: {limit}")
        return [shortened(line) for line in lines]

    def details(self) -> list[str]:
        """Return the reasons, followed by the reduced history."""
        lines = self.reasons()
        if violation := self.verdict.violation:
            cut = f"the last {LISTED} of " if len(violation.reduced) > LISTED else ""
            lines.append(f"Reduced history ({cut}{counted(len(violation.reduced), 'operation')}):")
            for operation in violation.reduced[-LISTED:]:
                lines.append(f"{'>' if operation == violation.operation else ' '} {described(operation)}")
        return lines

    def as_json(self) -> dict[str, Any]:
        """Return the object that docs/reference/histories.md describes."""
        result = {"file": self.name, **self.counts, **self.verdict._asdict(), "fitting_initial": list(self.fitting)}
        if found := self.verdict.violation:
            result["violation"] = {
                "operation": events_of([found.operation])[-1],
                "invoke_line": found.operation.line,
                "line": found.operation.end_line,
                "possible": found.possible,
                "exhaustive": found.exhaustive,
                "reduced": events_of(found.reduced),
            }
        return result


def described(it: Operation) -> str:
    """Describe an operation and its place in the file."""
    place = f"lines {it.line}-{it.end_line}" if it.end_line else f"from line {it.line}"
    return shortened(f"{place}, process {it.process}: {it} ({OUTCOMES[it.outcome] if it.end_line else 'in progress'})")


def _common_prefix_length(texts: list[str]) -> int:
    for position, characters in enumerate(zip(*texts, strict=False)):
        if len(set(characters)) > 1:
            return position
    return min(map(len, texts))


def _possible(violation: Violation) -> str:
    if not violation.possible:
        return "Possible values: none found within the limits of the explanation"
    texts = [literal(value) for value in violation.possible]
    # Appends make long strings that differ only near their end, so a long common start is cut.
    shared = _common_prefix_length([*texts, literal(violation.operation.value)])
    values = ", ".join(f'"...{text[shared - 10 :]}' if shared > 24 and text[0] == '"' else text for text in texts)
    return f"Possible values{'' if violation.exhaustive else ' include'}: {values}"
