"""Extend a proof to the builds that define some of the function's switches, or that use ``$CFLAGS``.

The prover does not see the port's Makefile, so it cannot know that a macro is undefined. If the port only asks whether
a few macros are defined, each combination is proved. Otherwise the user must say which build is meant.
"""

import shlex
from collections.abc import Callable, Iterator, Sequence
from itertools import combinations
from typing import Final

from hammer2_proofs.c_prover.calling import Function
from hammer2_proofs.c_prover.compiler_command import chosen_compiler, flags_of_the_environment
from hammer2_proofs.c_prover.conditionals import enabled_lines
from hammer2_proofs.c_prover.guesses import Guess
from hammer2_proofs.c_prover.prelude import NO_CFLAGS
from hammer2_proofs.c_prover.program import Unsupported
from hammer2_proofs.c_prover.tokens import Tokens

MAX_SWITCHES: Final = 2
"""Each one doubles the time of the proof."""
IGNORE_THE_VALUE: Final = ("ifdef", "ifndef", "elifdef", "elifndef", "undef", "defined")


def unconfirmed_switches(function: Function, is_proved: Callable[[Function], bool]) -> list[Guess]:
    """Return a guess for each switch of a proved function, unless ``is_proved`` holds for all its other builds."""
    switches = function.guesses.switches
    obstacle = next(_obstacles(function, is_proved), None)
    if obstacle is None:
        return []
    remedy = "if your build defines it, use --define"
    return [
        Guess(f"{place}: the function depends on {name}, and {obstacle}", remedy, f"--undefine {name}")
        for name, place in sorted(switches.items())
    ]


def unconfirmed_flags(function: Function, is_proved: Callable[[Function], bool]) -> list[Guess]:
    """Return a guess for a proved function, unless ``is_proved`` also holds with the flags that make would add."""
    sources = function.unit.sources
    if sources.is_preprocessed or NO_CFLAGS in sources.assumed:
        return []
    option = f"--assume {NO_CFLAGS}"
    try:
        flags = shlex.join(flags_of_the_environment(sources.compiler))
    except ValueError as error:
        return [Guess(f"$CFLAGS or $CPPFLAGS is malformed: {error}", "correct it", option)]
    if not flags:
        return []
    try:
        build = function.read_from(sources._replace(compiler=f"{chosen_compiler(sources.compiler)} {flags}"))
        if is_proved(build):
            return unconfirmed_switches(build, is_proved)
        obstacle = "is not proved"
    except Unsupported:
        obstacle = "cannot be read"
    reason = f"the function {obstacle} with {flags} from $CFLAGS or $CPPFLAGS"
    return [Guess(reason, "to see why, give the build's compiler and options with --cc", option)]


def _obstacles(function: Function, is_proved: Callable[[Function], bool]) -> Iterator[str]:
    """Yield the reasons why the proof does not extend to all builds, the cheapest first."""
    names = sorted(function.guesses.switches)
    if len(names) > MAX_SWITCHES:
        yield f"{len(names)} such macros are too many to try"
    yield from _values_used(function, names)
    for count in range(1, len(names) + 1):
        for defined in combinations(names, count):
            options = " ".join(f"--define {name}" for name in defined)
            try:
                build = function.with_defines(defined)
                yield from _values_used(build, names)
                if further := build.guesses.switches.keys() - names:
                    yield f"with {options} also on {min(further)}"
                if not is_proved(build):
                    yield f"is not proved with {options}"
            except Unsupported:
                yield f"cannot be read with {options}"


def _values_used(function: Function, names: Sequence[str]) -> Iterator[str]:
    lines = [line for file in function.unit.text.lines.values() for line in enabled_lines(file)]
    for name in names:
        if any(_uses_the_value(line, name) for line in lines):
            yield f"{name} may have any value"


def _uses_the_value(line: Tokens, name: str) -> bool:
    words = ["", *(token.text for token in line if token.text != "(")]
    if words == ["", "#", "define", name]:
        return False
    return any(word == name and words[i - 1] not in IGNORE_THE_VALUE for i, word in enumerate(words))
