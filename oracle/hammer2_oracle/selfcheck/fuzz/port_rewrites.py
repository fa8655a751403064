"""Rewrite the example port at random. Some rewrites are harmless, and others may change what it computes.

In a template, ``@`` becomes a number that makes its names unique, and ``$name`` a random choice from ``_choices``.
"""

from random import Random
from string import Template
from typing import Final, NamedTuple

INCLUDE: Final = '#include "example_hammer2.h"\n'
STATEMENT_SITES: Final = (
    "\tquorum = pmp ?",
    "\tbest = HAMMER2_TID_MAX;",
    "\tif (votes < quorum) {",
    "\tif (slaves == 0)",
)
VALUE_SITES: Final = (
    "chain->bref.modify_tid",
    "chain->bref.key",
    "cluster->array[i].error",
    "cluster->flags & ~HAMMER2_CLUSTER_ZFLAGS",
    "HAMMER2_ERROR_ESRCH",
    "HAMMER2_ERROR_EINPROGRESS",
)
FAULTS: Final = ("cluster->flags ^= 4;", "cluster->focus_index ^= 1;", "key++;", "flags = !flags;", "return 7;")
TYPES: Final = ("char", "uint8_t", "short", "int", "unsigned", "long", "uint64_t", "long long", "_Bool")
NUMBERS: Final = (
    *("0", "1", "2", "010", "63", "1u", "-1", "0x7fffffff", "0xffffffff", "1ULL", "0xffffffffffffffff", "'a'"),
    *("HAMMER2_TID_MAX", "HAMMER2_MAXCLUSTER", "NOWHERE", "defined(HAMMER2_XOPFIFO)", "defined NOWHERE", "UINT8_MAX"),
    *("defined(__GNUC__)", "__STDC_VERSION__", "__LINE__"),
)
OPERATORS: Final = ("+", "-", "*", "/", "%", "<<", ">>", "<", ">=", "==", "!=", "&", "|", "^", "&&", "||")


class Rewrite(NamedTuple):
    """Text for the top of the file, and either a statement or an expression around a ``$value`` of the example."""

    top: str
    code: str
    first: str = ""
    """Text before the example's header. A system header there cannot redefine the example's macros."""


ORDINARY: Final = (
    Rewrite("#define SAME@(x) (x)", "SAME@(SAME@($value))"),
    Rewrite("#define GLUE@(a, b) a##b\n#define ID@(x) x", "GLUE@(I, D@)($value)"),
    Rewrite("#define FIRST@(x, ...) (x)", "FIRST@($value, key++, 2)"),
    Rewrite("static inline $harmless uint64_t same@(uint64_t x) { return x; }", "same@($value)"),
    Rewrite("static __attribute__((const)) uint64_t same@(uint64_t x) { return x; }", "same@($value)"),
    Rewrite("enum { ZERO@, ONE@ };", "($value) * ONE@ + ZERO@"),
    Rewrite("typedef unsigned long long wide@;", "(wide@)($value)"),
    Rewrite("static const int zeros@[2] = { 0 };", "($value) | zeros@[flags & 1]"),
    Rewrite("#include <sys/param.h>", "MAX($value, $value)"),
    Rewrite("#if HAMMER2_TID_MAX < 0xffffffffULL\n#error too small\n#endif", ";"),
    Rewrite("", "\n#if 0\n$fault it's skipped\n#elif HAMMER2_MAXCLUSTER != 8\n$fault\n#endif\n"),
    Rewrite("", "/* $fault */ // $fault\n"),
    Rewrite("#include <assert.h>", "assert(cluster->nchains >= 0);"),
    Rewrite(
        "#include <inttypes.h>", 'if (key == 77) kprintf("%s %p %" PRIx64, flags ? "a" : __func__, (void *)pmp, key);'
    ),
    Rewrite("", 'if (key == 77 && cluster->focus) kprintf("%u %zu", cluster->focus->refs, sizeof(*cluster));'),
    Rewrite(
        'static __attribute__((noreturn)) void die@(const char *f, int n) { fprintf(stderr, "%s:%d", f, n); abort(); }',
        "if (cluster->nchains < 0) die@(__FILE__, __LINE__);",
    ),
    Rewrite("static void set@(void *p, int v) { *(unsigned *)p |= v; }", "set@(&cluster->flags, 0);"),
    Rewrite("#include <string.h>", "{ int z[2]; memset(z, 0, sizeof(z)); key += z[1]; }"),
    Rewrite('#pragma GCC diagnostic ignored "-Wunused"', "do { int unused __attribute__((unused)); } while (0);"),
)
"""The prover must accept each of these."""

