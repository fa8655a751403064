"""The built-in preprocessor, for a machine without a compiler.

If the value of a condition is not certain, all its groups are read, and their tokens and macros are marked as doubtful.
The function is refused if it depends on any of them. A system header is not read, so it may define any name that is not
the port's own, and redefine any such macro.
"""

import re
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from hammer2_proofs.c_prover import conditions
from hammer2_proofs.c_prover.macros import Macros
from hammer2_proofs.c_prover.program import Place, Unsupported, outside
from hammer2_proofs.c_prover.tokens import (
    NAME,
    Preprocessed,
    Sources,
    Token,
    Tokens,
    decoded,
    include_guard,
    lines_of,
    read,
    require_harmless,
)
from hammer2_proofs.c_prover.unread_headers import ADVICE, USED_BY_THE_SYSTEM

MAX_DEPTH: Final = 30
INCLUDE_WORK: Final = 100
"""The cost of looking for a file, in tokens."""
PREDEFINED: Final = re.compile(r"__(?!cplusplus$)\w+|_(LP64|WIN\d+|MSC_VER|STDC_\w+|\w+_SOURCE)|linux|unix|true|false")
"""The names that a compiler may define."""
TRIGRAPH: Final = re.compile(r"\?\?[=/'()!<>-]")


@dataclass
class _Group:
    """The current group of an ``#if``."""

    place: Place
    active: bool
    settled: bool
    """No later group can be chosen."""
    doubt: str


