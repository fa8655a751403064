"""Find the declarations of a file by name, and parse only those that are used.

The rest of a kernel source file needs headers that are not there, so it is never parsed.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from pathlib import Path
from typing import Any, Final, TypeAlias

from pycparser import c_parser

from hammer2_proofs.c_prover import prelude
from hammer2_proofs.c_prover.preprocessing import Preprocessor, Token
from hammer2_proofs.c_prover.program import Place, Unsupported, outside

Node: TypeAlias = Any
"""A node of pycparser's syntax tree."""
Tokens: TypeAlias = list[Token]

NAME: Final = re.compile(r"[A-Za-z_]\w*")
DEPTH: Final = {"(": 1, "[": 1, "{": 1, ")": -1, "]": -1, "}": -1}
DECORATIONS: Final = re.compile(
    r"_*(inline|always_inline|noinline|restrict|Noreturn)_*"
    r"|__(unused|maybe_unused|used|packed|debugvar|diagused|dead2?|pure2?|cold|extension__|BEGIN_DECLS|END_DECLS)"
)
"""Words that do not change what a function computes."""
ATTRIBUTES: Final = re.compile(
    r"(_*(unused|used|packed|aligned|always_inline|noinline|noreturn|cold|hot|pure|const|fallthrough|format|printf"
    r"|nonnull|warn_unused_result|\d+)_*|[(),])*"
)
EXTENSIONS: Final = re.compile(r"_*(asm|typeof|attribute|auto_type|int128|Generic|Atomic)_*")
OURS: Final = "<prelude>"


@dataclass
class Assumptions:
    """The sources of the names that a function uses."""

    files: list[str] = field(default_factory=list)
    read: set[str] = field(default_factory=set)
    """HAMMER2's constants that the port defines."""
    constants: dict[str, str] = field(default_factory=dict)
    types: set[str] = field(default_factory=set)
    functions: set[str] = field(default_factory=set)
    undefined: list[str] = field(default_factory=list)
    """The macros that the source file tests, and that nothing defines."""


def _levels(tokens: Sequence[Token]) -> Iterator[tuple[int, str]]:
    """Yield the index and text of the tokens outside all brackets, and of the outermost brackets."""
    depth = 0
    for i, token in enumerate(tokens):
        before, depth = depth, depth + DEPTH.get(token.text, 0)
        if depth < 0:
            raise Unsupported(token.place, f"unmatched {token.text}")
        if 0 in (before, depth):
            yield i, token.text


def _closing(tokens: Tokens, start: int) -> int:
    depth = 0
    for i in range(start, len(tokens)):
        depth += DEPTH.get(tokens[i].text, 0)
        if depth == 0:
            return i
    raise Unsupported(tokens[start].place, f"unmatched {tokens[start].text}")


def _undecorated(tokens: Tokens) -> Tokens:
    kept, i = [], 0
    while i < len(tokens):
        if tokens[i].text in ("__attribute__", "__aligned") and i + 1 < len(tokens):
            end = _closing(tokens, i + 1) + 1
            if ATTRIBUTES.fullmatch("".join(it.text for it in tokens[i + 1 : end])):
                i = end
                continue
        if not DECORATIONS.fullmatch(tokens[i].text):
            kept.append(tokens[i])
        i += 1
    return kept


def _items(tokens: Tokens) -> Iterator[Tokens]:
    """Split at the end of each declaration and function."""
    start = i = 0
    while i < len(tokens):
        text = tokens[i].text
        if DEPTH.get(text, 0) < 0:
            raise Unsupported(tokens[i].place, f"unmatched {text}")
        end = _closing(tokens, i)
        if text == ";" or (text == "{" and tokens[i - 1].text == ")"):
            yield tokens[start : end + 1]
            start = end + 1
        i = end + 1


def _declared(item: Tokens) -> Iterator[str]:
    """Yield the names of the variables, members or types that a declaration introduces."""
    initializer = False
    for i, text in _levels(item):
        if not initializer and text in (",", ";", "[", "=", ":") and NAME.fullmatch(item[i - 1].text):
            yield item[i - 1].text
        initializer = text == "=" or (initializer and text != ",")


