"""Split a file into declarations, and find the names that each may declare, without parsing it.

Finding too many names leads to a refusal at worst. Finding too few would let the prelude replace a port's definition.

The *prelude* holds the prover's default declarations, for names that the port does not declare. A *refusal* reports the
function as unsupported instead of proving it. A token's *doubt* is a reason why a compiler might see another token,
such as a header that was not read. An *item* is the tokens of one declaration or function.
"""

import re
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final, Literal

from hammer2_proofs.c_prover.program import Unsupported
from hammer2_proofs.c_prover.tokens import MISSING_INCLUDE, NAME, Token, Tokens

type Kind = Literal["function", "prototype", "type", "variable", "tag"]

DEPTH: Final = {"(": 1, "[": 1, "{": 1, ")": -1, "]": -1, "}": -1}
TAGS: Final = ("struct", "union", "enum")
TYPE_WORDS: Final = {
    "void",
    "char",
    "short",
    "int",
    "long",
    "float",
    "double",
    "signed",
    "unsigned",
    "_Bool",
    "@typeof",
}
QUALIFIERS: Final = {"typedef", "static", "extern", "register", "auto", "inline", "const", "volatile", "_Thread_local"}
SPELLINGS: Final = {
    **{f"__{keyword}{end}": keyword for keyword in ("inline", "const", "volatile", "signed") for end in ("", "__")},
    **dict.fromkeys(("restrict", "__restrict", "__restrict__"), "@restrict"),
    "_Noreturn": "@noreturn",
    "__thread": "_Thread_local",
}
"""An extension becomes one token that starts with @, and is refused unless the translator expects it there."""
EXTENSIONS: Final = re.compile(r"(?:__)?(asm|typeof)(?:__)?|_(Alignas|Atomic|Generic|BitInt)|__(declspec)")
HARMLESS_ATTRIBUTES: Final = {
    *("unused", "maybe_unused", "used", "aligned", "always_inline", "noinline", "noclone", "flatten", "artificial"),
    *("cold", "hot", "fallthrough", "format", "warn_unused_result", "nodiscard", "deprecated", "visibility"),
    *("nothrow", "leaf", "no_instrument_function", "no_stack_protector", "patchable_function_entry"),
    *("no_sanitize", "no_sanitize_address", "zero_call_used_regs"),
    "gnu_inline",  # it changes only inline functions that are not static, and those are refused
}
KERNEL_ATTRIBUTES: Final = {
    **dict.fromkeys(("__unused", "__maybe_unused", "__used", "__debugvar", "__diagused", "__aligned"), "unused"),
    **dict.fromkeys(("__always_inline", "__noinline", "noinline", "__cold", "__printflike"), "cold"),
    **dict.fromkeys(("__dead", "__dead2"), "noreturn"),
    "__packed": "packed",
    "__pure": "pure",
    "__pure2": "const",
}
"""The macros of a missing header that stand for attributes, each with an attribute of the same effect."""
BEFORE_EXPRESSIONS: Final = ("return", "case", "else", "do", "sizeof", "goto")
WHOLE_DECLARATIONS: Final = re.compile(r"(RB|SPLAY|MALLOC|SYSCTL)_[A-Z0-9_]+")
"""The macros of a missing header that need no semicolon."""


def closing(tokens: Sequence[Token], start: int) -> int:
    """Return the index of the bracket that closes a token, or its own index if it opens none."""
    depth = 0
    for i in range(start, len(tokens)):
        depth += DEPTH.get(tokens[i].text, 0)
        if depth == 0:
            return i
        if depth < 0:
            break
    raise Unsupported(tokens[start].place, f"unmatched {tokens[start].text}")


def _outermost(tokens: Tokens) -> Iterator[int]:
    """Yield the index of each token outside all brackets, and of each outermost opening bracket."""
    i = 0
    while i < len(tokens):
        yield i
        i = closing(tokens, i) + 1


def separated(tokens: Tokens, separator: str) -> list[Tokens]:
    """Split at a separator outside all brackets, and leave out empty pieces."""
    cuts = [-1, *(i for i in _outermost(tokens) if tokens[i].text == separator), len(tokens)]
    return [tokens[before + 1 : after] for before, after in pairwise(cuts) if after > before + 1]


def _text(tokens: Tokens, i: int) -> str:
    return tokens[i].text if 0 <= i < len(tokens) else ""


def _is_name(text: str) -> bool:
    return bool(NAME.fullmatch(text)) and text not in TYPE_WORDS and text not in QUALIFIERS and text not in TAGS


