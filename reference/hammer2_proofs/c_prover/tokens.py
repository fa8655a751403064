"""C text as lines of tokens, and the result of preprocessing.

The built-in preprocessor and the reader of a compiler's output both produce a ``Preprocessed``. Each token keeps its
file and line for messages. A token that a compiler might read differently carries a *doubt*, so that the prover can
refuse the declaration that contains it instead of the whole file.
"""

import io
import re
from bisect import bisect_right
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import accumulate
from pathlib import Path
from typing import Final, NamedTuple

from hammer2_cluster.core.text import utf8
from hammer2_proofs.c_prover.listings import without_numbers
from hammer2_proofs.c_prover.program import Place, Unsupported, outside

MAX_BYTES: Final = 4 * 2**20
MAX_TOKENS: Final = 1_000_000

NO_BREAK_SPACE: Final = b"\xc2\xa0"
NAME: Final = re.compile(r"(?!\d)(?:[\w$]|\\[uU])+")
QUOTED: Final = r""""(?:[^"\\\n]|\\.)*+"|'(?:[^'\\\n]|\\.)*+'"""
COMMENT: Final = r"/\*[\s\S]*?\*/|//.*"
PROSE: Final = re.compile(rf"""{QUOTED}|(?P<comment>{COMMENT})|(?P<unclosed>["'].*|/\*[\s\S]*)""")
"""Strings and comments. One that does not end matches too, or else a search would take quadratic time."""
TOKEN: Final = re.compile(
    rf"""(?:u8|[uUL])?(?:{QUOTED}|R".*)|["'].*|\.?\d(?:[eEpP][+-]|[\w.$'])*|{NAME.pattern}|/\*[\s\S]*"""
    r"|%:%:|\.\.\.|<<=|>>=|->|\+\+|--|<<|>>|&&|\|\||##|[-+*/%&|^<>=!]=|<[:%]|[:%]>|%:|\S"
)
"""As in GCC, a quote that is not closed takes the rest of its line."""
LEXEME: Final = re.compile(rf"(?P<space>{COMMENT}|[^\S\n]+)|\n|{TOKEN.pattern}")
UNREADABLE: Final = re.compile(rf"""(?:u8|[uUL])?R"|(?!(?:{QUOTED})$)["']|/\*|\.?\d.*'""")
"""Raw strings, digit separators, and open quotes and comments. Compilers disagree on where they end."""
MISSING_INCLUDE: Final = "@include"
"""The token that stands for the content of a missing file."""
DIGRAPHS: Final = {"<:": "[", ":>": "]", "<%": "{", "%>": "}", "%:": "#", "%:%:": "##"}
HARMLESS_PRAGMAS: Final = re.compile(
    r"$|(once|pack|message|mark|region|endregion|warning|comment|unroll|nounroll"
    r"|(GCC|clang) (diagnostic|visibility|system_header|warning|unroll|target|push_options|pop_options))\b"
)


class Token(NamedTuple):
    """A token. One without a text marks a place where the compiler may read something else."""

    text: str
    place: Place
    doubt: str = ""
    """The reason to refuse a declaration that contains it."""
    spaced: bool = False
    """Whether white space precedes it."""
    hidden: frozenset[str] = frozenset()
    """The macros whose expansion produced it."""
    may_be_macro: bool = False
    """Whether it is in an expanded argument, where a macro of an unread header would have replaced it."""


type Tokens = list[Token]


class Sources(NamedTuple):
    """A C file, and the options to preprocess it with."""

    source: Path
    headers: Sequence[Path] = ()
    defines: Sequence[str] = ()
    include_dirs: Sequence[Path] = ()
    compiler: str = ""
    """The compiler's command with its options. The default is ``$CC``, and then ``cc``."""
    assumed: Sequence[str] = ()
    """The primitives to take with their documented meaning, however the files define them.

    The other entries are the user's statements about the build, such as ``NAME=VALUE`` for a variable.
    """
    undefines: Sequence[str] = ()
    """The macros that no missing header defines."""

    @property
    def is_preprocessed(self) -> bool:
        """Whether the source is the output of a preprocessor."""
        return self.source.suffix == ".i"


class UndefinedMacro(NamedTuple):
    """A macro that a condition tested while it was undefined."""

    name: str
    place: Place
    missing: tuple[str, ...]
    """The includes that were missing before the condition, and since any ``#undef`` of the macro."""


