"""Preprocess a source file with pcpp. Only the port's own headers are read."""

import codecs
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple

import pcpp

from hammer2_proofs.c_prover.prelude import MACROS
from hammer2_proofs.c_prover.program import Place, Unsupported, outside

MOST_BYTES: Final = 4 * 2**20
MOST_DEPTH: Final = 30
MOST_EXPANSIONS: Final = 500_000


class Token(NamedTuple):
    """A token, and the macros that it came from."""

    text: str
    place: Place
    macros: tuple[str, ...] = ()


def read(path: Path) -> str:
    """Read C text as editors and browsers save it. Raise Unsupported or OSError."""
    with path.open("rb") as file:
        data = file.read(MOST_BYTES + 1)
    if len(data) > MOST_BYTES:
        raise Unsupported(str(path), f"the file is larger than {MOST_BYTES // 2**20} MiB")
    text = data.decode("utf-16" if data[:2] in (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE) else "utf-8-sig", "replace")
    if "\0" in text:
        raise Unsupported(str(path), "expected C source, found a binary file")
    lines = re.split(r"\r\n?|\n", re.sub("[\xa0\f\v\x1c-\x1e\x85\u2028\u2029]", " ", text).rstrip())
    for start in range(min(len(lines) - 1, 5)):  # a listing from a repository browser: a heading, then numbered lines
        if all(line.split(maxsplit=1)[:1] == [str(n)] for n, line in enumerate(lines[start:], 1)):
            lines = [line.lstrip().removeprefix(str(n)) for n, line in enumerate(lines[start:], 1)]
            break
    return "\n".join(lines) + "\n"


class Preprocessor(pcpp.Preprocessor):  # type: ignore[misc]  # pcpp has no types
    """Follows ``#include "..."`` where the file exists beside the includer, and skips all other includes."""

    def __init__(self, defines: Sequence[str], constants: Mapping[str, str]) -> None:
        """Take ``NAME`` or ``NAME=VALUE`` definitions, and the constants to assume in conditions."""
        super().__init__()
        self.files: list[Path] = []
        self.undefined: dict[str, Place] = {}
        """The unknown macros that conditions test."""
        self.assumed: set[str] = set()
        self._constants = constants
        self._open: list[Path] = []
        self._once: set[Path] = set()
        self._expansions = 0
        self.auto_pragma_once_enabled = False
        self.rewrite_paths: list[object] = []
        for text in (*MACROS, *(it.replace("=", " ", 1) if "=" in it else f"{it} 1" for it in defines)):
            self.define(text)

    def tokens(self, source: Path, headers: Sequence[Path]) -> list[Token]:
        """Return the tokens of the headers and the source. Raise Unsupported or OSError."""
        found: list[Token] = []
        for path in (*headers, source):
            if path == source or path.resolve() not in map(Path.resolve, self.files):
                try:
                    found += self._joined(self._file(path))
                except (
                    IndexError,
                    AttributeError,
                    AssertionError,
                    TypeError,
                    ValueError,
                ):  # pcpp has no checks for these
                    raise Unsupported(self._place(), "a malformed directive or macro call") from None
            self._once.add(path.resolve())
        return found

    def of_text(self, text: str, name: str) -> list[Token]:
        """Split a text into tokens, and expand the macros defined so far."""
        return self._joined(self.parsegen(text + "\n", name, name))

    def _file(self, path: Path) -> Iterator[Any]:
        if len(self._open) > MOST_DEPTH:
            raise Unsupported(self._place(), f"includes are nested more than {MOST_DEPTH} deep")
        text = read(path)
        self.files += [] if path in self.files else [path]
        self._open.append(path)
        yield from self.parsegen(text, str(path), str(path))
        self._open.pop()

    def _joined(self, tokens: Iterator[Any]) -> list[Token]:
        """Drop white space. pcpp splits ``1ULL``, ``^=`` and ``...``, which are joined again."""
        found: list[Token] = []
        before = ""
        for it in tokens:
            if it.type in self.t_WS or it.type in self.t_COMMENT or not it.value.strip():
                before = ""
                continue
            if re.fullmatch(r"\d[\w.]* [\w.]+|\.+ \.|\^ =", f"{before} {it.value}"):
                found[-1] = found[-1]._replace(text=before + it.value)
            else:
                place = Place(str(self._open[-1]) if self._open else it.source, it.lineno)  # of the macro's use
                found.append(Token(it.value, place, tuple(getattr(it, "expanded_from", ()))))
            before = found[-1].text
        return found

    def _place(self) -> Place:
        directive = self.lastdirective
        return Place(directive.source, directive.lineno) if directive else Place(str(self.files[-1]), 1)

    # ------------------------------------------------------------ pcpp's hooks

    def include(self, tokens: list[Any], _line: object) -> Iterator[Any]:
        """Read a header of the port."""
        name = "".join(
            it.value for it in (tokens if tokens[0].value[0] in '<"' else self.expand_macros(tokens))
        ).strip()
        path = self._open[-1].parent / name.strip('"')
        if name.startswith('"') and path.is_file() and path.resolve() not in self._once:
            yield from self._file(path)

    def expand_macros(self, tokens: list[Any], expanding_from: Sequence[str] = ()) -> Any:  # noqa: ANN401 - tokens
        """Expand macros, within a limit."""
        self._expansions += 1
        if self._expansions > MOST_EXPANSIONS:
            raise Unsupported(self._place(), f"more than {MOST_EXPANSIONS:,} macro expansions")
        return super().expand_macros(tokens, [*expanding_from])

    def on_error(self, file: str, line: int, message: str) -> None:
        """Refuse the file."""
        raise Unsupported(Place(file, line), message)

    def on_directive_handle(self, directive: Any, tokens: list[Any], *_: object) -> bool:  # noqa: ANN401 - a token
        """Note the macros that ``#ifdef`` tests, and the files to include only once."""
        self.lastdirective = directive
        if directive.value == "pragma" and [it.value for it in tokens[:1]] == ["once"]:
            self._once.add(self._open[-1].resolve())
        if directive.value in ("ifdef", "ifndef") and tokens[0].value not in self.macros:
            self.undefined.setdefault(tokens[0].value, self._place())
        return True

    def on_directive_unknown(self, directive: Any, tokens: list[Any], *_: object) -> bool:  # noqa: ANN401 - a token
        """Refuse ``#error`` and unknown directives."""
        text = "".join(it.value for it in tokens).strip()
        if directive.value == "error":
            raise Unsupported(self._place(), f"#error {text}; --define sets a macro")
        if directive.value not in ("warning", "pragma", "ident", "line") or "_macro" in text:
            raise outside(self._place(), f"#{directive.value}")
        return True

    def on_unknown_macro_in_defined_expr(self, token: Any) -> bool:  # noqa: ANN401 - a token
        """Note the macro, which is undefined."""
        self.undefined.setdefault(token.value, self._place())
        return False

    def on_unknown_macro_function_in_expr(self, name: str) -> Callable[[object], int]:
        """Note a macro such as ``__has_feature``, which gives 0."""
        self.undefined.setdefault(name, self._place())
        return lambda _: 0

    def on_unknown_macro_in_expr(self, name: str) -> int:
        """Return an assumed constant, or 0."""
        if name in self._constants:
            self.assumed.add(name)
            return int(self._constants[name].rstrip("UL"), 0)
        self.undefined.setdefault(name, self._place())
        return 0