def _attributes(inside: Tokens) -> Iterator[str]:
    for first, *arguments in separated(inside, ","):
        name = first.text.removeprefix("__").removesuffix("__")
        if name not in HARMLESS_ATTRIBUTES or (arguments and closing(arguments, 0) != len(arguments) - 1):
            yield f"@{name}{''.join(argument.text for argument in arguments)}"


def _stands_for_attribute(tokens: Tokens, i: int, end: int) -> bool:
    """Test whether a name is in a position where it can be no variable."""
    before, after = _text(tokens, i - 1), _text(tokens, end + 1)
    if not tokens[i].text.startswith("__"):  # the port may use this name for a type of its own
        return after in TYPE_WORDS or after in (*TAGS, "bool") or after.endswith("_t")
    follows_name = bool(NAME.fullmatch(before)) and before not in BEFORE_EXPRESSIONS
    ends_declarator = before in ("}", "]", ")") and after in (";", ",", "=", ")") and not _is_cast(tokens, i - 1)
    return follows_name or ends_declarator or bool(NAME.fullmatch(after))


def _is_cast(tokens: Tokens, end: int) -> bool:
    """Test whether a bracket may end a cast. Only a parameter list, which follows a name, certainly does not."""
    depth = 0
    if tokens[end].text == ")":
        for i in range(end, -1, -1):
            depth += DEPTH.get(tokens[i].text, 0)
            if depth == 0:
                return not _is_name(_text(tokens, i - 1)) or _text(tokens, i - 1) in BEFORE_EXPRESSIONS
    return False


def normalized(tokens: Tokens, assumed: set[str]) -> Tokens:
    """Drop harmless attributes, and fold each other extension into one token. Note the macros that are assumed."""
    kept: Tokens = []
    i = 0
    while i < len(tokens):
        token = tokens[i]
        end = i
        is_call = _text(tokens, i + 1) == "("
        texts = [SPELLINGS.get(token.text, token.text)]
        if (token.text in ("__attribute__", "__attribute") and is_call) or token.text == _text(tokens, i + 1) == "[":
            end = closing(tokens, i + is_call)
            texts = [*_attributes(tokens[i + is_call + 2 : end - 1])]
        elif extension := EXTENSIONS.fullmatch(token.text):
            end = closing(tokens, i + 1) if is_call else i
            operand = "".join(token.text.strip('"') for token in tokens[i + 1 : end + 1])
            texts = ["@typeof" if extension[1] == "typeof" else f"@{token.text}{operand}"]
        elif token.text in ("__extension__", "__BEGIN_DECLS", "__END_DECLS"):
            texts = []
        elif token.text in KERNEL_ATTRIBUTES:
            last = closing(tokens, i + 1) if is_call and token.text in ("__aligned", "__printflike") else i
            if _stands_for_attribute(tokens, i, last):
                assumed.add(token.text)
                end = last
                texts = [*_attributes([token._replace(text=KERNEL_ATTRIBUTES[token.text])])]
        if texts == [token.text]:
            kept.append(token)
        else:
            doubt = next((token.doubt for token in tokens[i : end + 1] if token.doubt), "")
            kept += [Token(text, token.place, doubt) for text in texts or ([""] if doubt else [])]
        i = end + 1
    return kept


def _opens_tag(tokens: Tokens, i: int) -> bool:
    """Test whether a token is the brace of a structure, union or enumeration."""
    if tokens[i].text != "{":
        return False
    before = next((tokens[k].text for k in range(i - 1, -1, -1) if tokens[k].text[:1] not in ("", "@")), "")
    return bool(NAME.fullmatch(before))


def _items(tokens: Tokens) -> Iterator[Tokens]:
    """Split at the end of each declaration and function."""
    start = 0
    initializer = False
    for i in _outermost(tokens):
        text = tokens[i].text
        first = tokens[start].text
        initializer |= text == "="
        is_body = text == "{" and not initializer and not _opens_tag(tokens, i)
        is_whole = text == "(" and i == start + 1 and WHOLE_DECLARATIONS.fullmatch(first)
        is_include = i == start and text == MISSING_INCLUDE
        if text == ";" or is_body or is_whole or is_include:
            end = closing(tokens, i) + 1
            if text == ";" or is_body:
                yield tokens[start:end]
            start = end
            initializer = False


