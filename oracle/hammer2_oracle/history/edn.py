"""Read the maps of a Jepsen history, in sequence or inside one vector or list, with their line numbers."""

from collections.abc import Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from functools import cache, partial
from typing import Any, Final

from edn_format import Keyword, edn_lex, edn_parse
from ply import yacc

from hammer2_oracle.records.reading import Lines, Unreadable

NESTING: Final = {"MAP_START": 1, "SET_START": 1, "MAP_OR_SET_END": -1}
BRACKETS: Final = {"VECTOR_START": 1, "LIST_START": 1, "VECTOR_END": -1, "LIST_END": -1}
TOKEN_LIMIT: Final = 1_000_000


@cache
def _lexer() -> Any:  # noqa: ANN401 - ply has no types
    return edn_lex.lex()


def edn_events(lines: Lines) -> Iterator[tuple[int, object]]:
    """Yield each map as JSON-like data. Keywords become strings and tags are ignored. Raise Unreadable."""
    # edn_format.loads would build its parser again for each map, and refuse the tags of Clojure records.
    parser, lexer = yacc.yacc(module=edn_parse, debug=False, write_tables=False), _lexer().clone()
    tokens: list[object] = []
    depth = brackets = first = 0
    for line in lines:
        try:
            lexer.input(line.rstrip(b"\x1a").decode())
            for token in lexer:
                if token.type == "TAG":
                    continue
                if not depth and token.type in BRACKETS:
                    brackets += BRACKETS[token.type]
                    continue
                if not depth:
                    first = lines.number
                tokens.append(token)
                if len(tokens) > TOKEN_LIMIT:
                    raise Unreadable(lines.file, first, None, f"the map does not end within {TOKEN_LIMIT:,} tokens")
                depth += NESTING.get(token.type, 0)
                if depth <= 0:
                    yield first, _plain(parser.parse(lexer=lexer, tokenfunc=partial(next, iter(tokens), None))[0])
                    tokens = []
        except (ValueError, TypeError, ArithmeticError, RecursionError) as error:
            raise lines.unreadable(f"invalid EDN: {error}") from None
    if depth or brackets:
        raise Unreadable(lines.file, first, None, "a map or vector is not closed; is the file cut short?")


def _plain(value: object) -> object:
    if value is None or isinstance(value, str | int):
        return value
    if isinstance(value, Keyword):
        return value.name
    if isinstance(value, Mapping):
        return {str(_plain(key)): _plain(it) for key, it in value.items()}
    if isinstance(value, AbstractSet):
        return sorted(map(_plain, value), key=str)
    return [_plain(it) for it in value] if isinstance(value, Sequence) else value