RISKY: Final = (
    Rewrite("", "\n#if $condition\n$fault\n#endif\n"),
    Rewrite("", "\n#if $condition\n#elif $condition\n#else\n$fault\n#endif\n"),
    Rewrite("#if $condition\ntypedef $type t@;\n#else\ntypedef uint64_t t@;\n#endif", "(t@)($value)"),
    Rewrite("#if $condition\n#define CUT@(x) (x)\n#else\n#define CUT@(x) ($type)(x)\n#endif", "CUT@($value)"),
    Rewrite("", "\n#ifdef NOWHERE\n#elifdef HAMMER2_XOPFIFO\n$fault\n#endif\n"),
    Rewrite("", "// note$continuation\n$fault\n"),
    Rewrite("", "/* note *$continuation\n/ $fault /* */\n"),
    Rewrite("", "\n%:if 1\nif (1) <% $fault %>\n%:endif\n"),
    Rewrite("#define TWICE@(x) ((x), (x))", "{ int n = 0; TWICE@(n++); if (n == $small) $fault }"),
    Rewrite(
        "static const int self@ = 1;\n#define self@ (self@ + 1)\n#define ID@(x) x", "if (ID@(self@) == $small) $fault"
    ),
    Rewrite(
        "#define THIRD@(a, b, c, ...) c\n#define COUNT@(a, ...) THIRD@(a, ## __VA_ARGS__, 2, 1, 0)",
        "if (COUNT@($arguments) == $small) $fault",
    ),
    Rewrite(
        '#define M@ 1\n#pragma push_macro("M@")\n#undef M@\n#define M@ 2\n#pragma pop_macro("M@")',
        "if (M@ == $small) $fault",
    ),
    Rewrite(
        "#ifndef MIN\n#define MIN(a, b) (($type)(a) < ($type)(b) ? ($type)(a) : ($type)(b))\n#endif",
        "MIN($value, $value)",
    ),
    Rewrite("static $type (likely)($type x) { return x; }", "if (likely(256) != $small) $fault"),
    Rewrite("", "($type)($value)"),
    Rewrite("static $type pass@($type x) { return x; }", "pass@($value)"),
    Rewrite("static long old@(x) $type x; { return x; }", "old@($value)"),
    Rewrite("typedef $type (u64);", "(u64)($value)"),
    Rewrite("typedef long t@ __attribute__(($attribute));", "(t@)($value)"),
    Rewrite("typedef enum { A@, B@ = $number } __attribute__(($attribute)) e@;", "(e@)($value)"),
    Rewrite("enum __attribute__(($attribute)) e@ { A@ };", "if (sizeof(enum e@) != 4) $fault"),
    Rewrite("struct holder@ { enum { INT_MAX = $small } e; };", "if (INT_MAX < 3) $fault"),
    Rewrite(
        "enum { hidden@ = 0 };",
        'if (key == 77) kprintf("%d", 0); (void)sizeof(enum { hidden@ = 1 }); if (hidden@) $fault',
    ),
    Rewrite("struct bits@ { unsigned long n : 7; };", "{ struct bits@ b = { 255 }; if (b.n != 255) $fault }"),
    Rewrite(
        "static int bump@(int *) __attribute__(($promise));\nstatic int bump@(int *p) { return ++*p; }",
        "{ int n = 0; bump@(&n); if (!n) $fault }",
    ),
    Rewrite("static void atomic_set_int(uint32_t *p, uint32_t v) { $atomic; }", "atomic_set_int(&cluster->flags, 0);"),
    Rewrite("static void hprintf(const char *f, uint32_t *p) { *p ^= $small; }", 'hprintf("%p", &cluster->flags);'),
    Rewrite("static void hpanic(const char *f) { }", 'if (key == 1) { hpanic("x"); $fault }'),
    Rewrite("int abs(int x) { return x; }", "if (abs(-1) == 1) $fault"),
    Rewrite("int hammer2_debug = $small;", "if (hammer2_debug) $fault"),
    Rewrite("#define NDEBUG\n#include <assert.h>", "{ int n = 0; assert(++n); if (!n) $fault }"),
    Rewrite("#include <string.h>", "{ int z, n = 1; memset(&z, n = 0, sizeof(z)); if (!n) $fault }"),
    Rewrite("", '{ int n = 1; kprintf("$format", &n); if (!n) $fault }'),
    Rewrite("", '{ int n = 0; kprintf("%.0d", $effect); if (n) $fault }'),
    Rewrite("", "{ int a[3]; if (sizeof($array) != 12) $fault }"),
    Rewrite("static const int fixed@[1] = { 0 };", "*(int *)fixed@ = 0;"),
    Rewrite("", '{ const char *a = "x", *b = "x"; if (a == b) $fault }'),
    Rewrite("", "{ struct hammer2_chain c; if ((void *)&c == (void *)&c.bref) $fault }"),
    Rewrite(
        "static void undo@(hammer2_cluster_t **c) { (*c)->flags ^= 4; }",
        "{ hammer2_cluster_t *c __attribute__((cleanup(undo@))) = cluster; }",
    ),
    Rewrite("", "(void)({ if (key == $small) $fault 0; });"),
    Rewrite("", "\n#ifdef $system_name\n$fault\n#endif\n", first="#include <errno.h>"),
    Rewrite("", "if (powerof2(0)) $fault", first="#define powerof2(x) ((x) == 1)\n#include <sys/param.h>"),
    Rewrite("", "if (howmany(1, 1)) $fault", first="int howmany(int a, int b) { return 0; }\n#include <sys/param.h>"),
)
"""Each may change an answer, depending on the choices."""


