"""Find the ``#if`` directives that a function depends on.

A preprocessor shows only the groups that it chose. So this module reads all groups in the text of the port's files, and
follows the names backwards from the declarations that were translated. Finding too many conditionals leaves a proof
undecided at worst. Finding too few would prove another build than the user's.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache, cached_property
from itertools import pairwise
from pathlib import Path
from typing import Final, NamedTuple

from hammer2_proofs.c_prover.indexing import Index, normalized
from hammer2_proofs.c_prover.program import Place, Unsupported
from hammer2_proofs.c_prover.tokens import Preprocessed, Tokens, decoded, is_renumbered, lines_of, read
from hammer2_proofs.c_prover.unread_headers import is_of_the_system

WORD: Final = re.compile(r"[\w$]+")
PASTE: Final = re.compile(r"[\w$]\s*##")
"""This leaves out ``, ## __VA_ARGS__``, which makes no new name."""
DECLARATION_ENDS: Final = (";", "}", ")")


class Span(NamedTuple):
    """Consecutive lines of a file."""

    file: str
    first: int
    last: int


def spans_of(declaration: Tokens) -> Iterator[Span]:
    """Yield the lines of a declaration. The body of a structure is left out, because its members are looked up."""
    for i, (token, following) in enumerate(pairwise([*declaration, *declaration[-1:]])):
        is_tag = i > 0 and declaration[i - 1].text in ("struct", "union")
        is_joined = following.place.file == token.place.file and not is_tag
        yield Span(token.place.file, token.place.line, max(token.place.line, following.place.line * is_joined))


def _directive(line: Tokens) -> str:
    return line[1].text if len(line) > 1 and line[0].text == "#" else ""


def _text(tokens: Tokens) -> str:
    return " ".join(token.text for token in tokens)


def _words(tokens: Iterable[Tokens]) -> set[str]:
    return {token.text for line in tokens for token in line if WORD.fullmatch(token.text)}


def _includes(lines: Sequence[Tokens]) -> list[str]:
    return ["".join(token.text for token in line[2:]).strip('<">') for line in lines if _directive(line) == "include"]


def _macros(lines: Sequence[Tokens]) -> set[str]:
    return {line[2].text for line in lines if _directive(line) in ("define", "undef") and len(line) > 2}


@dataclass(eq=False)
class Conditional:
    """The lines from an ``#if`` to its ``#endif``."""

    conditions: list[Tokens] = field(default_factory=list)
    """Its ``#if``, ``#elif`` and ``#else`` lines."""
    lines: list[Tokens] = field(default_factory=list)
    """The lines of all its groups."""
    last: int = 0
    """The last line that it affects. A group that ends inside a declaration affects the next line of code too."""

    @property
    def place(self) -> Place:
        """The place of the ``#if``."""
        return self.conditions[0][0].place

    @cached_property
    def includes(self) -> list[str]:
        """The headers that some group includes."""
        return _includes(self.lines)

    @cached_property
    def macros(self) -> set[str]:
        """The macros that some group defines or undefines."""
        return _macros(self.lines)

    @cached_property
    def code(self) -> Tokens:
        """The tokens outside directives."""
        return [token for line in self.lines if line[0].text != "#" for token in line]

    def is_fallback_for(self, name: str) -> bool:
        """Test whether it has one group, which defines a macro unless that is defined already."""
        forms = (f"ifndef {name}", f"if ! defined {name}", f"if ! defined ( {name} )")
        return len(self.conditions) == 1 and _text(self.conditions[0][1:]) in forms and name in self.macros

    def may_define(self, names: Collection[str]) -> bool:
        """Test whether some group may define a function, type, variable or enumerator with one of these names."""
        if _words([self.code]).isdisjoint(names):
            return False
        try:
            index = Index(normalized(self.code, set()))
        except Unsupported:
            return True
        defined = {name for kind, name in index.order if kind != "prototype"} | {*index.enumerators}
        return not defined.isdisjoint(names)


def _conditionals_in(lines: Sequence[Tokens]) -> Iterator[Conditional]:
    opened: list[tuple[int, Conditional]] = []
    for i, line in enumerate(lines):
        kind = _directive(line)
        if kind.startswith("if"):
            opened.append((i, Conditional([line])))
        elif kind.startswith("el") and opened:
            opened[-1][1].conditions.append(line)
        elif kind == "endif" and opened:
            start, conditional = opened.pop()
            conditional.lines = list(lines[start + 1 : i])
            end = line
            if conditional.code and conditional.code[-1].text not in DECLARATION_ENDS:
                end = next((later for later in lines[i:] if later[0].text != "#"), line)
            conditional.last = end[0].place.line
            yield conditional


