"""Find the guesses that a proof would rest on, because some of the build is missing.

A *guess* is an assumption that the user has not made, and that may change the function. With one, no claim is tried.
The system's headers are trusted to give the primitives their documented meaning, and to leave HAMMER2's names alone.
A header of the port's own may define anything.

A *switch* is a macro that only the build's command line could define. The function is first proved without it, and
``builds`` then tries to remove that assumption.
"""

import os
import re
from collections.abc import Iterator
from itertools import filterfalse
from pathlib import Path
from typing import Final, NamedTuple

from hammer2_proofs.c_prover import prelude
from hammer2_proofs.c_prover.compiler_command import BUILD_VARIABLES
from hammer2_proofs.c_prover.conditionals import Conditional, Conditionals
from hammer2_proofs.c_prover.declarations import Unit
from hammer2_proofs.c_prover.indexing import KERNEL_ATTRIBUTES
from hammer2_proofs.c_prover.preprocessing import shows_its_target
from hammer2_proofs.c_prover.program import Place
from hammer2_proofs.c_prover.tokens import UndefinedMacro
from hammer2_proofs.c_prover.unread_headers import NEVER_OF_THE_SYSTEM, OPTION_HEADER, is_of_the_system

GUARD: Final = re.compile(r"\w*(_H|INCLUDED|_DECLARED|_DEFINED)(_\w*)?", re.IGNORECASE)
"""Such a macro only keeps a declaration from being repeated."""
HAS_INCLUDE: Final = re.compile(r'__has_include\w*\([<"]([^>"]+)')
DOCUMENTED: Final = {*prelude.PRIMITIVES, *prelude.SYSTEM_MACROS, *KERNEL_ATTRIBUTES}
"""A port's fallback for one of these stands for the system's definition."""
ASSERT: Final = re.compile(r"assert|__assert\w*")
HEADER_OF_2015: Final = "hammer2.h"
"""No current tree has the header that the resolve of 2015 was built with, so for resolve the prelude replaces it."""
NAMES_SHOWN: Final = 3
RESERVED: Final = re.compile(r"_[A-Z_]\w*")


class Guess(NamedTuple):
    """An assumption that nobody has confirmed."""

    reason: str
    remedy: str
    """How to give the prover the facts."""
    option: str
    """The option that accepts it."""


