"""Parse a selection of switches: a named base, with additions and removals."""

from collections.abc import Collection, Mapping
from difflib import get_close_matches


def _spelling_hint(word: str, names: Collection[str]) -> str:
    """Return the switches that resemble a misspelt word, in parentheses, or an empty string."""
    sign = "-" if word.startswith("-") else "+"
    suggestions = [sign + name for name in get_close_matches(word[-50:], names)]
    return f" ({' or '.join(suggestions)}?)" if suggestions else ""


def chosen(text: str, names: Collection[str], bases: Mapping[str, frozenset[str]], unrepaired: str) -> frozenset[str]:
    """Return the switches that are on in a comma-separated selection such as ``repaired,-majority_tid``.

    ``names`` lists all switches, and ``bases`` the named sets. Without a base, ``+name`` adds to the set that
    ``unrepaired`` names, and ``-name`` removes from ``repaired``; all signs must then be equal. Raises ValueError,
    which names the offending word.
    """
    words = [word.strip() for word in text.split(",")]
    base = bases.get(words[0])
    switch_words = words if base is None else words[1:]
    changes: list[tuple[str, bool]] = []
    for word in switch_words:
        sign = word[:1]
        name = word[1:].replace("-", "_")
        if sign not in ("+", "-") or name not in names:
            hint = _spelling_hint(word, names)
            raise ValueError(
                f"semantics {word!r}: expected {unrepaired}, repaired, or + or - and the name of a repair{hint}"
            )
        changes.append((name, sign == "+"))
    if base is None:
        if len({on for _, on in changes}) > 1:
            raise ValueError(f"semantics {text!r}: begin with {unrepaired} or repaired to mix + and -")
        _, is_addition = changes[0]
        base = bases[unrepaired if is_addition else "repaired"]
    last_setting = dict(changes)
    return frozenset(name for name in names if last_setting.get(name, name in base))