def enabled_lines(lines: Sequence[Tokens]) -> Iterator[Tokens]:
    """Yield the lines that some build may read, which are those outside the groups of ``#if 0``."""
    depth_in_disabled_group = 0
    for line in lines:
        kind = _directive(line)
        if depth_in_disabled_group and kind.startswith("if"):
            depth_in_disabled_group += 1
        elif (depth_in_disabled_group and kind == "endif") or (depth_in_disabled_group == 1 and kind.startswith("el")):
            depth_in_disabled_group -= 1
        if not depth_in_disabled_group:
            yield line
            if kind in ("if", "elif") and _text(line[2:]) in ("0", "( 0 )"):
                depth_in_disabled_group = 1


class Conditionals:
    """The conditionals of the port's files."""

    def __init__(self, text: Preprocessed, include_dirs: Sequence[Path]) -> None:
        self._text = text
        self._include_dirs = include_dirs
        self.all = [conditional for lines in text.lines.values() for conditional in _conditionals_in(lines)]
        self._definitions: dict[str, list[str]] = {name: [body] for name, body in text.macros.items()}
        """Each macro's bodies, also those in skipped groups."""
        for lines in text.lines.values():
            for line in lines:
                if _directive(line) == "define" and len(line) > 2:
                    self._definitions.setdefault(line[2].text, []).append(_text(line[3:]))

    def affecting(self, spans: Collection[Span], names: Collection[str], assumed: Collection[str]) -> list[Conditional]:
        """Return those that may change some lines, the macros with some names, or a name that was assumed."""
        used_lines = self._lines_in(spans)
        words = {*names} | {
            token.text
            for file, numbers in used_lines.items()
            for line in self._text.lines[file]
            for token in line
            if token.place.line in numbers and WORD.fullmatch(token.text)
        }
        changed = {conditional: self._macros_changed_by(conditional, used_lines) for conditional in self.all}
        found = [
            conditional for conditional, macros in changed.items() if macros is None or conditional.may_define(assumed)
        ]
        ahead = {conditional: macros for conditional, macros in changed.items() if macros and conditional not in found}
        while True:
            words |= _words(line[2:] for conditional in found for line in conditional.conditions)
            words = self._with_expansions(words)
            more = [conditional for conditional, macros in ahead.items() if not macros.isdisjoint(words)]
            if not more:
                return [conditional for conditional in self.all if conditional in found]
            found += more
            ahead = {conditional: macros for conditional, macros in ahead.items() if conditional not in more}

    def _lines_in(self, spans: Collection[Span]) -> dict[str, set[int]]:
        """Return the numbers of the used lines in each file. After a ``#line``, any line may be among them."""
        numbers = {
            file: set(range(lines[-1][-1].place.line + 1)) if is_renumbered(lines) else set[int]()
            for file, lines in self._text.lines.items()
        }
        for file, first, last in spans:
            numbers.get(file, set()).update(range(first, last + 1))
        return {file: used for file, used in numbers.items() if used}

    def _macros_changed_by(self, conditional: Conditional, used_lines: Mapping[str, set[int]]) -> set[str] | None:
        """Return the macros that it may change, also through the port's headers, or None if it may change the code."""
        file, first = conditional.place
        if not used_lines.get(file, set()).isdisjoint(range(first, conditional.last + 1)):
            return None
        macros = set(conditional.macros)
        ahead = [(file, header) for header in conditional.includes]
        seen = set()
        while ahead:
            includer, header = ahead.pop()
            if is_of_the_system(header) or header in self._text.missing or header in seen:
                continue
            seen.add(header)
            path = self._path_of(header, includer)
            if path is None or path in used_lines:
                return None
            lines = self._text.lines.get(path) or list(lines_of(decoded(read(Path(path))), path))
            macros |= _macros(lines)
            ahead += [(path, nested) for nested in _includes(lines)]
        return macros

    def _path_of(self, header: str, includer: str) -> str | None:
        """Find a header among the files that were read, or else where the preprocessor would look first."""
        for file in self._text.lines:
            if Path(file).name == Path(header).name:
                return file
        paths = (directory / header for directory in (Path(includer).parent, *self._include_dirs))
        return next((str(path) for path in paths if path.is_file()), None)

    def _with_expansions(self, words: set[str]) -> set[str]:
        """Add the words that the macros among them may expand to, and the macros that ``##`` may make of them."""
        found = set[str]()
        can_paste = False
        while new := words - found:
            found |= new
            bodies = " ".join(body for word in new for body in self._definitions.get(word, ()))
            words = {*WORD.findall(bodies)}
            can_paste |= bool(PASTE.search(bodies))
            if can_paste:
                words |= _made_of(found, self._definitions)
        return found


def _made_of(pieces: set[str], names: Iterable[str]) -> set[str]:
    """Return the names that are concatenations of some pieces."""

    @cache
    def is_made(name: str) -> bool:
        return name in pieces or any(name[:i] in pieces and is_made(name[i:]) for i in range(1, len(name)))

    return set(filter(is_made, names))