class Guesses:
    """The guesses for a function that has been translated."""

    def __init__(self, unit: Unit, decision: str, place: Place) -> None:
        """``place`` is that of the function."""
        self._unit = unit
        self._supplied = _names_from_the_prelude(unit)
        self._conditionals = Conditionals(unit.text, unit.sources.include_dirs)
        self._affecting = self._conditionals.affecting(
            unit.spans,
            (prelude.CHECK_NULL, *prelude.INPUT_CONSTANTS[decision]),
            {name.removeprefix("struct ") for name in self._supplied},
        )
        self._unread = list(self._unread_optional_headers())
        tests = [test for conditional in self._affecting for test in self._tests(conditional)]
        of_the_port = [test for test in tests if not self._is_of_the_platform(test)]
        if any(map(ASSERT.fullmatch, unit.assumptions.functions)) and "NDEBUG" not in unit.text.macros:
            tests.append(UndefinedMacro("NDEBUG", place, tuple(unit.text.missing)))  # the system's assert.h tests it
        tests = [test for test in tests if test.name not in ("__cplusplus", *unit.sources.undefines)]
        self.undefined = list(dict.fromkeys(test.name for test in tests if test.name not in unit.text.macros))
        """The macros that the function depends on, and that the build never defines."""
        self.switches = {test.name: test.place for test in reversed(tests) if test in of_the_port}
        """The undefined macros that the port's own conditions test, each with its first place."""
        self.trusted = (
            [] if unit.sources.is_preprocessed else [name for name in self.undefined if name not in self.switches]
        )
        """The macros of the compiler and the system's headers that are taken as undefined."""
        found = [*self._of_the_target(), *(guess for test in tests for guess in self._of_a_macro(test))]
        if prelude.PRELUDE not in unit.sources.assumed:
            found = [*self._of_the_prelude(decision), *self._of_tests_for_headers(), *found]
        by_option: dict[str, Guess] = {}
        for guess in found:
            by_option.setdefault(guess.option, guess)
        self.all = list(by_option.values())
        """The first guess for each option."""

    def _tests(self, conditional: Conditional) -> Iterator[UndefinedMacro]:
        """Yield the undefined macros that a conditional tests, except guards, with the headers that count for each."""
        places = {token.place for line in conditional.conditions for token in line}
        for test in self._unit.text.tests:
            if test.place not in places or self._is_guard(test.name):
                continue
            if test.name in DOCUMENTED and conditional.is_fallback_for(test.name):
                yield test._replace(missing=tuple(filterfalse(is_of_the_system, test.missing)))
            else:
                yield test

    def _is_of_the_platform(self, test: UndefinedMacro) -> bool:
        """Test for a primitive's fallback, or for a reserved name in a system header that was read like the port's."""
        if test.name in DOCUMENTED and test.name in self._unit.text.macros:
            return True
        file = Path(test.place.file)
        is_system_header = file.suffix == ".h" and is_of_the_system(f"{file.parent.name}/{file.name}")
        return is_system_header and bool(RESERVED.fullmatch(test.name)) and "hammer2" not in test.name.lower()

    def _is_guard(self, name: str) -> bool:
        return bool(GUARD.fullmatch(name)) and any(other.is_fallback_for(name) for other in self._conditionals.all)

    def _unread_optional_headers(self) -> Iterator[str]:
        """Yield the port's headers that were skipped without an error, as under HAVE_CONFIG_H or __has_include."""
        text = self._unit.text
        tested = {test.place for test in text.tests}
        for conditional in self._conditionals.all:
            headers = _headers_tested_by(conditional)
            if conditional.place in tested:
                headers += filter(OPTION_HEADER.fullmatch, conditional.includes)
            for header in headers:
                is_read = any(f"/{file}".endswith(f"/{header}") for file in (*text.files, *text.system_headers))
                if not is_read and not is_of_the_system(header):
                    yield header

    def _of_tests_for_headers(self) -> Iterator[Guess]:
        for conditional in self._affecting:
            for header in _headers_tested_by(conditional):
                if header in self._unread:
                    reason = f"{conditional.place}: the function depends on the missing {header}"
                    yield Guess(reason, "give its directory with --include-dir", f"--assume {prelude.PRELUDE}")

    def _of_a_macro(self, test: UndefinedMacro) -> Iterator[Guess]:
        name = test.name
        depends = f"{test.place}: the function depends on {name}"
        option = f"--undefine {name}"
        for variable in () if prelude.NO_CFLAGS in self._unit.sources.assumed else BUILD_VARIABLES:
            if re.search(rf"-D\s*{re.escape(name)}\b", os.environ.get(variable, "")):
                yield Guess(f"{depends}, which ${variable} defines", "give the build's options with --cc", option)
        headers = [header for header in (*test.missing, *self._unread) if not is_of_the_system(header)]
        if name.startswith("CONFIG_") or not NEVER_OF_THE_SYSTEM.fullmatch(name):
            headers += test.missing
        if headers:
            reason = f"{depends}, which the missing {headers[0]} may define"
            yield Guess(reason, "give the header's directory with --include-dir, or use --define", option)

    def _of_the_prelude(self, decision: str) -> Iterator[Guess]:
        """Yield a guess if the prelude supplies a name that the port's own headers define, or may define."""
        headers = [header for header in self._unit.text.missing if not is_of_the_system(header)]
        headers = [header for header in headers if not OPTION_HEADER.fullmatch(header)]
        if decision == "resolve" and set(headers) <= {HEADER_OF_2015}:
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


def _names_from_the_prelude(unit: Unit) -> list[str]:
    """Return the names that the function uses, and that no file declares."""
    known = unit.assumptions
    functions = {name for name in known.functions - known.replaced if not name.startswith("__builtin_")}
    return sorted(
        name
        for name in (*known.constants, *known.types, *functions)
        if not unit.declares(name, "prototype") and name.removeprefix("struct ").isidentifier()
    )


def _headers_tested_by(conditional: Conditional) -> list[str]:
    return HAS_INCLUDE.findall("".join(token.text for line in conditional.conditions for token in line))
