"""The declarations that stand in for the kernel's headers. A port's own declaration of a name takes precedence.

They let the prover read a C file without the kernel's source tree. The tables give the integer types, reduced versions
of HAMMER2's structures, and their constants. They also name the *primitives*: functions and macros whose meaning the
prover knows, such as assertions, panics, logging and atomic updates.
"""

import re
from collections.abc import Mapping
from typing import Final

from hammer2_models.upstream.vote import constants as vote
from hammer2_spec import vocabulary

STANDARD: Final = """
typedef signed char int8_t, s8; typedef unsigned char uint8_t, u_int8_t, u_char, u8;
typedef short int16_t, s16; typedef unsigned short uint16_t, u_int16_t, u_short, u16;
typedef int int32_t, s32; typedef unsigned uint32_t, u_int32_t, u_int, u32;
typedef long int64_t, s64, intmax_t, ssize_t, ptrdiff_t;
typedef unsigned long uint64_t, u_int64_t, u_long, u64, uintmax_t, uintptr_t, size_t;
typedef _Bool bool;
"""

HAMMER2: Final = """
typedef uint64_t hammer2_tid_t, hammer2_key_t, hammer2_off_t;
typedef struct hammer2_blockref hammer2_blockref_t;
typedef struct hammer2_chain hammer2_chain_t;
typedef struct hammer2_pfs hammer2_pfs_t;
typedef struct hammer2_cluster_item hammer2_cluster_item_t;
typedef struct hammer2_cluster hammer2_cluster_t;
struct hammer2_blockref { uint8_t type, keybits; hammer2_key_t key; hammer2_tid_t mirror_tid, modify_tid; };
struct hammer2_chain { hammer2_blockref_t bref; u_int bytes, flags; int error; };
struct hammer2_pfs { uint8_t pfs_types[HAMMER2_MAXCLUSTER], pfs_nmasters; };
struct hammer2_cluster_item { hammer2_chain_t *chain; int error; uint32_t flags; };
struct hammer2_cluster {
    hammer2_pfs_t *pmp; hammer2_chain_t *focus; hammer2_cluster_item_t array[HAMMER2_MAXCLUSTER];
    uint32_t flags; int nchains, error, focus_index, ddflag;
};
"""

MACROS: Final = {
    **dict.fromkeys(("__predict_true", "__predict_false", "likely", "unlikely"), ("x", "x != 0")),
    "MIN": ("a b", "a < b ? a : b"),
    "MAX": ("a b", "a > b ? a : b"),
    **dict.fromkeys(("nitems", "NELEM", "__arraycount", "ARRAY_SIZE"), ("a", "sizeof(a) / sizeof(a[0])")),
}
"""The parameters and the body of each. Arguments are substituted as trees, so they need no brackets."""
SUFFIXES: Final = {"UINT32_C": "U", "UINT64_C": "UL", "INT64_C": "L"}
TEXT_MACROS: Final = re.compile(r"PRI([diouxX])(?:8|16|32|64|MAX|PTR)|KERN_[A-Z]+")

LIMITS: Final = {
    "NULL": "(void *)0",
    "true": "1",
    "false": "0",
    "UINT8_MAX": "255",
    "UINT16_MAX": "65535",
    **dict.fromkeys(("INT_MAX", "INT32_MAX"), "0x7fffffff"),
    **dict.fromkeys(("INT_MIN", "INT32_MIN"), "-0x7fffffff - 1"),
    **dict.fromkeys(("UINT_MAX", "UINT32_MAX"), "0xffffffffU"),
    **dict.fromkeys(("LONG_MAX", "LLONG_MAX", "INT64_MAX"), "0x7fffffffffffffffL"),
    **dict.fromkeys(("LONG_MIN", "LLONG_MIN", "INT64_MIN"), "-0x7fffffffffffffffL - 1"),
    **dict.fromkeys(("ULONG_MAX", "ULLONG_MAX", "UINT64_MAX"), "0xffffffffffffffffUL"),
}

