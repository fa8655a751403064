"""Describe how ``prove --source`` read a port: in a few lines, in full, or as JSON."""

import textwrap
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from hammer2_proofs.c_prover.calling import Function
from hammer2_proofs.c_prover.prelude import DEBUG, DEBUG_PANIC_BIT
from hammer2_proofs.c_prover.preprocessing import describe_target
from hammer2_proofs.support.words import counted

WIDTH: Final = 116
ITEMS_SHOWN: Final = 8


def summary_of_reading(function: Function) -> Iterator[str]:
    """Yield the assumptions that the function depends on."""
    text = function.unit.text
    known = function.unit.assumptions
    yield f"{function.name} at {function.program.place}"
    yield from _lists(
        {
            "preprocessor": [f"{text.preprocessor}; target: {describe_target(text)}"],
            "includes missing": _first([*text.missing]),
            "constants and types assumed": _first(sorted([*known.constants, *known.types])),
            "functions assumed": sorted(known.functions | known.prototypes),
            "undefined macros that the function depends on": _first(function.guesses.undefined),
            "variables with every value": _variables(function),
        }
    )


def whole_reading(function: Function) -> Iterator[str]:
    """Yield all files that were read, and all assumptions."""
    text = function.unit.text
    known = function.unit.assumptions
    system = [counted(len(text.system_headers), "system header")] if text.system_headers else []
    yield f"{function.name} at {function.program.place}"
    yield from _lists(
        {
            "preprocessor": [text.preprocessor],
            "target": [describe_target(text)],
            "files read": [*text.files, *system],
            "files converted to plain C first": text.converted,
            "includes missing": [*text.missing],
            "constants read": function.unit.constants_read,
            "constants assumed": [f"{name}={value}" for name, value in sorted(known.constants.items())],
            "types assumed": sorted(known.types),
            "functions assumed": sorted(known.functions),
            "definitions replaced by those assumptions": sorted(known.replaced),
            "prototypes assumed": sorted(known.prototypes),
            "macros taken as undefined": text.undefined,
            "undefined macros that the function depends on": function.guesses.undefined,
            "variables with every value": _variables(function),
        }
    )


def reading_as_json(function: Function) -> dict[str, Any]:
    """Return the same as keys of the JSON report."""
    text = function.unit.text
    known = function.unit.assumptions
    return {
        "preprocessor": text.preprocessor,
        "target": describe_target(text),
        "files": [*text.files],
        "converted": text.converted,
        "system_headers": [*text.system_headers],
        "constants_read": function.unit.constants_read,
        "variables": [*function.variables],
        "assumed": {
            "constants": known.constants,
            "types": sorted(known.types),
            "functions": sorted(known.functions),
            "replaced": sorted(known.replaced),
            "prototypes": sorted(known.prototypes),
            "undefined": text.undefined,
            "missing_includes": [*text.missing],
        },
    }


def _variables(function: Function) -> list[str]:
    note = f" (with bit {1 << DEBUG_PANIC_BIT:#x}, differing copies may panic, as upstream)"
    return [name + note if name == DEBUG and function.decision == "check" else name for name in function.variables]


def _first(items: Sequence[str]) -> Sequence[str]:
    if len(items) <= ITEMS_SHOWN:
        return items
    return [*items[: ITEMS_SHOWN - 1], f"and {len(items) - ITEMS_SHOWN + 1} more (see --verbose)"]


def _lists(lists: Mapping[str, Sequence[str]]) -> Iterator[str]:
    for title, items in lists.items():
        if items:
            line = f"{title}: {', '.join(items)}"
            yield from textwrap.wrap(
                line, WIDTH, subsequent_indent="    ", break_long_words=False, break_on_hyphens=False
            )
