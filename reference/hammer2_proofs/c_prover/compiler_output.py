"""Read the output of ``cc -E``, with the macro definitions that ``-dD`` adds to it.

The output does not show the ``#if`` conditions, so they are read from the source files. Undefined names in them are
noted, because a missing header might have defined one and selected other code.
"""

import codecs
import os
import re
from collections import deque
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, NamedTuple

from hammer2_proofs.c_prover.program import Place, Unsupported
from hammer2_proofs.c_prover.tokens import (
    NAME,
    PROSE,
    Preprocessed,
    Sources,
    Tokens,
    decoded,
    include_guard,
    is_renumbered,
    lines_of,
    read,
    require_harmless,
    split,
)

MISSING: Final = "hammer2_missing_include"
"""The pragma that the stand-in for a missing include consists of."""
MARKER: Final = re.compile(r'#\s*(?:line\s+)?(\d{1,10})\s+"((?:[^"\\]|\\.)*)"([ \d]*)')
DIRECTIVE: Final = re.compile(r"#\s*(\w*)\s*(.*)")
UNDEFINED: Final = re.compile(r"""^(.+?):(\d+):\d+: warning: ["'](\w+)["'] is not defined""", re.MULTILINE)
TEST: Final = re.compile(r"\bdefined\b[\s(]*([\w$]+)")
OPERATOR: Final = re.compile(r"(\bdefined\b[\s(]*)?\b__has_\w+(\s*\([^)]*\))?")
"""A use of __has_attribute or a relative. The compiler has them without a definition, and their operand is no macro."""
CONDITIONS: Final = ("if", "ifdef", "ifndef", "elif", "elifdef", "elifndef")
ENTER, RETURN, SYSTEM = "1", "2", "3"
"""The flags of a line marker."""


class _Condition(NamedTuple):
    line: int
    place: Place
    tested: list[str]
    """The operands of ``defined``."""
    expanded: list[str]


@dataclass
class _OpenFile:
    place: Place
    """The place of the next line."""
    conditions: deque[_Condition] = field(default_factory=deque)
    """Those that the output has not yet passed."""


def _conditions(lines: list[Tokens]) -> list[_Condition]:
    """Find the conditions of a file, which the output does not show. Those in skipped groups count too."""
    directives = [line for line in lines[bool(include_guard(lines)) :] if len(line) > 2 and line[0].text == "#"]
    renumbered = is_renumbered(lines)
    found = []
    for start, kind, *rest in (directive for directive in directives if directive[1].text in CONDITIONS):
        text = "".join(f"{' ' * token.spaced}{token.text}" for token in rest)
        text = OPERATOR.sub("", f"defined {text}" if kind.text.endswith("def") else text)
        tested = TEST.findall(text)
        expanded = [token.text for token in split(TEST.sub("", text), start.place) if NAME.fullmatch(token.text)]
        found.append(_Condition(0 if renumbered else start.place.line, start.place, tested, expanded))
    return found