NEGATED_ASSERTIONS: Final = ("BUG_ON", "VM_BUG_ON", "BUILD_BUG_ON")
"""They fail if their condition is true."""
ASSERTIONS: Final = ("KKASSERT", "KASSERT", "KASSERTMSG", "MPASS", "assert", *NEGATED_ASSERTIONS)
WARNINGS: Final[dict[str, tuple[str, ...]]] = {
    **dict.fromkeys(("WARN_ON", "WARN_ON_ONCE"), ()),
    **dict.fromkeys(("WARN", "WARN_ONCE"), ("format",)),
}
"""They log, go on, and yield the truth of their condition. Each has the roles of the arguments after that."""
PANICS: Final = (
    *("panic", "hpanic", "abort", "err", "errx", "exit", "BUG"),
    *("__assert", "__assert2", "__assert13", "__assert_fail", "__assert_rtn", "__builtin_trap", "__builtin_abort"),
)
_LINUX_LEVELS: Final = ("emerg", "alert", "crit", "err", "warn", "notice", "info", "cont", "debug", "devel")
OPTIONAL_MESSAGES: Final = (
    *(f"pr_{level}{limit}" for level in _LINUX_LEVELS for limit in ("", "_once", "_ratelimited")),
    *("printk_once", "printk_ratelimited", "no_printk", "debug_hprintf"),
)
"""Whether they evaluate their arguments depends on the build, or on earlier calls."""
MESSAGES: Final[dict[str, tuple[str, ...]]] = {
    **dict.fromkeys(("kprintf", "printf", "hprintf", "printk", "_printk", *OPTIONAL_MESSAGES), ("format",)),
    "dump_stack": (),
    "__printf_chk": ("number", "format"),
    "__fprintf_chk": ("stream", "number", "format"),
    "fprintf": ("stream", "format"),
    "puts": ("text",),
    "fputs": ("text", "stream"),
    "fflush": ("stream",),
}
"""The logging functions, each with the roles of its first arguments."""
STREAMS: Final = ("stderr", "stdout", "__stderrp", "__stdoutp")
TEXTS: Final = ("__func__", "__FUNCTION__", "__PRETTY_FUNCTION__", "__FILE__")
KNOWN_TO_COMPILERS: Final = re.compile(
    r"__(builtin|sync|atomic)_\w+|(l|ll|imax)?abs|ffs(l|ll|imax)?|fls(l|ll)?|b(zero|copy|cmp)|mem(set|cpy|move|cmp|chr)"
    r"|str(n?len|n?cmp|n?cpy|r?chr)|is(alnum|alpha|ascii|blank|cntrl|digit|graph|lower|print|punct|space|upper|xdigit)"
    r"|to(ascii|lower|upper)|f?printf|f?puts|putchar|abort|_?exit|free"
)
"""A compiler may use its own version of these functions, whatever the port's definition says."""
ATOMICS: Final = {
    f"atomic_{name}_{size}": operator
    for name, operator in {"set": "|", "clear": "&", "add": "+", "subtract": "-"}.items()
    for size in ("int", "long", "32", "64")
}
ATOMIC_BUILTINS: Final = {
    spelling: operator
    for name, operator in {"or": "|", "and": "&", "xor": "^", "add": "+", "sub": "-"}.items()
    for spelling in (f"__atomic_fetch_{name}", f"__atomic_{name}_fetch")
}
CLEARS: Final = {"bzero": 2, "memset": 3, "__builtin_bzero": 2, "__builtin_memset": 3}
"""The functions that fill memory, each with its number of arguments."""
FORTIFIED: Final = ("printf", "fprintf", "memset", "bzero")
"""With _FORTIFY_SOURCE, the C library wraps these in inline functions that call a checking version."""
PRIMITIVES: Final = frozenset({*MACROS, *ASSERTIONS, *WARNINGS, *PANICS, *MESSAGES, *ATOMICS, *CLEARS})
"""The functions and macros whose documented meaning --assume can put in place of a definition."""
INT_ENUMS: Final = "int-enums"
"""With --assume, this states that a .i file comes from a build without -fshort-enums."""
PRELUDE: Final = "prelude"
"""With --assume, this states that the port's missing headers declare what this module does."""
SIGNED_CHAR: Final = "signed-char"
"""With --assume, this gives the built-in preprocessor the sign of char."""
NO_CFLAGS: Final = "no-cflags"
"""With --assume, this states that the port is not built with $CFLAGS and $CPPFLAGS."""
STATEMENTS: Final = (INT_ENUMS, PRELUDE, SIGNED_CHAR, NO_CFLAGS)
SETTING: Final = re.compile(r"([A-Za-z_]\w*)=(-?(?:0x[\da-fA-F]{1,16}|0|[1-9]\d{0,19}))", re.ASCII)
"""With --assume, this gives a global variable one value."""
DEBUG: Final = "hammer2_debug"
"""The sysctl that turns on messages. It is an int, unless a file declares it otherwise."""
DEBUG_PANIC_BIT: Final = 14
"""With this bit of the sysctl, upstream's check panics if a copy differs from the focus."""