class Generated(NamedTuple):
    """The text of a port."""

    text: str
    is_ordinary: bool
    """Whether all its rewrites are harmless and ordinary."""


def condition(random: Random, depth: int) -> str:
    """Draw the expression of an ``#if``."""
    if depth == 0:
        return random.choice(NUMBERS)
    a, b, c = (condition(random, random.randrange(depth)) for _ in range(3))
    binary = f"{a} {random.choice(OPERATORS)} {b}"
    return random.choice((binary, binary, f"({binary})", f"{random.choice('!~')}{a}", f"({a} ? {b} : {c})"))


def _choices(random: Random) -> dict[str, str]:
    options = {
        "fault": FAULTS,
        "type": TYPES,
        "system_name": ("ESRCH", "EOF", "errno", "NOWHERE"),
        "small": ("0", "1", "2"),
        "number": ("1", "-1", "300", "0x80000000", "0x100000000"),
        "continuation": ("", "\\", "\\ ", "??/"),
        "arguments": ("0", "0,", "0, 0", "(0, 0)"),
        "harmless": ("", "__attribute__((always_inline))", "__attribute__((cold, unused))"),
        "attribute": ("packed", "__packed__", "mode(QI)", "mode(SI)", "unused"),
        "promise": ("const", "pure", "noreturn", "nonnull", "noinline"),
        "atomic": ("*p |= v", "*p = v", "__sync_fetch_and_and(p, v)", "*(char *)p = v"),
        "format": ("%n", "%p", "\\45n", '%" "n'),
        "effect": ("n++", "(n = 1, 0)", "(int)sizeof(n++) & 0", "(int)sizeof(char[++n]) & 0", "0 ? n++ : 0"),
        "array": ("a", "(int *)a", "(0, a)", "*&a", "a + 0", '"eleven long"'),
    }
    return {name: random.choice(value) for name, value in options.items()} | {"condition": condition(random, 3)}


def generate(example: str, random: Random) -> Generated:
    """Apply a few ordinary rewrites and, to most ports, one or two risky ones."""
    risky = random.sample(RISKY, random.choice((0, 1, 1, 1, 2)))
    text = example
    for number, rewrite in enumerate([*random.sample(ORDINARY, random.randint(1, 4)), *risky]):
        site = random.choice(VALUE_SITES if "$value" in rewrite.code else STATEMENT_SITES)
        choices = _choices(random) | {"value": site}
        top, code, first = (Template(edit.replace("@", str(number))).substitute(choices) for edit in rewrite)
        before, found, after = text.rpartition(site)
        text = before + (f"({code})" if site in VALUE_SITES else f"\t{code}\n{found}") + after
        text = text.replace(INCLUDE, f"{first}\n{INCLUDE}{top}\n")
    return Generated(text, not risky)
