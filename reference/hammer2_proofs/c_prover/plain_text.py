"""Recognize a file that was not saved as plain C, without its headers. Other errors are left to the compiler."""

import re
from collections.abc import Iterator
from typing import Final

from hammer2_proofs.c_prover.program import Place, Unsupported
from hammer2_proofs.c_prover.tokens import PROSE

_IN_COMMENT: Final = "\r"
"""Marks a line that begins inside a comment, and so may continue a directive. Decoded text has no such character."""
_DIRECTIVE: Final = re.compile(r"[ \t\f\v]*+#\s*+(\w*)")
_MARKUP: Final = re.compile(r"\A\s*+[<{%]|-&gt;|&amp;&amp;|&nbsp;|</\w++>")
_STRAY: Final = re.compile(r"[@`]|[^\w\t-\r -~]")
_LINE_NUMBER: Final = re.compile(r"(?:\A|[;}])\s*+(?=\d++(?:[:.\s]\s*+[\w{}]|\s*+\Z))")
_START: Final = re.compile(r"\s*+(?:\[\[|(?:(?!\d)[\w$]++|[\s*,])*+(?:[#;({=]|(?<=[\w ])\[|\Z))")
"""The beginning of a declaration, up to the first token after which an expression may follow."""
_MACROS: Final = re.compile(r"(?:\s|\w++\s*+\(.*\)|[A-Z_][A-Z_\d]*+\b)*+", re.DOTALL)
"""All that may stand outside of declarations."""


def require_plain_c(text: str, file: str) -> None:
    """Raise Unsupported for markup, for the remains of a page or listing, and for a file that is cut short."""
    for line, cause in _faults(text):
        raise Unsupported(Place(file, line), f"{cause}; save the whole file as raw text")


def _faults(text: str) -> Iterator[tuple[int, str]]:
    everything = PROSE.sub(_blanked, "\n".join(_joined(text.split("\n"))))
    code = "\n".join(_unconditional(everything.split("\n")))

    def line_at(offset: int) -> int:
        return code.count("\n", 0, len(code) - len(code[offset:].lstrip())) + 1

    if found := _MARKUP.search(code):
        yield line_at(found.start()), "this is HTML or other markup, and not C"
    if everything.endswith("/*"):
        yield line_at(len(code)), "a comment does not end"
    if found := _STRAY.search(code):
        yield line_at(found.start()), f"the character {found[0]!a} is not C"
    if found := _LINE_NUMBER.search(code):
        yield line_at(found.end()), "the lines have numbers, but code precedes them, or they do not count from 1"
    words = re.match(r"([\w\s]*+)#\s*+include", everything)
    if not _START.match(code) or (words and not _MACROS.fullmatch(words[1])):
        yield line_at(0), "the text before the first declaration is not C"
    # Conditions and macros can unbalance either count, even in a whole file.
    if all(part.count("{") > part.count("}") for part in (code, everything)):
        yield line_at(len(code)), "the file ends before a closing brace"
    end = max(map(code.rfind, ";}#")) + 1
    if not _MACROS.fullmatch(code, end):
        yield line_at(end), "the text after the last declaration is not C"


def _blanked(found: re.Match[str]) -> str:
    if found["comment"]:
        return " " + f"\n{_IN_COMMENT}" * found[0].count("\n")
    return "/*" if found[0].startswith("/*") else '""'


def _joined(lines: list[str]) -> Iterator[str]:
    """Join continued lines, and add empty ones so that the others keep their numbers."""
    parts: list[str] = []
    for line in [*lines, ""]:
        if line.rstrip(" \t").endswith("\\"):
            parts.append(line.rstrip(" \t")[:-1])
        else:
            yield "".join(parts) + line + "\n" * len(parts)
            parts = []


def _unconditional(lines: list[str]) -> Iterator[str]:
    """Shorten each directive to ``#``, and empty the lines under a condition, which may hold any text."""
    depth = 0
    directive = None
    for line in lines:
        if directive and line.startswith(_IN_COMMENT):
            yield ""
        elif directive := _DIRECTIVE.match(line.removeprefix(_IN_COMMENT)):
            depth += directive[1].startswith("if") - (directive[1] == "endif")
            yield "#"
        else:
            yield "" if depth else line
