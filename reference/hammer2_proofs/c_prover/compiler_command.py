"""Choose the compiler, and refuse the options under which C would mean something else than the prover takes it to.

The prover uses the compiler as a preprocessor, and interprets the C itself. It would not notice an option that changes
the language, and would then prove another program than the one that is built. So an ``-f`` option must be on a list of
harmless ones. Other options pass unless they are known to interfere.
"""

import os
import re
import shlex
import shutil
from typing import Final

from hammer2_proofs.c_prover.program import Unsupported

BUILT_IN: Final = "built-in"
"""In place of a compiler's command, this selects the built-in preprocessor."""
SEARCH_VARIABLES: Final = ("CPATH", "C_INCLUDE_PATH", "SDKROOT")
"""The environment variables that change which headers a compiler finds."""

HARMLESS_FEATURES: Final = (
    # The predefined macros show their effect.
    *("signed-char", "unsigned-char", "short-wchar", "freestanding", "hosted"),
    # They change only programs with undefined behaviour, which are refuted in any case.
    *("wrapv", "trapv", "strict-", "delete-null", "trivial-auto-var-init", "zero-init", "aggressive-loop", "sanitize"),
    # Hardening
    *("hardened", "harden-", "stack-", "cf-protection", "zero-call-used-regs", "ret-protector", "ret-clean"),
    # Code generation
    *("builtin", "inline", "unroll-", "align-", "min-function-alignment", "jump-tables", "optimize-sibling-calls"),
    *("omit-frame", "conserve-stack", "allow-store-data-races", "patchable-function-entry", "tree-", "ipa-"),
    *("partial-inlining", "reorder-", "exceptions", "unwind-tables", "asynchronous-unwind", "integrated-as"),
    # Linking
    *("pic", "pie", "PIC", "PIE", "plt", "common", "function-sections", "data-sections", "visibility", "lto"),
    *("fat-lto", "use-ld", "semantic-interposition", "addrsig"),
    # Messages and debugging
    *("diagnostics", "color", "message-length", "format-extensions", "debug-", "file-prefix-map", "macro-prefix-map"),
    *("var-tracking", "record-gcc-switches", "dwarf2-cfi-asm", "ident", "profile-arcs", "test-coverage"),
)
"""The beginnings of the accepted -f and -fno- options. Any other may change the language, as -fshort-enums does."""
MACRO_OPTIONS: Final = re.compile(r"-Wp(,-[DU][^,]+)+")
OPAQUE_OPTIONS: Final = re.compile(r"--?traditional|-X|-Wp,|@|--short-enums")
"""They change the language, or pass on options that are not examined."""
OUTPUT_OPTIONS: Final = re.compile(r"-P$|-C|-d|-o|--output|-M|-Wp,-M")
DEPENDENCY_OPTIONS: Final = ("-MD", "-MMD", "-MP")
"""They are left out, because they would only overwrite a file of the build."""

BUILD_VARIABLES: Final = ("CFLAGS", "CPPFLAGS")
IDLE_OPTIONS: Final = re.compile(r"-[Og]|-W(?!p,)|-pedantic|-(pipe|w|c|MD|MMD|MP)$|(-Wp,)?-[DU]_FORTIFY_SOURCE(=\d)?$")
"""They only optimize, harden or warn."""
MEANINGFUL_FEATURES: Final = re.compile(r"-f.*(char|freestanding|hosted)$")
"""The harmless features that change a type or a header."""
NEED_A_COMPILER: Final = re.compile(r"-m(16|x?32|abi)|--?(target|arch|include|imacros)")
"""They change the types or the text in ways that the built-in preprocessor makes no guess about."""


def chosen_compiler(given: str) -> str:
    """Return the given command, or else ``$CC``, or else ``cc`` if it is installed, or else BUILT_IN."""
    return given.strip() or os.environ.get("CC", "").strip() or ("cc" if shutil.which("cc") else BUILT_IN)


def compiler_command(given: str) -> list[str] | None:
    """Return the words of the chosen command, or None for the built-in preprocessor.

    Raises:
        Unsupported: The compiler cannot be run, or has an option that is not known to be harmless.
    """
    origin = "--cc" if given.strip() else "$CC"
    try:
        program, *options = shlex.split(chosen_compiler(given))
    except ValueError as error:
        raise Unsupported(origin, str(error)) from None
    if program == BUILT_IN:
        if options:
            raise Unsupported(origin, f"{BUILT_IN} takes no options; use --define and --include-dir")
        return None
    if not shutil.which(program):
        raise Unsupported(origin, f"cannot run {program!r}; install it, or name your build's compiler with --cc")
    options = [option for option in options if option not in DEPENDENCY_OPTIONS]
    for option in options:
        if OUTPUT_OPTIONS.match(option):
            raise Unsupported(origin, f"the option {option} changes the output, and is not supported; leave it out")
        if not _is_harmless(option):
            reason = f"the option {option} may change the meaning of C, and is not supported"
            raise Unsupported(origin, f"{reason}; leave it out if you know that it does not")
    return [program, *options]


def flags_of_the_environment(given: str) -> list[str]:
    """Return the flags in BUILD_VARIABLES that may change the C which the chosen compiler reads. Raise ValueError."""
    flags = [flag for variable in BUILD_VARIABLES for flag in shlex.split(os.environ.get(variable, ""))]
    flags = [flag for flag in flags if _may_matter(flag)]
    program, *options = shlex.split(chosen_compiler(given))
    if program == BUILT_IN:
        return [flag for flag in flags if NEED_A_COMPILER.match(flag) or not _is_harmless(flag)]
    return [] if flags == [option for option in options if _may_matter(option)] else flags


def _may_matter(option: str) -> bool:
    if option.startswith("-f") and _is_harmless(option):
        return bool(MEANINGFUL_FEATURES.match(option))
    return not IDLE_OPTIONS.match(option)


def _is_harmless(option: str) -> bool:
    if option.startswith("-f"):
        return option.removeprefix("-f").removeprefix("no-").startswith(HARMLESS_FEATURES)
    return bool(MACRO_OPTIONS.fullmatch(option)) or not OPAQUE_OPTIONS.match(option)
