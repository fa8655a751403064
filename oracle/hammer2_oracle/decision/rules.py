"""Explain a wrong answer of resolve: why the expected one is right, and which properties it violates."""

from collections.abc import Iterator, Sequence
from typing import Final

from hammer2_oracle.decision.explanation import KKASSERTS, Explanation, access_in_words, error_in_words, explain
from hammer2_spec.semantics import Semantics
from hammer2_spec.vote.configuration import FOREIGN, Configuration, Verdict
from hammer2_spec.vote.notation import format_flags, format_focus
from hammer2_spec.vote.properties import PROPERTIES, AnyProperty, Property

SINGLE_CALL_PROPERTIES: Final = [prop for prop in PROPERTIES if isinstance(prop, Property)]
"""The properties of a single call."""


def rules(
    configuration: Configuration, semantics: Semantics, fields: Sequence[str], got: Verdict | None
) -> Iterator[str]:
    """Yield the reason for each expected field, then each property that only ``got`` violates.

    ``got`` is None if the answer has an unknown outcome.
    """
    explanation = explain(configuration, semantics)
    for field in fields:
        yield f"why {field}: {_why(field, explanation)}"
    for prop in broken(configuration, explanation.verdict, got):
        yield violation_in_words(prop)


def violation_in_words(prop: AnyProperty) -> str:
    """State a violated property, with the claims and lines that promise it."""
    return f"violated: {prop.sentence} ({', '.join(prop.claims)}, L{prop.lines.replace(', ', ', L')})"


def member_or_foreign(configuration: Configuration, focus: int | None) -> int | None:
    """Return a focus, or FOREIGN if it names a slot without a member."""
    slots = configuration.slots
    return focus if focus is None or (0 <= focus < len(slots) and slots[focus].present) else FOREIGN


def _why(field: str, explanation: Explanation) -> str:
    verdict = explanation.verdict
    match field:
        case "outcome":
            return "; ".join(KKASSERTS.get(verdict.outcome, ("no assertion of the original fires",)))
        case "focus":
            return f"{format_focus(verdict.focus)}, {explanation.focus_why}"
        case "error":
            return error_in_words(explanation)
        case _:
            quorum = explanation.quorum_why
            access = access_in_words(explanation)
            return f"{format_flags(verdict.flags)}; quorum {quorum}; access {access}"


def broken(configuration: Configuration, expected: Verdict, got: Verdict | None) -> list[Property]:
    """Return the properties that ``got`` violates and ``expected`` does not."""
    if got is None:
        return []
    got = got._replace(focus=member_or_foreign(configuration, got.focus))
    return [
        prop
        for prop in SINGLE_CALL_PROPERTIES
        if prop.given(configuration, got)
        and not prop.holds(configuration, got)
        and not (prop.given(configuration, expected) and not prop.holds(configuration, expected))
    ]