def _without_macro_calls(item: Tokens, end: int) -> Tokens:
    """Drop calls of unknown macros, such as ``RB_GENERATE(...)``, that precede a declaration without a semicolon."""
    while end > 2 and item[1].text == "(" and item[0].text.isupper() and (size := _closing(item, 1) + 1) < end:
        item, end = item[size:], end - size
    return item


def _name(node: Node) -> str:
    return str(node.decl.name if hasattr(node, "decl") else node.name)


class Unit:
    """The declarations of a source file, its headers and the prelude."""

    def __init__(
        self, source: Path, headers: Sequence[Path], defines: Sequence[str], constants: Mapping[str, str]
    ) -> None:
        """Read the files. Raise Unsupported or OSError."""
        self.source, self.constants = source, constants
        self._preprocessor = Preprocessor(defines, constants)
        self._tables: dict[str, dict[str, list[Tokens]]] = {it: {} for it in ("function", "type", "variable", "tag")}
        self.enumerators: dict[str, str] = {}
        """The tag of each enumerator."""
        self._parsed: dict[tuple[str, str], Node] = {}
        for item in _items(_undecorated(self._preprocessor.tokens(source, headers))):
            self._index(item)
        theirs = {kind: dict(table) for kind, table in self._tables.items()}
        for table in self._tables.values():
            table.clear()
        # A new preprocessor keeps the port's macros out of the prelude.
        supplied = Preprocessor([], {}).of_text(prelude.STANDARD + prelude.HAMMER2, OURS)
        for item in _items(supplied):
            self._index(item)
        for kind, table in theirs.items():
            self._tables[kind] |= table
        cpp = self._preprocessor
        self.assumptions = Assumptions(
            files=list(map(str, cpp.files)),
            constants={name: constants[name] for name in cpp.assumed},
            undefined=[name for name, at in cpp.undefined.items() if at.file == str(source) and name not in cpp.macros],
        )

    def _index(self, item: Tokens) -> None:
        if item[-1].text == "}":
            name = [i for i, text in _levels(item) if text == "("][-1] - 1
            self._add("function", item[name].text, _without_macro_calls(item, name))
            return
        item = self._without_bodies(_without_macro_calls(item, len(item) - 1))
        kind = "type" if any(it.text == "typedef" for it in item) else "variable"
        for declared in _declared(item):
            self._add(kind, declared, item)

    def _add(self, kind: str, name: str, item: Tokens) -> None:
        known = self._tables[kind].setdefault(name, [])
        if [it.text for it in item] not in ([it.text for it in other] for other in known):
            known.append(item)

    def _without_bodies(self, item: Tokens) -> Tokens:
        """Replace each definition of a structure, union or enumeration by its tag."""
        for i, text in _levels(item):
            head = [it.text for it in item[max(i - 2, 0) : i]]
            if text == "{" and (keyword := next((it for it in head if it in ("struct", "union", "enum")), "")):
                end, place = _closing(item, i), item[i].place
                tag = [Token(f"anonymous_{len(self._tables['tag'])}", place)] if head[-1] == keyword else []
                name, body = (tag[0].text if tag else head[-1]), item[i + 1 : end]
                self._add("tag", name, body)
                if keyword == "enum":
                    self.enumerators |= dict.fromkeys(_declared([*body, Token(";", place)]), name)
                return self._without_bodies([*item[:i], *tag, *item[end + 1 :]])
        return item

    # ------------------------------------------------------------ parsing on demand

    def _find(self, kind: str, name: str) -> Tokens | None:
        found = self._tables[kind].get(name, [])
        if kind == "variable":
            found = [item for item in found if any(it.text == "=" for it in item)] or found[:1]
        if len(found) > 1:
            raise Unsupported(found[1][0].place, f"{name} has two different definitions")
        if found and found[0] and found[0][0].place.file == OURS and name.startswith("hammer2"):
            self.assumptions.types.add(name if kind == "type" else f"struct {name}")
        return found[0] if found else None

    def _parse(self, tokens: Tokens) -> list[Node]:
        for token, following in pairwise(tokens):
            if token.text == following.text == "[":
                raise outside(token.place, "an attribute")
            if EXTENSIONS.fullmatch(token.text) and (token.text.startswith("_") or token.text in ("asm", "typeof")):
                raise outside(token.place, token.text)
            self.assumptions.read |= {it for it in token.macros if it in self.constants}
        names = {it.text for it in tokens if it.text in self._tables["type"] or re.fullmatch(r"[a-z_]\w+_t", it.text)}
        # One token on each line, so that a node's line number is the index of its token.
        text = "".join(f"typedef int {it};" for it in sorted(names)) + "\n" + "\n".join(it.text for it in tokens)
        parser: Node = c_parser.CParser()
        try:
            nodes: list[Node] = parser.parse(text).ext[len(names) :]
        except c_parser.ParseError as error:
            line = re.search(r":(\d+)", str(error))
            ahead_of = None if line else parser._peek()  # noqa: SLF001 - some of pycparser's errors have no position
            at = min((int(line[1]) if line else ahead_of.lineno if ahead_of else len(text)) - 2, len(tokens) - 1)
            near = " ".join(it.text for it in tokens[max(at - 2, 0) : at + 2])
            raise Unsupported(
                tokens[at].place, f"cannot parse `{near}`: a syntax error, or an unknown type or macro"
            ) from None
        ahead = [(node, tokens[0].place) for node in nodes]
        while ahead:
            node, place = ahead.pop()
            if not isinstance(node.coord, Place):
                node.coord = tokens[node.coord.line - 2].place if node.coord and node.coord.line > 1 else place
            ahead += [(child, node.coord) for child in node]
        return nodes

    def declaration(self, kind: str, name: str) -> Node:
        """Return the definition of a "function", "type" or "variable", or None."""
        if (kind, name) not in self._parsed:
            item = self._find(kind, name)
            nodes = self._parse(item) if item else []
            self._parsed[kind, name] = next((it for it in nodes if _name(it) == name), None)
        return self._parsed[kind, name]

    def _body(self, keyword: str, body: Tokens, place: Place) -> Node:
        opening, closing = ([Token(it, place) for it in text.split()] for text in (f"{keyword} {{", "} ;"))
        return self._parse([*opening, *body, *closing])[0].type

    def member(self, tag: str, name: str) -> Node:
        """Return the declaration of a member of a structure, or None."""
        if (f"struct {tag}", name) not in self._parsed:
            item = next((it for it in _items(self._find("tag", tag) or []) if name in _declared(it)), None)
            nodes = self._body("struct", self._without_bodies(item), item[0].place).decls if item else []
            self._parsed[f"struct {tag}", name] = next((it for it in nodes if it.name == name), None)
        return self._parsed[f"struct {tag}", name]

    def members(self, tag: str) -> list[str]:
        """Name the members of a structure, in order."""
        return [name for item in _items(self._find("tag", tag) or []) for name in [*_declared(item)] or ["(unnamed)"]]

    def enumeration(self, tag: str) -> list[Node]:
        """Return the enumerators of an enumeration."""
        body = self._find("tag", tag)
        return self._body("enum", body, body[0].place).values.enumerators if body else []

    def constant(self, name: str, place: Place) -> Node:
        """Return the expression for a name that no declaration in scope defines, or None."""
        if name in self._preprocessor.macros:  # HAMMER2_MAXCLUSTER, for the prelude's arrays
            text = name if place.file == OURS else None
        else:
            text = prelude.LIMITS.get(name) or self.constants.get(name)
            if name in self.constants:
                self.assumptions.constants[name] = self.constants[name]
        if text is None:
            return None
        tokens = self._preprocessor.of_text(f"int constant = {text};", OURS)
        return self._parse([it._replace(place=place) for it in tokens])[0].init