def _named(prefix: str, numbers: Mapping[str, int], suffix: str = "") -> dict[str, str]:
    return {f"HAMMER2_{prefix}{name}": f"{int(number):#x}{suffix}" for name, number in numbers.items()}


def _of_vote(*names: str) -> dict[str, int]:
    return {name: getattr(vote, name) for name in names}


_COMMON: Final = {
    "HAMMER2_MAXCLUSTER": str(vocabulary.MAXCLUSTER),
    **_named("", {name: getattr(vocabulary, name) for name in ("TID_MIN", "TID_MAX", "KEY_MIN", "KEY_MAX")}, "ULL"),
    **_named("PFSTYPE_", vocabulary.PfsType.__members__),
    **_named("BREF_TYPE_", vocabulary.BrefType.__members__),
    **_named("CHAIN_", _of_vote("PFSBOUNDARY")),
}

CONSTANTS: Final = {
    "resolve": {
        **_COMMON,
        **_named("ERROR_", vocabulary.Error.__members__),
        **_named("CLUSTER_", vocabulary.ClusterFlag.__members__),
        **_named("CLUSTER_", {name: getattr(vocabulary, f"CLUSTER_{name}") for name in ("ZFLAGS", "RDOK", "WROK")}),
    },
    "check": {
        **_COMMON,
        **_named("", {"CHECK_NULL": 1, "BREF_TYPE_DIRENT": 4}),
        **_named("CITEM_", _of_vote("INVALID", "FEMOD", "NULL")),
        **_named("ERROR_", _of_vote("EIO", "ENOENT", "EINPROGRESS", "EDEADLK", "ESRCH")),
        **_named("ERROR_", {"NONE": vote.OK, "CHECK": vote.ECHECK, "INCOMPLETE": 0x4}),
        **_named("CLUSTER_", _of_vote("LOCKED", "RDHARD", "WRSOFT", "RDSOFT", "NOSOFT", "MSYNCED", "SSYNCED")),
        **_named("CLUSTER_", {"WRHARD": vote.HARD & ~vote.RDHARD, "ZFLAGS": vote.ZFLAGS, "RDOK": 0x2200}),
        **_named("CLUSTER_", {"WROK": 0x1100, "UNHARD": 0x400, "NOHARD": 0x800, "UNSOFT": 0x4000}),
    },
}
"""The C text of each constant, in the revision that each function comes from."""

CHECK_NULL: Final = "HAMMER2_CHECK_NULL"
_NODE_TYPES: Final = tuple(
    f"HAMMER2_PFSTYPE_{name}" for name in ("SLAVE", "SOFT_SLAVE", "SOFT_MASTER", "MASTER", "SUPROOT")
)
INPUT_CONSTANTS: Final = {
    "resolve": _NODE_TYPES,
    "check": (
        *_NODE_TYPES,
        *("HAMMER2_CITEM_NULL", "HAMMER2_CHAIN_PFSBOUNDARY", "HAMMER2_BREF_TYPE_INODE", "HAMMER2_ERROR_ENOENT"),
        "HAMMER2_KEY_MAX",
    ),
}
"""The constants that give the numbers in a cluster their meaning."""

SYSTEM_MACROS: Final = {*MACROS, *SUFFIXES, *LIMITS}