class Preprocessor:
    """Preprocesses one file. System headers are not read."""

    def __init__(self, sources: Sources) -> None:
        self._sources = sources
        self._macros = Macros()
        self._result = Preprocessed("built-in, without a C compiler", reads_system_headers=False)
        self._lines: dict[Path, list[Tokens]] = {}
        self._once: set[Path] = set()
        self._guards: set[str] = set()

    def preprocess(self) -> Preprocessed:
        """Return the tokens. Raise Unsupported or OSError."""
        for text in self._sources.defines:
            for line in lines_of(text.replace("=", " ", 1) if "=" in text else f"{text} 1", "--define"):
                self._define(line, "")
        for path in (*self._sources.headers, self._sources.source):
            self._file(path, 0, "")
        if self._result.missing:
            for name in sorted({*self._result.macros, *self._result.changed}):
                if USED_BY_THE_SYSTEM.fullmatch(name):
                    reason = f"the macro {name} needs a compiler: it may change a header that was not read; {ADVICE}"
                    raise Unsupported(str(self._sources.source), reason)
        return self._result

    def _read(self, path: Path) -> list[Tokens]:
        if path not in self._lines:
            text = decoded(read(path))
            self._lines[path] = list(lines_of(text, str(path)))
            code = "\n".join(
                "".join(token.text for token in line if token.text[0] != '"') for line in self._lines[path]
            )
            if "??/" in text or TRIGRAPH.search(code):
                raise Unsupported(str(path), "a trigraph needs a compiler; install one, or set $CC")
            if guard := include_guard(self._lines[path]):
                self._guards.add(guard)
                self._macros.unread.add_guard(guard, path)
            self._result.files[str(path)] = None
            self._result.lines[str(path)] = self._lines[path]
        return self._lines[path]

    def _file(self, path: Path, depth: int, doubt: str) -> None:
        if path.resolve() in self._once:
            return
        groups = [_Group(Place(str(path), 1), active=True, settled=True, doubt=doubt)]
        text: Tokens = []
        for line in self._read(path):
            self._macros.spend(len(line), line[0].place)
            if line[0].text != "#":
                text += line if groups[-1].active else []
            elif len(line) > 1:
                self._emit(text, groups[-1].doubt)
                text = []
                if re.fullmatch(r"(el)?if(n?def)?|else|endif", line[1].text):
                    self._conditional(line[1], line[2:], groups)
                elif groups[-1].active:
                    self._directive(line[1], line[2:], path, depth, groups[-1].doubt)
        if len(groups) > 1:
            raise Unsupported(groups[-1].place, "#if without #endif")
        self._emit(text, doubt)

    def _emit(self, text: Tokens, doubt: str) -> None:
        expanded = self._macros.expand(text)
        self._result.add([token._replace(doubt=token.doubt or doubt) for token in expanded] if doubt else expanded)

    def _conditional(self, kind: Token, rest: Tokens, groups: list[_Group]) -> None:
        if kind.text.startswith("if"):
            groups.append(_Group(kind.place, active=False, settled=not groups[-1].active, doubt=groups[-1].doubt))
        elif len(groups) == 1:
            raise Unsupported(kind.place, f"#{kind.text} without #if")
        group = groups[-1]
        if kind.text == "endif":
            groups.pop()
        elif group.settled:
            group.active = False
        else:
            try:
                group.active = group.settled = kind.text == "else" or self._holds(kind, rest)
            except conditions.Uncertain as reason:
                group.active = True
                group.doubt = f"the condition at {kind.place} needs a compiler: {reason}; install one, or set $CC"

    def _holds(self, kind: Token, rest: Tokens) -> bool:
        if not rest:
            raise Unsupported(kind.place, f"#{kind.text} without a condition")
        if kind.text.endswith("def"):
            if kind.text.startswith("el"):
                raise conditions.Uncertain(f"older compilers ignore #{kind.text}")
            return self._is_defined(rest[0]) == (kind.text == "ifdef")
        ahead = rest[::-1]
        tested = []
        while ahead:
            token = ahead.pop()
            if token.text == "defined" and ahead:
                size = 3 if [token.text for token in ahead[-1:-4:-2]] == ["(", ")"] else 1
                token = Token(str(int(self._is_defined(ahead[-1 - size // 2]))), token.place)
                del ahead[-size:]
            tested.append(token)
        return conditions.holds([self._operand(token) for token in self._macros.expand(tested)])

    def _is_defined(self, name: Token) -> bool:
        if name.text in self._macros.doubts:
            raise conditions.Uncertain(
                f"{name.text} depends on another such condition, or on a header that was not read"
            )
        if name.text in self._macros.defined:
            return True
        if name.text not in self._guards:
            self._result.add_undefined(name.text, name.place)
        if name.text in self._sources.undefines:
            return False
        if PREDEFINED.fullmatch(name.text) and not (name.text in self._guards and "_H" in name.text.upper()):
            raise conditions.Uncertain(f"a compiler may define {name.text}")
        if self._macros.may_come_from_header(name.text):
            raise conditions.Uncertain(f"a header that was not read may define {name.text}")
        return False

    def _operand(self, token: Token) -> str:
        if token.doubt or token.text == "defined":
            raise conditions.Uncertain("a macro in it is not certain")
        if not NAME.fullmatch(token.text):
            return token.text
        if not self._is_defined(token) and self._result.missing and token.text not in self._sources.undefines:
            raise conditions.Uncertain(f"a header that was not read may define {token.text}")
        return "0"

    def _define(self, words: Tokens, doubt: str) -> None:
        self._macros.define(words[0], words[1:], doubt)
        self._result.define(words[0].text, "".join(f"{' ' * word.spaced}{word.text}" for word in words[1:]))
        if doubt:
            self._result.ambiguous.add(words[0].text)

    def _directive(self, kind: Token, rest: Tokens, path: Path, depth: int, doubt: str) -> None:
        text = " ".join(token.text for token in rest)
        place = kind.place
        match kind.text:
            case "define" | "undef" if rest and NAME.fullmatch(rest[0].text):
                self._result.changed.add(rest[0].text)
                if kind.text == "define":
                    self._define(rest, doubt)
                else:
                    self._macros.undefine(rest[0].text, doubt)
                    self._result.undefine(rest[0].text)
            case "include" if rest:
                self._include(rest, path, depth, doubt)
            case "pragma":
                require_harmless(text, place)
                self._once |= {path.resolve()} if text == "once" and not doubt else set()
            case "error" if not doubt:
                raise Unsupported(place, f"#error {text}; --define sets a macro")
            case "error" | "warning" | "ident" | "line":
                pass
            case _:
                raise outside(place, f"this #{kind.text}")

    def _include(self, rest: Tokens, includer: Path, depth: int, doubt: str) -> None:
        place = rest[0].place
        words = rest if rest[0].text[0] in '<"' else self._macros.expand(rest)
        text = "".join(word.text for word in words)
        if not re.fullmatch(r'<[^>]+>|"[^"]+"', text) or any(word.doubt for word in words):
            raise outside(place, "this #include")
        if depth >= MAX_DEPTH:
            raise Unsupported(place, f"includes are nested more than {MAX_DEPTH} deep")
        self._macros.spend(INCLUDE_WORK, place)
        directories = [*([includer.parent] if text[0] == '"' else []), *self._sources.include_dirs]
        if found := next((path for directory in directories if (path := directory / text[1:-1]).is_file()), None):
            self._file(found, depth + 1, doubt)
        else:
            self._result.add_missing(text[1:-1], place)
            self._macros.pass_unread_header(text[1:-1])
