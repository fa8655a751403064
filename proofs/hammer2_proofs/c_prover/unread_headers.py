"""The names that a system header may define, for the built-in preprocessor, which reads no such header.

An unread header could define almost any name as a macro, and so change the meaning of the code after it. Once an
include is missing, every name is therefore in doubt, with a few exceptions: HAMMER2's own names, the include guards of
the port's files, and others that the patterns below list.
"""

import re
from collections.abc import Collection
from pathlib import Path
from typing import Final

from hammer2_proofs.c_prover.tokens import MISSING_INCLUDE, Tokens

NEVER_OF_THE_SYSTEM: Final = re.compile(r"(?i:\w*hammer2\w*|h2[pv]?_\w*)|NDEBUG|__cplusplus")
USED_BY_THE_SYSTEM: Final = re.compile(
    r"char|short|int|long|(un)?signed|_Bool|__(u?int\w+|assert\w*|WORDSIZE|\w+_(MAX|MIN|TYPE)__|U?INT\d+_C|\w+_TYPE)"
)
"""System headers build their integer types, their limits and ``assert`` from these."""
GUARD: Final = re.compile(r"(?!_+(SYS|BITS|LINUX|MACHINE|ASM)_)\w*(_H|INCLUDED)(_\w*)?", re.IGNORECASE)
STANDARD_HEADERS: Final = re.compile(r"(assert|ctype|errno|inttypes|limits|std(arg|bool|def|int|io|lib)|string)\.h")
SYSTEM_HEADERS: Final = re.compile(
    r"(sys|machine|cpu|u?vm|net(inet)?|ddb|geom|miscfs|kern|libkern|mach|linux|asm(-generic)?|bits)/.+"
    r"|(endian|err|fcntl|math|pthread|signal|std(align|atomic|noreturn)|strings|syslog|time|unistd)\.h"
    rf"|{STANDARD_HEADERS.pattern}"
)
OPTION_HEADER: Final = re.compile(r"(^|/)opt_\w+\.h$|(config|autoconf)\.h$")
"""A build generates such a header, which holds only the macros of its options."""
KERNEL_SERVICES: Final = re.compile(r"KK?ASSERT|KASSERTMSG|MPASS|h?panic|(k|h|debug_h)printf|printk")
"""Ports define stand-ins for these. A kernel's header may replace those, but no header of standard C does."""
ADVICE: Final = "install one, or set $CC"


class UnreadHeaders:
    """The includes that have not been found so far. Even one in quotes may be a system header."""

    def __init__(self) -> None:
        self._stems: set[str] = set()
        self._guards: dict[str, str] = {}
        """The stem of the file that each guard belongs to."""

    def add(self, header: str) -> None:
        """Note an include that was not found."""
        self._stems.add(_stem(Path(header)))

    def add_guard(self, name: str, file: Path) -> None:
        """Note the include guard of one of the port's files."""
        self._guards[name] = _stem(file)

    def may_define(self, name: str) -> bool:
        """Test whether one of the headers may define or undefine a name."""
        return bool(self._stems) and not NEVER_OF_THE_SYSTEM.fullmatch(name) and not self._is_private_guard(name)

    def _is_private_guard(self, name: str) -> bool:
        """The system's guards start with an underscore, and a port's copy of a system header has the same one."""
        if name not in self._guards or not GUARD.fullmatch(name):
            return False
        stem = self._guards[name]
        return not name.startswith("_") or (stem in name.upper() and stem not in self._stems)


def is_of_the_system(header: str) -> bool:
    """Test whether a header belongs to the kernel or the C library. Any other counts as the port's own."""
    return bool(SYSTEM_HEADERS.fullmatch(header)) and "hammer2" not in header and not OPTION_HEADER.search(header)


def is_foreign_to(header: str, name: str) -> bool:
    """Test whether this header leaves a name alone, although another one may define it."""
    return bool(STANDARD_HEADERS.fullmatch(header) and KERNEL_SERVICES.fullmatch(name))


def _stem(file: Path) -> str:
    return re.sub(r"\W", "_", file.stem).upper()


def doubt_declared_names(tokens: Tokens, declared: Collection[str]) -> Tokens:
    """Mark the uses of declared names that an unread header may have turned into macros.

    A declaration after the header would be expanded too, and fail to compile, unless its name stands in brackets.
    """
    seen: set[str] = set()
    exposed: set[str] = set()
    marked = list(tokens)
    is_after_header = False
    for i, token in enumerate(tokens):
        name = token.text
        if name == MISSING_INCLUDE:
            exposed |= seen
            seen = set()
            is_after_header = True
        elif name in exposed:
            reason = f"{name} needs a compiler: a header that was not read may define it as a macro; {ADVICE}"
            marked[i] = token._replace(doubt=token.doubt or reason)
        elif name in declared and name not in seen and not NEVER_OF_THE_SYSTEM.fullmatch(name):
            is_bracketed = [token.text for token in tokens[i - 1 : i + 2]] == ["(", name, ")"]
            (exposed if is_bracketed and is_after_header else seen).add(name)
    return marked
