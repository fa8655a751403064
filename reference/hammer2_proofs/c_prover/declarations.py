"""Look up the declarations of a file by name, and parse only those that are used.

The rest of a kernel source file needs headers that are not there, so it is never parsed.
"""

import re
from collections import deque
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any, Final

from pycparser import c_ast, c_lexer, c_parser

from hammer2_proofs.c_prover import prelude
from hammer2_proofs.c_prover.conditionals import Span, spans_of
from hammer2_proofs.c_prover.indexing import Index, Kind, closing, declared, normalized, separated
from hammer2_proofs.c_prover.macros import Macros
from hammer2_proofs.c_prover.preprocessing import preprocess
from hammer2_proofs.c_prover.program import Place, Unsupported, outside
from hammer2_proofs.c_prover.tokens import MISSING_INCLUDE, NAME, Sources, Token, Tokens, decoded, lines_of, read, split
from hammer2_proofs.c_prover.unread_headers import KERNEL_SERVICES, doubt_declared_names

type Node = Any
"""A node of pycparser's syntax tree."""

OURS: Final = Place("<prelude>", 1)
REFUSED_WORDS: Final = re.compile(r"auto|__(auto_type|int128|label__)|_Pragma")
FUNCTION_ATTRIBUTES: Final = re.compile(r"@(noreturn|pure|const|nonnull(\([\d,]*\))?)")
"""Promises to the compiler. The translator checks that they are kept."""
CHECKING_CALL: Final = re.compile(r"(return |\( void \) )?__(builtin___)?(memset|f?printf)_chk \( [^;{}]* \) ; }")


@dataclass
class Assumptions:
    """The names that the prelude supplied."""

    constants: dict[str, str] = field(default_factory=dict)
    types: set[str] = field(default_factory=set)
    functions: set[str] = field(default_factory=set)
    """Functions and macros."""
    replaced: set[str] = field(default_factory=set)
    """Those among them whose definition in the files was set aside."""
    prototypes: set[str] = field(default_factory=set)
    """The helpers that are called before any declaration, which a missing header is taken to have."""


def descendants(node: Node, *, skip: type | tuple[()] = ()) -> Iterator[Node]:
    """Yield a node and all nodes below it, except the subtrees of one class."""
    if not isinstance(node, skip):
        yield node
        for child in node:
            yield from descendants(child, skip=skip)


class _Lexer(c_lexer.CLexer):  # type: ignore[misc]  # pycparser is not type-checked
    """Remembers how far the parser has read, because some of its errors have no position."""

    line_reached = 1

    def token(self) -> Node:
        """Return the next token."""
        token = super().token()
        self.line_reached = token.lineno if token else self.line_reached
        return token


@cache
def _prelude() -> Index:
    return Index(split(prelude.STANDARD + prelude.HAMMER2, OURS))


def _name(node: Node) -> str | None:
    return getattr(node.decl if isinstance(node, c_ast.FuncDef) else node, "name", None)


def _require_certain(tokens: Tokens) -> None:
    for token in tokens:
        if token.doubt:
            raise Unsupported(token.place, token.doubt)
        if token.text.startswith("@") or REFUSED_WORDS.fullmatch(token.text):
            raise outside(token.place, token.text.lstrip("@")[:40])