class OutputReader:
    """Reads one output."""

    def __init__(self, preprocessor: str, sources: Sources) -> None:
        self.names: dict[str, str] = {}
        """The user's name for each path that the compiler was given."""
        self.own_files: set[str] = set()
        """The paths of the prover's files, which the report leaves out."""
        self._sources = sources
        self._result = Preprocessed(preprocessor)
        self._open = [_OpenFile(Place(str(sources.source), 1))]
        self._defined: set[str] = set()
        self._conditions: dict[str, list[_Condition]] = {}
        self._renumbered: set[str] = set()

    def read_saved(self) -> Preprocessed:
        """Read a ``.i`` file. It may have comments, and the files that it came from need not exist."""
        source = self._sources.source
        text = decoded(read(source))
        if re.search(r"\\\s*$", text, re.MULTILINE):
            raise Unsupported(str(source), "a line ends with a backslash, so the file is not preprocessed")

        def blank(found: re.Match[str]) -> str:
            return "\n" * found[0].count("\n") + " " if found["comment"] else found[0]

        self._result.files[str(source)] = None
        return self.read(PROSE.sub(blank, text))

    def read(self, output: str, messages: str = "") -> Preprocessed:
        """Return the tokens. Raise Unsupported or OSError."""
        for line in output.split("\n"):
            file = self._open[-1]
            if marker := MARKER.fullmatch(line):
                name = os.fsdecode(codecs.decode(marker[2].encode(), "unicode_escape").encode("latin-1", "replace"))
                self._move(name, int(marker[1]), marker[3].split())
                continue
            if directive := DIRECTIVE.match(line):
                self._test_conditions(file, file.place.line)
                self._directive(directive[1], directive[2], file.place)
            elif line:
                self._result.add(split(line, file.place))
            file.place = Place(file.place.file, file.place.line + 1)
        for file in self._open:
            self._test_conditions(file)
        noted = {(test.name, test.place) for test in self._result.tests}
        for path, line, name in UNDEFINED.findall(messages):  # this adds the names that ## makes
            if (name, place := Place(self.shown(path), int(line))) not in noted:
                self._result.add_undefined(name, place)
        for test in [*self._result.tests]:
            if test.place.file in self._renumbered:  # its place among the missing includes is unknown
                self._result.add_undefined(test.name, test.place)
        return self._result

    def shown(self, path: str) -> str:
        """Name a file as the user would."""
        is_below = self.names and not self._sources.source.is_absolute() and Path(path).is_relative_to(Path.cwd())
        return self.names.get(path) or (str(Path(path).relative_to(Path.cwd())) if is_below else path)

    def _move(self, path: str, line: int, flags: list[str]) -> None:
        if RETURN in flags and len(self._open) > 1:
            self._test_conditions(self._open.pop())
        if ENTER in flags:
            self._test_conditions(self._open[-1], self._open[-1].place.line)
            self._open.append(_OpenFile(Place(path, line)))
        file = self._open[-1]
        file.place = Place(self.shown(path), line)
        starts_source = len(self._open) == 1 and line == 1 and path in self.names and path not in self._conditions
        if not self.names or not (ENTER in flags or starts_source) or path.startswith("<") or path in self.own_files:
            return
        own = (self._sources.source.parent, *self._sources.include_dirs)
        if SYSTEM in flags and not any(Path(path).is_relative_to(directory.absolute()) for directory in own):
            self._result.system_headers[path] = None
        elif Path(path).is_file():
            self._result.files[file.place.file] = None
            if path not in self._conditions:
                lines = list(lines_of(decoded(read(Path(path))), file.place.file))
                self._result.lines[file.place.file] = lines
                self._conditions[path] = _conditions(lines)
                if is_renumbered(lines):
                    self._renumbered.add(file.place.file)
            file.conditions = deque(self._conditions[path])

    def _directive(self, kind: str, text: str, place: Place) -> None:
        name = NAME.match(text)
        if kind in ("define", "undef") and name:
            if kind == "define":
                self._defined.add(name[0])
                self._result.define(name[0], text[name.end() :])
            else:
                self._defined.discard(name[0])
                self._result.undefine(name[0])
            if not place.file.startswith("<"):
                self._result.changed.add(name[0])
        elif kind == "pragma" and (missing := re.fullmatch(f"{MISSING} ((?:[0-9a-f]{{2}})+)", text)):
            for files in (self._result.files, self._result.lines, self._result.system_headers):
                files.pop(place.file, None)
            includer = self._open[max(len(self._open) - 2, 0)]
            self._result.add_missing(bytes.fromhex(missing[1]).decode(errors="replace"), includer.place)
        elif kind == "pragma":
            require_harmless(text, place)
        elif kind != "ident":
            raise Unsupported(place, f"#{kind} is left after preprocessing")

    def _test_conditions(self, file: _OpenFile, line: int | None = None) -> None:
        """Note the undefined names in the conditions up to a line, and in the macros that those use."""
        while file.conditions and (line is None or file.conditions[0].line <= line):
            _, place, tested, expanded = file.conditions.popleft()
            for name in tested:
                if name not in self._defined:
                    self._result.add_undefined(name, place)
            ahead = expanded[::-1]
            seen = {"defined"}
            while ahead:
                if (name := ahead.pop()) in seen:
                    continue
                seen.add(name)
                if name not in self._defined:
                    self._result.add_undefined(name, place)
                    continue
                definition = self._result.macros[name]
                parameters = definition.partition(")")[0] if definition.startswith("(") else ""
                used = {
                    token.text for token in split(OPERATOR.sub("", definition), place) if NAME.fullmatch(token.text)
                }
                ahead += sorted(used - {*NAME.findall(parameters), "__VA_ARGS__"})
