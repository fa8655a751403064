"""Find the guesses that a proof would rest on, because some of the build is missing.

A *guess* is an assumption that the user has not made, and that may change the function. With one, no claim is tried.
The system's headers are trusted to give the primitives their documented meaning, and to leave HAMMER2's names alone.
A header of the port's own may define anything.
"""

import os
import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from hammer2_proofs.c_prover import prelude
from hammer2_proofs.c_prover.conditionals import Conditional, Conditionals
from hammer2_proofs.c_prover.declarations import Unit
from hammer2_proofs.c_prover.indexing import KERNEL_ATTRIBUTES
from hammer2_proofs.c_prover.preprocessing import shows_its_target
from hammer2_proofs.c_prover.tokens import UndefinedMacro
from hammer2_proofs.c_prover.unread_headers import NEVER_OF_THE_SYSTEM, OPTION_HEADER, is_of_the_system

GUARD: Final = re.compile(r"\w*(_H|INCLUDED|_DECLARED|_DEFINED)(_\w*)?", re.IGNORECASE)
"""Such a macro only keeps a declaration from being repeated."""
HAS_INCLUDE: Final = re.compile(r'__has_include\w*\([<"]([^>"]+)')
DOCUMENTED: Final = {*prelude.PRIMITIVES, *prelude.SYSTEM_MACROS, *KERNEL_ATTRIBUTES}
"""A port's fallback for one of these stands for the system's definition."""
BUILD_VARIABLES: Final = ("CFLAGS", "CPPFLAGS")
HEADER_OF_2015: Final = "hammer2.h"
"""resolve has that revision's meaning, whose header no current tree has. The prelude is its documented replacement."""
NAMES_SHOWN: Final = 3


class Guess(NamedTuple):
    """An assumption that nobody has confirmed."""

    reason: str
    remedy: str
    """How to give the prover the facts."""
    option: str
    """The option that accepts it."""


class Guesses:
    """The guesses for a function that has been translated."""

    def __init__(self, unit: Unit, decision: str) -> None:
        self._unit = unit
        self._decision = decision
        self._conditionals = Conditionals(unit.text, unit.sources.include_dirs)
        known = unit.assumptions
        functions = {name for name in known.functions - known.replaced if not name.startswith("__builtin_")}
        self._supplied = sorted(
            name
            for name in (*known.constants, *known.types, *functions)
            if not unit.declares(name, "prototype") and name.removeprefix("struct ").isidentifier()
        )
        """The names that no file declares."""
        self._affecting = self._conditionals.affecting(
            unit.spans,
            (prelude.CHECK_NULL, *prelude.INPUT_CONSTANTS[decision]),
            {name.removeprefix("struct ") for name in self._supplied},
        )
        self._unread = list(self._unread_optional_headers())
        tests = [(conditional, test) for conditional in self._affecting for test in self._tests(conditional)]
        self.undefined = list(dict.fromkeys(test.name for _, test in tests if test.name not in unit.text.macros))
        """The macros that the function depends on, and that the build never defines."""
        found = [*self._of_the_prelude(), *self._of_the_target(), *self._of_tests_for_headers()]
        found += [guess for conditional, test in tests for guess in self._of_a_macro(conditional, test)]
        self.all = list({guess.option: guess for guess in reversed(found)}.values())[::-1]
        """The first guess for each option."""

    def _tests(self, conditional: Conditional) -> Iterator[UndefinedMacro]:
        """Yield the undefined macros that a conditional tests, except guards and those that the user has undefined."""
        places = {token.place for line in conditional.conditions for token in line}
        for test in self._unit.text.tests:
            if test.place in places and test.name not in ("__cplusplus", *self._unit.sources.undefines):
                if not (GUARD.fullmatch(test.name) and self._is_guard(test.name)):
                    yield test

    def _is_guard(self, name: str) -> bool:
        return any(conditional.is_fallback_for(name) for conditional in self._conditionals.all)

    def _unread_optional_headers(self) -> Iterator[str]:
        """Yield the port's headers that were skipped without an error, as under HAVE_CONFIG_H or __has_include."""
        text = self._unit.text
        tested = {test.place for test in text.tests}
        for conditional in self._conditionals.all:
            headers = _headers_tested_by(conditional)
            if conditional.place in tested:
                headers += filter(OPTION_HEADER.search, conditional.includes)
            for header in headers:
                is_read = any(f"/{file}".endswith(f"/{header}") for file in (*text.files, *text.system_headers))
                if not is_read and not is_of_the_system(header):
                    yield header

    def _of_tests_for_headers(self) -> Iterator[Guess]:
        if prelude.PRELUDE in self._unit.sources.assumed:
            return
        for conditional in self._affecting:
            for header in _headers_tested_by(conditional):
                if header in self._unread:
                    reason = f"{conditional.place}: the function depends on the missing {header}"
                    yield Guess(reason, "give its directory with --include-dir", f"--assume {prelude.PRELUDE}")

    def _of_a_macro(self, conditional: Conditional, test: UndefinedMacro) -> Iterator[Guess]:
        name = test.name
        depends = f"{test.place}: the function depends on {name}"
        option = f"--undefine {name}"
        for variable in BUILD_VARIABLES:
            if re.search(rf"-D\s*{re.escape(name)}\b", os.environ.get(variable, "")):
                yield Guess(f"{depends}, which ${variable} defines", "give the build's options with --cc", option)
        headers = [header for header in (*test.missing, *self._unread) if not is_of_the_system(header)]
        is_fallback = name in DOCUMENTED and conditional.is_fallback_for(name)
        if name.startswith("CONFIG_") or not (is_fallback or NEVER_OF_THE_SYSTEM.fullmatch(name)):
            headers += test.missing
        if headers:
            reason = f"{depends}, which the missing {headers[0]} may define"
            yield Guess(reason, "give the header's directory with --include-dir, or use --define", option)

    def _of_the_prelude(self) -> Iterator[Guess]:
        """Yield a guess if the prelude supplies a name that the port's own headers define, or may define."""
        if prelude.PRELUDE in self._unit.sources.assumed:
            return
        headers = [header for header in self._unit.text.missing if not is_of_the_system(header)]
        headers = [header for header in headers if not OPTION_HEADER.search(header)]
        if self._decision == "resolve" and set(headers) <= {HEADER_OF_2015}:
            return
        names = [name for name in self._supplied if "hammer2" in name.lower()]
        if headers:
            names += [name for name in self._supplied if name not in names]
        elif prelude.CHECK_NULL in names:  # the prover passes this flag, even if the port has no name for it
            names.remove(prelude.CHECK_NULL)
        if names:
            more = f" and {len(names) - NAMES_SHOWN} more" if len(names) > NAMES_SHOWN else ""
            missing = f", and {headers[0]} is missing" if headers else ""
            reason = f"no file defines {', '.join(names[:NAMES_SHOWN])}{more}{missing}"
            yield Guess(reason, "give the port's headers with --include-dir or --header", f"--assume {prelude.PRELUDE}")

    def _of_the_target(self) -> Iterator[Guess]:
        unit = self._unit
        is_stated = prelude.SIGNED_CHAR in unit.sources.assumed or "__CHAR_UNSIGNED__" in unit.text.macros
        if unit.has_plain_char and not shows_its_target(unit.text) and not is_stated:
            reason = "the function computes with char, whose sign only a compiler knows"
            yield Guess(reason, "name one with --cc", f"--assume {prelude.SIGNED_CHAR}")


def _headers_tested_by(conditional: Conditional) -> list[str]:
    return HAS_INCLUDE.findall("".join(token.text for line in conditional.conditions for token in line))