class Unit:
    """The declarations of a source file and its headers. The prelude supplies only names that they do not declare."""

    def __init__(self, sources: Sources, constants: Mapping[str, str]) -> None:
        """Read the files. Raise Unsupported or OSError."""
        self.source = sources.source
        self.constants = constants
        self.sources = sources
        self.text = preprocess(sources)
        self.assumptions = Assumptions()
        self.spans: set[Span] = set()
        """The lines of the declarations that have been parsed."""
        self.has_plain_char = False
        """Whether the type of an object or a cast is char, without a sign."""
        self._index = self._indexed()
        self.enumerators = self._index.enumerators
        self.assembler_names = self._index.assembler_names
        self._parsed: dict[tuple[str, str], Node] = {}
        self._refuse_names_that_a_header_may_redefine()

    def _indexed(self) -> Index:
        tokens = normalized(self.text.tokens, self.assumptions.functions)
        index = Index(tokens)
        if self.text.reads_system_headers:
            return index
        names = {name for kind, name in index.order if kind != "tag"} | {*index.enumerators}
        functions = {name for kind, name in index.order if kind in ("function", "prototype")}
        marked = doubt_declared_names(tokens, names, functions)
        return index if marked == tokens else Index(marked)

    def _refuse_names_that_a_header_may_redefine(self) -> None:
        """A missing system header may turn a name into a macro after the port has declared it as something else."""
        names = prelude.SYSTEM_MACROS
        declared_names = {
            name for name in names if name in self.enumerators or self.declares(name, "variable", "function")
        }
        first: Token | None = None
        if declared_names:
            for token in self.text.tokens:
                if first is None and token.text in declared_names:
                    first = token
                elif first is not None and token.text == MISSING_INCLUDE:
                    raise Unsupported(
                        first.place, f"{first.text} is declared before a missing header that may define it"
                    )

    @property
    def constants_read(self) -> list[str]:
        """HAMMER2's constants that the port defines."""
        return sorted(name for name in self.constants if name in self.text.macros or name in self.enumerators)

    def declares(self, name: str, *kinds: Kind) -> bool:
        """Test whether the port declares a name as one of some kinds."""
        return any(name in self._index.tables[kind] for kind in kinds)

    def defines(self, variable: str) -> bool:
        """Test whether the port itself defines a variable, and does not only declare it."""
        return any(item[0].text != "extern" for item in self._index.tables["variable"].get(variable, []))

    def is_type(self, name: str) -> bool:
        """Test whether a name is that of a type."""
        return bool(self._candidates("type", name))

    def _candidates(self, kind: Kind, name: str) -> list[Tokens]:
        is_taken = name in self.enumerators or name in self.text.macros or self.declares(name, "variable")
        if name in self._index.tables[kind] or (kind != "tag" and is_taken):
            return self._index.tables[kind].get(name, [])
        return _prelude().tables[kind].get(name, [])

    def _find(self, kind: Kind, name: str) -> Tokens | None:
        found = self._candidates(kind, name)
        if kind == "variable" or len(found) > 1:
            for item in found:
                _require_certain(item)
        if kind == "variable":
            found = [item for item in found if any(token.text == "=" for token in item)] or found[:1]
        if len(found) > 1:
            place = next(token.place for item in found[::-1] for token in item)
            raise Unsupported(place, f"{name} has two different definitions")
        if found and not self.declares(name, kind):
            self.assumptions.types.add(name if kind == "type" else f"struct {name}")
        return found[0] if found else None

    # ------------------------------------------------------------ parsing on demand

    def _with_text_macros(self, tokens: Tokens) -> Iterator[Token]:
        """Supply macros such as PRIx64 beside a string, where no other name could stand."""
        for i, token in enumerate(tokens):
            macro = prelude.TEXT_MACROS.fullmatch(token.text)
            if macro and any(token.text.startswith('"') for token in tokens[max(i - 1, 0) : i + 2]):
                self.assumptions.functions.add(token.text)
                yield token._replace(text=f'"{macro[1] or ""}"')
            else:
                yield token

    def _parse(self, tokens: Tokens) -> list[Node]:
        _require_certain(tokens)
        self.spans.update(spans_of(tokens))
        tokens = list(self._with_text_macros(tokens))
        names = {
            word
            for word in {token.text for token in tokens}
            if self.is_type(word) or re.fullmatch(r"[a-z_]\w+_t", word)
        }
        # One token on each line, so that a node's line number is the index of its token.
        text = (
            "".join(f"typedef int {name};" for name in sorted(names)) + "\n" + "\n".join(token.text for token in tokens)
        )
        parser: Node = c_parser.CParser(lexer=_Lexer)
        try:
            nodes: list[Node] = parser.parse(text).ext[len(names) :]
        except c_parser.ParseError as error:
            line = re.search(r":(\d+)", str(error))
            position = min((int(line[1]) if line else parser.clex.line_reached) - 2, len(tokens) - 1)
            near = " ".join(token.text for token in tokens[max(position - 2, 0) : position + 2])
            raise Unsupported(
                tokens[position].place, f"cannot parse `{near}`: a syntax error, or an unknown type or macro"
            ) from None
        ahead = [(node, tokens[0].place) for node in nodes]
        while ahead:
            node, place = ahead.pop()
            if not isinstance(node.coord, Place):
                node.coord = tokens[node.coord.line - 2].place if node.coord and node.coord.line > 1 else place
            ahead += [(child, node.coord) for child in node]
        return nodes

    def declaration(self, kind: Kind, name: str) -> Node:
        """Return the definition of a "function", "type" or "variable", or None."""
        if (kind, name) not in self._parsed:
            item = self._find(kind, name)
            node = None
            if item and kind == "function":
                body = next(i for i, token in enumerate(item) if token.text == "{")
                item = [token for token in item[:body] if not FUNCTION_ATTRIBUTES.fullmatch(token.text)] + item[body:]
            if item and (node := next((node for node in self._parse(item) if _name(node) == name), None)) is None:
                raise outside(item[0].place, f"this declaration of {name}")
            self._parsed[kind, name] = node
        return self._parsed[kind, name]

    def promises(self, function: str) -> set[str]:
        """Return the attributes that the declarations of a function give it. Refuse all that cannot be checked."""
        tables = self._index.tables
        found = set()
        for item in (*tables["prototype"].get(function, []), *tables["function"].get(function, [])):
            head = item[: next((i for i, token in enumerate(item) if token.text == "{"), None)]
            found |= {token.text[1:] for token in head if FUNCTION_ATTRIBUTES.fullmatch(token.text)}
            # Only the definition's restrict counts, and parsing refuses that.
            _require_certain([token for token in head if token.doubt or token.text[1:] not in (*found, "restrict")])
        return found

    def is_replaced(self, name: str) -> bool:
        """Test whether a primitive has its documented meaning, however the files declare or define it."""
        return name in self.sources.assumed or self._is_fortified(name)

    def _is_fortified(self, name: str) -> bool:
        """Recognize the C library's wrapper: it is extern inline, and only passes the call to a checking version."""
        definitions = self._index.tables["function"].get(name, [])
        if name not in prelude.FORTIFIED or len(definitions) != 1:
            return False
        head, _, body = " ".join(token.text for token in definitions[0]).partition(" { ")
        return head.startswith("extern inline ") and bool(CHECKING_CALL.fullmatch(body))

    def primitive_macros_at(self, place: Place) -> list[str]:
        """Name the known primitives that a line uses as macros, the outermost first. This serves only for advice."""
        if not Path(place.file).is_file() or place.file not in self.text.files:
            return []
        lines = decoded(read(Path(place.file))).split("\n")
        names = NAME.findall("".join(lines[place.line - 1 : place.line]))
        macros = self._macros_used(names)
        # Ports define their own KKASSERT and the like in terms of the kernel's macros, and those are the cause.
        of_the_kernel = [name for name in macros if name in prelude.PRIMITIVES and not KERNEL_SERVICES.fullmatch(name)]
        return [name for name in of_the_kernel if name not in self.sources.assumed]

    def _macros_used(self, names: list[str]) -> list[str]:
        """List the macros among some names, then those in their definitions, and so on."""
        found: dict[str, None] = {}
        ahead = deque(names)
        while ahead:
            name = ahead.popleft()
            if name in self.text.macros and name not in found:
                found[name] = None
                ahead += NAME.findall(self.text.macros[name])
        return list(found)

    def prototypes_with_sizes(self, function: str) -> Iterator[Node]:
        """Yield the prototypes of a function that have a parameter such as ``a[static 1]``."""
        for item in self._index.tables["prototype"].get(function, []):
            if re.search(r"\[[^\]]* static ", " ".join(token.text for token in item)):
                plain = [token for token in item if not FUNCTION_ATTRIBUTES.fullmatch(token.text)]
                yield from (node for node in self._parse(plain) if _name(node) == function)

    def has_prototype(self, function: str, caller: str) -> bool:
        """Test whether the files that were read give the types of a function's parameters before a caller."""
        for item in self._index.tables["prototype"].get(function, []):
            if any(name == function and closing(rest, 0) == 1 for name, rest in declared(item) if rest):
                return False
        order = self._index.order
        first = min(order["function", function], order.get(("prototype", function), len(order)))
        return first <= order["function", caller]

    def _body(self, keyword: str, body: Tokens, place: Place) -> Node:
        return self._parse([*split(f"{keyword} {{", place), *body, *split("} ;", place)])[0].type

    def _member_declarations(self, tag: str) -> list[Tokens]:
        body = self._find("tag", tag) or []
        _require_certain([token for i, token in enumerate(body) if i == 0 or token.text in ("", MISSING_INCLUDE)])
        return [[token for token in item if token.text != "@packed"] for item in separated(body, ";")]

    def member(self, tag: str, name: str) -> Node:
        """Return the declaration of a member of a structure, or None."""
        if (f"struct {tag}", name) not in self._parsed:
            items = [
                declaration for declaration in self._member_declarations(tag) if name in dict(declared(declaration))
            ]
            nodes = [
                node
                for declaration in items
                for node in self._body("struct", declaration + split(";", OURS), declaration[0].place).decls
            ]
            self._parsed[f"struct {tag}", name] = next((node for node in nodes if node.name == name), None)
        return self._parsed[f"struct {tag}", name]

    def uses_member(self, name: str) -> bool:
        """Return whether the code that was translated so far names such a member of any structure."""
        return any(key[0].startswith("struct ") and key[1] == name and node for key, node in self._parsed.items())

    def members(self, tag: str) -> list[str]:
        """Name the members of a structure, in order."""
        return [name for item in self._member_declarations(tag) for name in dict(declared(item)) or ["(unnamed)"]]

    def enumeration(self, tag: str) -> list[Node]:
        """Return the enumerators of an enumeration."""
        body = self._find("tag", tag)
        return self._body("enum", body, body[0].place).values.enumerators if body else []

    def expression(self, text: str, place: Place) -> Node:
        """Parse an expression of the prelude."""
        return self._parse(split(f"int constant = {text};", place))[0].init

    def constant(self, name: str, place: Place) -> Node:
        """Return the expression for a name that no declaration in scope defines, or None."""
        if name in self.text.macros:  # HAMMER2_MAXCLUSTER, for the prelude's arrays
            return self.expression(self._expanded(name, place), place) if place == OURS else None
        text = prelude.LIMITS.get(name) or self.constants.get(name)
        if text is None or self.declares(name, "function", "prototype", "type"):
            return None
        self.assumptions.constants[name] = text
        return self.expression(text, place)

    def own_constant(self, name: str, place: Place) -> Node:
        """Return the expression that a constant has for a caller of the port, or None if no file defines it."""
        if name in self.text.macros or name in self.enumerators or self.declares(name, "variable"):
            return self.expression(self._expanded(name, place), place)
        return None

    def _expanded(self, name: str, place: Place) -> str:
        """Expand a name as another file of the port would. Raise Unsupported if that is not certain."""
        macros = Macros()
        for used in self._macros_used([name]):
            if used in self.text.ambiguous:
                raise Unsupported(place, f"{used} has more than one possible definition; define it once")
            [definition] = lines_of(used + self.text.macros[used], place.file)
            macros.define(definition[0], definition[1:], "")
        return " ".join(token.text for token in macros.expand(split(name, place)))
