"""What a system header may do to a port's names, for the built-in preprocessor, which reads no such header.

**Claim.** If the unread headers keep the assumptions below, a token that is not marked as in doubt means what it means
to a compiler that reads them. The prover refuses a function that depends on a token in doubt.

**Argument.** A header can change the port's code only through macros. So after a missing include, *every* name is in
doubt until the port defines or undefines it, unless an assumption exempts it. The port's macros can also change the
header, so a port that defines a name in ``USED_BY_THE_SYSTEM`` is refused.

**Assumptions.** They are conventions of C libraries and kernels, which cannot be checked without the headers.

1. No system header defines or undefines a name in ``NEVER_OF_THE_SYSTEM``,
2. nor an include guard of the port, unless it looks like a guard of the system.
3. No header in ``STANDARD_HEADERS`` defines or undefines a name in ``KERNEL_SERVICES``.
4. No system header defines a name that the port declares after it in the ordinary way.
5. The types and macros that the prelude supplies depend on no names but those in ``USED_BY_THE_SYSTEM``.

Each pattern says in which direction an error would allow a false proof. A test checks the examples.
"""

import re
from collections.abc import Collection
from pathlib import Path
from typing import Final

from hammer2_proofs.c_prover.tokens import MISSING_INCLUDE, Tokens

ADVICE: Final = "install one, or set $CC"

# ---- names of macros

NEVER_OF_THE_SYSTEM: Final = re.compile(r"(?i:\w*hammer2\w*|h2[pv]?_\w*)|NDEBUG|__cplusplus")
"""HAMMER2's own names, and two that only the build or the compiler defines. It must not match too much.

Matches: HAMMER2_MAXCLUSTER _VFS_HAMMER2_H_ hammer2_chain_t h2_vote H2V_SLOTS h2p_read NDEBUG __cplusplus
Does not match: HAMMER_VERSION SSH2_MSG h2o ndebug DEBUG
"""
KERNEL_SERVICES: Final = re.compile(r"KK?ASSERT|KASSERTMSG|MPASS|h?panic|(k|h|debug_h)printf|printk")
"""Ports define stand-ins for these, which only a kernel's header may replace. It must not match too much.

Matches: KASSERT KKASSERT KASSERTMSG MPASS panic hpanic kprintf hprintf debug_hprintf printk
Does not match: assert printf dprintf
"""
USED_BY_THE_SYSTEM: Final = re.compile(
    r"char|short|int|long|(un)?signed|_Bool|void|sizeof|if|else"
    r"|__(u?int\w+|assert\w*|WORDSIZE|\w+_(MAX|MIN|TYPE)__|U?INT\d+_C|\w+_TYPE)"
)
"""System headers build their integer types, their limits, ``NULL`` and ``assert`` from these. It must miss none.

Matches: long unsigned if __uint64_t __assert_fail __WORDSIZE __INT_MAX__ __SIZE_TYPE__ __UINT64_C __SWORD_TYPE
Does not match: inline uint64_t INT_MAX __unused
"""
GUARD: Final = re.compile(r"\w*(_H|INCLUDED)(_\w*)?", re.IGNORECASE)
"""A name that serves only as an include guard. It must not match too much.

Matches: PORT_H _PORT_H_ port_h PORT_INCLUDED PORT_H_2015
Does not match: ESRCH PAGE_SIZE O_HIDDEN
"""

# ---- names of headers

_STANDARD_STEMS: Final = "assert|ctype|errno|inttypes|limits|std(arg|bool|def|int|io|lib)|string"
_OTHER_STEMS: Final = "endian|err|fcntl|math|pthread|signal|std(align|atomic|noreturn)|strings|syslog|time|unistd"
_INDIRECT_STEMS: Final = "alloca|features|sched|stdc_predef"
"""Headers of the C library that its other headers include."""