@dataclass
class Preprocessed:
    """The tokens of a file with its headers, and everything that they depend on."""

    preprocessor: str
    reads_system_headers: bool = True
    tokens: Tokens = field(default_factory=list)
    files: dict[str, None] = field(default_factory=dict)
    system_headers: dict[str, None] = field(default_factory=dict)
    missing: dict[str, None] = field(default_factory=dict)
    lines: dict[str, list[Tokens]] = field(default_factory=dict)
    """The text of the port's files, before preprocessing."""
    tests: dict[UndefinedMacro, None] = field(default_factory=dict)
    missing_at_undef: dict[str, int] = field(default_factory=dict)
    """The number of missing includes at the latest ``#undef`` of each macro."""
    macros: dict[str, str] = field(default_factory=dict)
    """The latest definition of each macro that was ever defined."""
    changed: set[str] = field(default_factory=set)
    """The macros that a file defines or undefines."""
    converted: list[str] = field(default_factory=list)
    """The files that no compiler can read, and that were given to it as plain copies."""
    ambiguous: set[str] = field(default_factory=set)
    """The macros that have had different definitions, or whose definition is in doubt."""

    @property
    def undefined(self) -> list[str]:
        """The macros that a condition tested while they were undefined."""
        return list(dict.fromkeys(test.name for test in self.tests))

    def add_undefined(self, name: str, place: Place) -> None:
        """Note that a condition tests a macro which is undefined."""
        missing = tuple(self.missing)[self.missing_at_undef.get(name, 0) :]
        self.tests[UndefinedMacro(name, place, missing)] = None

    def undefine(self, name: str) -> None:
        """Note an ``#undef``."""
        self.missing_at_undef[name] = len(self.missing)

    def define(self, name: str, definition: str) -> None:
        """Note the text that follows the name in a ``#define``."""
        if self.macros.get(name, definition) != definition:
            self.ambiguous.add(name)
        self.macros[name] = definition

    def add(self, tokens: Tokens) -> None:
        """Append tokens. Raise Unsupported."""
        for token in tokens:
            if token.text in ("#", "##") or UNREADABLE.match(token.text):
                raise Unsupported(token.place, f"cannot read the token {token.text[:30]!r}")
        self.tokens += tokens
        if len(self.tokens) > MAX_TOKENS:
            raise Unsupported(tokens[-1].place, f"the file has more than {MAX_TOKENS:,} tokens with its headers")

    def add_missing(self, name: str, place: Place) -> None:
        """Note an include that was not found."""
        self.missing[name] = None
        reason = f"the include {name} is missing inside a declaration or function; see --include-dir"
        self.tokens.append(Token(MISSING_INCLUDE, place, reason))


def require_harmless(pragma: str, place: Place) -> None:
    """Refuse a pragma that could change what any later function computes."""
    words = " ".join(pragma.split())
    if not HARMLESS_PRAGMAS.match(words):
        raise outside(place, f"#pragma {words[:40]}")


def read(path: Path) -> bytes:
    """Read C text as editors and browsers save it. A file that a compiler can read loses only its byte order mark."""
    with path.open("rb") as file:
        data = file.read(MAX_BYTES + 1)
    if len(data) > MAX_BYTES:
        raise Unsupported(str(path), f"the file is larger than {MAX_BYTES // 2**20} MiB")
    try:
        data = utf8(data)
    except UnicodeDecodeError as error:
        raise Unsupported(str(path), f"expected C source, found a binary file or damaged {error.encoding}") from None
    if b"\0" in data:
        raise Unsupported(str(path), "expected C source, found a binary file")
    data = _with_plain_spaces(data)
    return without_numbers(data, str(path)) or data


def _with_plain_spaces(data: bytes) -> bytes:
    """Replace the no-break spaces of a browser, unless all are in comments and strings, where compilers accept them."""
    # The escape stands for the byte of Latin-1. That byte is also a part of other characters in UTF-8.
    space = re.compile(f"[{NO_BREAK_SPACE.decode()}\udca0]")
    text = data.decode("utf-8", "surrogateescape")
    if not space.search(text) or not space.search(PROSE.sub("", text.replace("\r", "\n"))):
        return data
    if re.search(rf"\\[ \t\f\v]*{space.pattern}", text):  # a plain space would continue the line
        return data
    return space.sub(" ", text).encode("utf-8", "surrogateescape")


def decoded(data: bytes) -> str:
    """Decode C text, with uniform line ends."""
    return io.TextIOWrapper(io.BytesIO(data), "utf-8", "replace").read()


def split(text: str, place: Place) -> Tokens:
    """Split one line without comments."""
    return [Token(DIGRAPHS.get(word, word), place) for word in TOKEN.findall(text)]


def lines_of(text: str, file: str) -> Iterator[Tokens]:
    """Join continued lines, drop comments, and yield each line that has tokens."""
    pieces = re.split(r"\\[ \t\f\v]*\n", text + "\n\n")
    # The offsets at which lines were joined. Each one before a token adds one to its line number.
    joints = list(accumulate(map(len, pieces[:-1])))
    line: Tokens = []
    number = 1
    spaced = False
    for found in LEXEME.finditer("".join(pieces)):
        if found[0] == "\n":
            yield from [line] if line else []
            line = []
        elif not found["space"]:
            place = Place(file, number + bisect_right(joints, found.start()))
            line.append(Token(DIGRAPHS.get(found[0], found[0]), place, spaced=spaced))
        number += found[0].count("\n")
        spaced = bool(found["space"])
    yield from [line] if line else []


def is_renumbered(lines: Sequence[Tokens]) -> bool:
    """Test for a ``#line``, after which a compiler reports other places than those in the file."""
    kinds = (line[1].text for line in lines if len(line) > 2 and line[0].text == "#")
    return any(kind == "line" or kind.isdigit() for kind in kinds)


def include_guard(lines: Sequence[Tokens]) -> str | None:
    """Return the macro that keeps a header from being read twice."""
    match [[token.text for token in line] for line in (*lines[:2], *lines[-1:])]:
        case [
            ["#", "ifndef", name] | ["#", "if", "!", "defined", name] | ["#", "if", "!", "defined", "(", name, ")"],
            ["#", "define", defined, *value],
            ["#", "endif"],
        ]:
            return name if name == defined and (not value or (value == ["1"] and "_H" in name)) else None
    return None
