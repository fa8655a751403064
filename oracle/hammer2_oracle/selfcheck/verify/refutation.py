"""Find the first broken rule in the output of a failed step, together with its counterexample.

Each checker has its own form of output, so there is one pattern for each form.
"""

import re
from typing import Final, NamedTuple

from hammer2_proofs.support.broken_rule import BROKEN_RULE, FRAMES_SHOWN, NO_CRASH


class Refutation(NamedTuple):
    """A broken rule, and the lines that show how."""

    rule: str
    example: list[str]


class _Form(NamedTuple):
    pattern: str
    """Its groups ``example`` and ``more`` are shown below the rule."""
    rule: str
    """A template with the other groups."""


_INDENTED: Final = r"(?:[ ].*\n)*"
_REST: Final = r"(?s:.*)"
_FRAMES: Final = rf"Traceback \(most recent call last\):\n(?P<frames>{_INDENTED})"
_LINK: Final = r"\n(?:During handling of the above exception|The above exception was the direct cause).*\n\n"
_LATER_EXCEPTION: Final = rf"{_LINK}{_FRAMES}.*\n"
_ASSERTION: Final = r"[\w.]*(?:Assertion|Violation)Error: "
_FORMS: Final = (
    _Form(rf"{BROKEN_RULE}(?P<rule>.*)\n(?P<example>{_REST})", r"\g<rule>"),
    # prove
    _Form(rf"refuted +\S+ +[\d.]+ s +(?P<rule>.*)\n(?P<example>{_INDENTED})", r"\g<rule>"),
    # properties
    _Form(r"(?P<example>(?:(?!proved ).*\n){0,40}?)(?P<rule>\w+ is refuted with all repairs)\n", r"\g<rule>"),
    # contracts
    _Form(
        r"(?P<example>(?P<name>\S+): refuted: .*\n) +the broken contract: (?P<rule>.*)\n",
        r"\g<name> breaks its contract: \g<rule>",
    ),
    _Form(rf"(?P<example>(?P<name>\S+): refuted: .*\n{_INDENTED})", r"\g<name> keeps its contracts"),
    # operations and late-nodes
    _Form(rf"(?P<example>\S.*; below: .*\n)  (?P<rule>.*)\n(?P<more>{_INDENTED})", r"\g<rule>"),
    _Form(rf"(?P<rule>\S.*; violated after .*)\n(?P<example>{_INDENTED})", r"\g<rule>"),
    # recordings
    _Form(
        rf"(?P<place>\S+\.jsonl\S*:\d+(?:, \S+)?): (?P<part>.*)\n(?P<example>{_INDENTED})",
        r"the reference agrees with the recording \g<place>; it differs in: \g<part>",
    ),
    # fuzz, and any crash
    _Form(rf"{_FRAMES}{_ASSERTION}(?P<rule>.*?):?\n(?P<example>{_REST})", r"\g<rule>"),
    _Form(rf"{_FRAMES}(?P<rule>\S.*)\n(?P<example>{_REST})", rf"{NO_CRASH}: \g<rule>"),
)


def first_refutation(output: str) -> Refutation | None:
    """Return the refutation of the first form that the output has, or None."""
    for form in _FORMS:
        if match := re.search(f"^{form.pattern}", output, re.MULTILINE):
            return Refutation(match.expand(form.rule), _example(match))
    return None


def _example(match: re.Match[str]) -> list[str]:
    """Of a chain of exceptions, only the first shows its frames. An assertion with an example needs none."""
    groups = match.groupdict()
    example = re.sub(_LATER_EXCEPTION, "", groups["example"] + groups.get("more", "")).strip("\n").splitlines()
    first = re.search(rf"^{_FRAMES}(?P<message>.*)", match.string, re.MULTILINE) if "frames" in groups else None
    if first is None or (example and re.match(_ASSERTION, first["message"])):
        return example
    frames = re.split(r"(?m)^(?=  File )", first["frames"])
    return [*"".join(frames[-FRAMES_SHOWN:]).splitlines(), first["message"], *example]