STANDARD_HEADERS: Final = re.compile(rf"({_STANDARD_STEMS})\.h")
"""The common headers of standard C. It must not match a kernel's header.

Matches: assert.h stdint.h string.h
Does not match: sys/errno.h linux/string.h unistd.h
"""
SYSTEM_HEADERS: Final = re.compile(
    r"(sys|machine|cpu|u?vm|net(inet)?|ddb|geom|miscfs|kern|libkern|mach|linux|asm(-generic)?|bits)/.+"
    rf"|({_STANDARD_STEMS}|{_OTHER_STEMS})\.h"
)
"""The usual headers of a kernel or a C library. It must not match a port's, whose absence makes a proof a guess.

Matches: sys/param.h uvm/uvm_extern.h asm-generic/errno.h stdint.h unistd.h
Does not match: compat.h compat/stdint.h vfs/hammer2/hammer2.h
"""
OPTION_HEADER: Final = re.compile(r"(.*/)?opt_\w+\.h|.*(config|autoconf)\.h")
"""A header that a build generates, with only the macros of its options.

A missing one may define any option, so this must miss none. It must not match one that also has types or constants.

Matches: opt_hammer2.h sys/opt_ddb.h config.h port_config.h generated/autoconf.h
Does not match: getopt_long.h configure.h config.hpp
"""
GUARD_OF_THE_SYSTEM: Final = re.compile(
    r"_+(SYS|BITS|LINUX|MACHINE|ASM|ANSI|GCC|CLANG|LIBC)_\w*"
    rf"|_+({_STANDARD_STEMS}|{_OTHER_STEMS}|{_INDIRECT_STEMS})_H\w*",
    re.IGNORECASE,
)
"""The guard of a header that any other system header may include. It must miss none.

Matches: _SYS_TYPES_H _SYS_PARAM_H_ __LINUX_COMPILER_H _GCC_LIMITS_H_ _STDINT_H __STDDEF_H _FEATURES_H
Does not match: _PORT_H_ SYS_COMPAT_H STDINT_H _TIMER_H_
"""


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
        """Test whether one of the headers may define or undefine a name. Assumptions 1 and 2 are the exceptions."""
        return bool(self._stems) and not NEVER_OF_THE_SYSTEM.fullmatch(name) and not self._is_private_guard(name)

    def _is_private_guard(self, name: str) -> bool:
        if name not in self._guards or not GUARD.fullmatch(name):
            return False  # `#ifndef ESRCH` around a whole file is a fallback, although it has the form of a guard
        if not name.startswith("_"):
            return True  # C reserves the leading underscore for the system, whose guards have it
        if GUARD_OF_THE_SYSTEM.fullmatch(name):
            return False
        # Ports use the underscore too. Such a guard is the port's if it is named after its file, unless that file may
        # be a copy of an unread header of the same name.
        stem = self._guards[name]
        return stem in name.upper() and stem not in self._stems


def _stem(file: Path) -> str:
    """Spell a file's name as a guard would: ``sys/my-port.h`` gives ``MY_PORT``."""
    return re.sub(r"\W", "_", file.stem).upper()


def is_of_the_system(header: str) -> bool:
    """Test whether a header belongs to the kernel or the C library. Any other counts as the port's own."""
    return bool(SYSTEM_HEADERS.fullmatch(header)) and "hammer2" not in header and not OPTION_HEADER.fullmatch(header)


def is_foreign_to(header: str, name: str) -> bool:
    """Test whether this header leaves a name alone, although another one may define it. This is assumption 3."""
    return bool(STANDARD_HEADERS.fullmatch(header) and KERNEL_SERVICES.fullmatch(name))


def doubt_declared_names(tokens: Tokens, declared: Collection[str], functions: Collection[str]) -> Tokens:
    """Mark the uses of declared names that an unread header may have turned into macros.

    Such a macro would also expand in a declaration after the header, which would then hardly compile: this is the
    reason for assumption 4. A declaration escapes the macro if it precedes the header, or has its name in brackets.
    """
    since_header: set[str] = set()
    in_doubt: set[str] = set()
    marked = list(tokens)
    is_after_header = False
    for i, token in enumerate(tokens):
        name = token.text
        if name == MISSING_INCLUDE:
            in_doubt |= since_header  # their declarations may precede this header
            since_header = set()
            is_after_header = True
        elif name in in_doubt:
            reason = f"{name} needs a compiler: a header that was not read may define it as a macro; {ADVICE}"
            marked[i] = token._replace(doubt=token.doubt or reason)
        elif name in declared and not NEVER_OF_THE_SYSTEM.fullmatch(name):
            around = [neighbour.text for neighbour in tokens[i - 1 : i + 3]]
            is_first_and_bracketed = name not in since_header and around[:3] == ["(", name, ")"]
            # A function's declaration need not be the first token with its name: a member may have that name too.
            may_declare_function = name in functions and around == ["(", name, ")", "("]
            if is_after_header and (is_first_and_bracketed or may_declare_function):
                in_doubt.add(name)
            else:
                since_header.add(name)
    return marked
