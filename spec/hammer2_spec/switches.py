"""Parse a selection of switches: a named base, with additions and removals."""

from collections.abc import Collection, Mapping
from difflib import get_close_matches


def chosen(text: str, names: Collection[str], bases: Mapping[str, frozenset[str]]) -> frozenset[str]:
    """Return the switches that are on in a comma-separated selection such as ``seed,+majority_tid``.

    ``names`` lists all switches, and ``bases`` the named sets. Without a base, ``+name`` adds to ``seed`` and ``-name``
    removes from ``repaired``, and all signs must be equal. Raises ValueError, which names the offending word.
    """
    words = [word.strip() for word in text.split(",")]
    base = bases.get(words[0])
    changes: list[tuple[str, bool]] = []
    for word in words[base is not None :]:
        sign, name = word[:1], word[1:].replace("-", "_")
        if sign not in ("+", "-") or name not in names:
            like = [f"{sign if sign in ('+', '-') else '+'}{near}" for near in get_close_matches(word[-50:], names)]
            perhaps = f" ({' or '.join(like)}?)" if like else ""
            raise ValueError(
                f"semantics {word!r}: expected {', '.join(bases)}, or + or - and the name of a repair{perhaps}"
            )
        changes.append((name, sign == "+"))
    if base is None:
        if len({on for _, on in changes}) > 1:
            raise ValueError(f"semantics {text!r}: begin with seed or repaired to mix + and -")
        base = bases["seed" if changes[0][1] else "repaired"]
    last = dict(changes)
    return frozenset(name for name in names if last.get(name, name in base))