def declared(item: Tokens) -> Iterator[tuple[str, Tokens]]:
    """Yield each name that a declaration may introduce, with the rest of its declarator."""
    has_type = False
    is_typedef = any(token.text == "typedef" for token in item)
    for piece in separated([token for token in item if token.text not in ("", ";")], ","):
        named = False
        for i in _outermost(piece):
            text = piece[i].text
            after = _text(piece, i + 1)
            if text in ("=", "{"):
                break
            if text == "(" and not named:
                inner = next((token.text for token in piece[i : closing(piece, i)] if _is_name(token.text)), None)
                if inner:
                    yield inner, []
                named = True
            elif _is_name(text) and _text(piece, i - 1) not in TAGS:
                is_called = after == "(" and _text(piece, i + 2) != "*" and not (is_typedef or text.endswith("_t"))
                if has_type or is_called or after in ("", "=", "["):  # without a type, C assumes int
                    yield text, piece[i + 1 :]
                named = has_type
                has_type = True
            has_type |= text in TYPE_WORDS or text in TAGS


def _is_prototype(rest: Tokens) -> bool:
    return _text(rest, 0) == "(" and all(token.text.startswith("@") for token in rest[closing(rest, 0) + 1 :])


class Index:
    """The declarations at file scope, by kind and name."""

    def __init__(self, tokens: Tokens) -> None:
        """Take normalized tokens. Raise Unsupported."""
        self.tables: dict[Kind, dict[str, list[Tokens]]] = {
            kind: {} for kind in ("function", "prototype", "type", "variable", "tag")
        }
        self.enumerators: dict[str, str] = {}
        """The tag of each enumerator."""
        self.order: dict[tuple[Kind, str], int] = {}
        """The position of the first declaration of each name."""
        self.assembler_names = {
            name for token in tokens if re.match("@_*asm", token.text) for name in NAME.findall(token.text)
        }
        """Assembler can define these under another name."""
        self._anonymous: dict[object, str] = {}
        for item in _items(tokens):
            self._index(item)

    def _index(self, item: Tokens) -> None:
        if item[-1].text == "}":
            body = [*_outermost(item)][-1]
            head = self._without_bodies(item[:body])
            for name, _ in declared(head):
                self._add("function", name, head + item[body:])
            return
        item = self._without_bodies(item)
        is_type = any(token.text == "typedef" for token in item)
        for name, rest in declared(item):
            if is_type:
                self._add("type", name, item)
            else:
                self._add("prototype" if _is_prototype(rest) else "variable", name, item)

    def _add(self, kind: Kind, name: str, item: Tokens) -> None:
        self.order.setdefault((kind, name), len(self.order))
        known = self.tables[kind].setdefault(name, [])
        if all(
            [(token.text, token.doubt) for token in item] != [(token.text, token.doubt) for token in other]
            for other in known
        ):
            known.append(item)

    def _without_bodies(self, item: Tokens) -> Tokens:
        """Index each definition of a structure, union or enumeration, at any depth, and leave only its tag."""
        kept: Tokens = []
        i = 0
        while i < len(item):
            keywords = [k for k, token in enumerate(kept) if token.text in TAGS] if _opens_tag(item, i) else []
            if not keywords:
                if item[i].text.startswith("@") and _text(item, i - 1) == "enum" and _is_name(_text(item, i + 1)):
                    self._add("tag", item[i + 1].text, [item[i]])
                kept.append(item[i])
                i += 1
                continue
            end = after = closing(item, i) + 1
            while after < len(item) and not re.match(r"[^@]", item[after].text):
                after += 1
            keyword, *head = kept[keywords[-1] :]
            body = self._without_bodies(item[i + 1 : end - 1])
            unknown = [
                token for token in item[after : after + 1] if keyword.text == "enum" and token.text.startswith("__")
            ]
            tag = self._add_tag(keyword, head, body, [*item[end:after], *unknown], item[i])
            kept[keywords[-1] + 1 :] = [tag]
            i = after
        return kept

    def _add_tag(self, keyword: Token, head: Tokens, body: Tokens, tail: Tokens, brace: Token) -> Token:
        """Index a body. Its attributes go in front of it, where they lead to a refusal."""
        names = [token for token in head if _is_name(token.text)]
        extras = [
            token
            for token in (*head, *tail)
            if token not in names[:1] and (token.text, keyword.text) != ("@packed", "struct")
        ]
        extras = [token._replace(text=f"@{token.text.lstrip('@')}") if token.text else token for token in extras]
        if brace.doubt:
            extras.append(Token("", brace.place, brace.doubt))
        if not names:
            key = (keyword.place, *(token.text for token in (*extras, *body)))
            names = [Token(self._anonymous.setdefault(key, f"anonymous${len(self._anonymous)}"), keyword.place)]
        for name in names:
            self._add("tag", name.text, extras + body)
        if keyword.text == "enum":
            for piece in separated(body, ","):
                for enumerator in [token.text for token in piece if _is_name(token.text)][:1]:
                    if self.enumerators.setdefault(enumerator, names[0].text) != names[0].text:
                        self._add("tag", self.enumerators[enumerator], body)
        return names[0]
