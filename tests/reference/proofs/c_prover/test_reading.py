"""The prover reads a port as the compiler does, or refuses it. It assumes nothing without saying so."""

import subprocess
from pathlib import Path
from random import Random

import pytest

from hammer2_oracle.selfcheck.fuzz import port_rewrites
from hammer2_proofs.c_prover import compiler, macros
from hammer2_proofs.c_prover.calling import Function
from hammer2_proofs.c_prover.preprocessing import preprocess
from hammer2_proofs.c_prover.tokens import Sources
from tests.support.c_kit import CALL, function, outcome
from tests.support.toolchain_kit import needs


@pytest.fixture(autouse=True)
def _in_a_temporary_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("CC", raising=False)


@pytest.fixture(params=["cc", "clang", "built-in"])
def preprocessor(request, monkeypatch):
    if request.param != "built-in":
        needs("clang" if request.param == "clang" else "a C compiler")
    monkeypatch.setenv("CC", request.param)
    return request.param


def choice(condition):
    return f"\n#if {condition}\nreturn 1;\n#else\nreturn 0;\n#endif\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("top", "body", "code"),
    [
        ("", "int n = 1;\n// C:\\notes\\\nn = 2;\nreturn n;", 1),
        ("#define LIMIT 0xffffffffffffffff", choice("LIMIT > 0xffffffff"), 1),
        ("", choice("0xFFFFFFFFFFFFFFFFULL < 0xffffffff || -1 < 0u"), 0),
        ("#ifndef MAX\n#define MAX(a, b) 7\n#endif", "return MAX(1, 2);", 7),
        ("static int (MAX)(int a, int b) { return 7; }", "return MAX(1, 2);", 7),
        ("", "return MAX(1, 2) * MIN(3 | 4, 9) + (UINT64_C(1) << 32 > 0);", 15),
        ("#define G(a, b) a##b\n#define P(a, b) G(a, b)\n#define n P(h2_, n)", "int n = 3; return h2_n;", 3),
        ("typedef uint8_t (hammer2_tid_t);", "return (hammer2_tid_t)257;", 1),
        ("struct s { enum { HAMMER2_ERROR_EIO = 5 } e; };", "return HAMMER2_ERROR_EIO;", 5),
        ("enum { u8 = 3, noinline = 2 };", "return (u8) - noinline - 1;", 0),
        ("static void panic(const char *text) { }", 'panic("x"); return 4;', 4),
        ("static void kprintf(const char *f, int *p) { *p = 2; }", 'int n = 1; kprintf("", &n); return n;', 2),
        (
            "static void atomic_set_int(void *p, int v) { *(int *)p = v; }",
            "int n = 1; atomic_set_int(&n, 2); return n;",
            2,
        ),
        ("static const int hammer2_debug = 3;", "return hammer2_debug;", 3),
        ("static const int n = 1;", "int8_t n[4]; static const int size = sizeof(n) + 1; return size;", 5),
        ("typedef unsigned char noinline;", "const noinline n = 257; return n;", 1),
        ("", "int a[3]; return sizeof((int *)a);", 8),
        ("#include <assert.h>", "assert(key == 2); return 0;", None),
        ("static void die(const char *f, int n) { abort(); }", "die(__FILE__, __LINE__); return 0;", None),
        (
            "extern int ticks;",
            """int n = 0; printf("%s %p %" PRIx64 " %d %d", flags ? "a" : __func__, (void *)cluster, key, ticks, n++);
            printf("%zu %lu %f", sizeof(*cluster), cluster->array[0].chain->bref.mirror_tid, 0.5 * key); return n;""",
            1,
        ),
    ],
)
@pytest.mark.usefixtures("preprocessor")
def test_the_code_means_what_the_compiler_takes_it_to(top, body, code):
    assert outcome(top, body) == code


@pytest.mark.slow
@pytest.mark.parametrize(
    ("top", "body", "reason"),
    [
        ("", '\n#include "hook.inc"\nreturn 0;', "the include hook.inc is missing"),
        ('enum { A,\n#include "more.inc"\nB };', "return B;", "the include more.inc is missing"),
        ('#include "gone.h"', choice("HAMMER2_TID_MAX > 0xffffffff"), "HAMMER2_TID_MAX"),
        ("typedef enum { A } __attribute__((packed)) e;", "return (e)256;", "packed"),
        ("enum __packed e { A };", "return (enum e)256;", "packed"),
        ("typedef long hammer2_tid_t __attribute__((mode(SI)));", "return (hammer2_tid_t)key;", "mode(SI)"),
        ("typedef int hammer2_tid_t UNKNOWN;", "return (hammer2_tid_t)key;", "cannot parse"),
        ('#pragma GCC optimize("short-enums")', "return 0;", "#pragma GCC optimize"),
        ("void atomic_set_int(int *p, int v) { __sync_fetch_and_and(p, v); }", "atomic_set_int(&flags, 1);", "__sync"),
        ("void panic(s) char *s; { }", 'panic("x");', "old-style"),
        ("void (*panic)(char *);", 'panic("x");', "through a pointer"),
        ('void panic(char *) __attribute__((alias("nothing")));', 'panic("x");', "alias"),
        ('void other(char *) __asm__("kprintf");', 'kprintf("x");', "assembler may define"),
        ("int abs(int x) { return x; }", "return abs(-1);", "make it static"),
        ("int f(int *) __attribute__((pure)); int f(int *p) { return ++*p; }", "return f(&flags);", "attribute pure"),
        ("_Noreturn void f(void) { }", "f(); return 0;", "a return from the noreturn"),
        ("__attribute__((nonnull)) int f(int *p) { return !p; }", "return f(0);", "a null pointer for the nonnull"),
        ("int f(); int f(long x) { return x < 0; }", "return f(-1);", "without a prototype"),
        ("int *hammer2_debug;", "return *hammer2_debug;", "variable hammer2_debug"),
        ("", "int z, n = 1; memset(&z, n = 0, sizeof(z)); return n;", "not an integer constant"),
        ("", "KKASSERT(++flags); return flags;", "a side effect in KKASSERT"),
        ("", 'kprintf("%" "n", &flags); return flags;', "the conversion %n"),
        ("", 'kprintf("%s", key); return 0;', "not a string"),
        ("", 'kprintf("%d", cluster->focus->error); return 0;', "a null dereference"),
        ("", 'return "a" == "a";', "a comparison of strings"),
        ("", "void *p = &key; return *(int *)p;", "between pointer types"),
        ("", "return *(unsigned long long *)&key;", "between pointer types"),
        ("", "int a[1], b[1]; return a + 1 == b;", "past the end"),
        ("static const int n = 1;", "*(int *)&n = 2; return n;", "a write to the constant n"),
        ("enum { A };", "(void)sizeof(enum { A = 1 }); return A;", "not defined at file scope"),
        ('char *s = R"(")";', "return 0;", "cannot read the token"),
    ],
)
@pytest.mark.usefixtures("preprocessor")
def test_doubtful_code_is_refused_or_undefined(top, body, reason):
    assert reason in outcome(top, body)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("top", "body"),
    [
        ("#define YES", "\n#ifdef NO\n#elifdef YES\nreturn 1;\n#endif\nreturn 0;"),
        ("#ifdef __GNUC__\n#define CODE 1\n#else\n#define CODE 0\n#endif", "return CODE;"),
        ("#ifdef __GNUC__\nenum { HAMMER2_ERROR_ESRCH = 1 };\n#endif", "return HAMMER2_ERROR_ESRCH;"),
        ("#include <errno.h>", choice("EINVAL > 0")),
        ("#define NDEBUG\n#include <assert.h>", "assert(0); return 1;"),
        ("", "return __LINE__ > 0;"),
    ],
)
def test_without_a_compiler_uncertain_code_is_refused(preprocessor, top, body):
    got = outcome(top, body)
    assert got == 1 if preprocessor != "built-in" else "needs a compiler" in got or "is not certain" in got


@pytest.mark.slow
@pytest.mark.usefixtures("preprocessor")
def test_ndebug_is_honoured():
    assert outcome("#include <assert.h>", "assert(flags = 5); return flags;", defines=["NDEBUG"]) == 0


@pytest.mark.slow
@pytest.mark.usefixtures("preprocessor")
def test_includes_are_found_or_listed_and_so_are_the_macros_that_conditions_test():
    Path("inc").mkdir()
    Path("inc/hook.inc").write_text("#ifdef IN_HEADER\n#endif\nreturn 3;")
    top = '#include <no/such.h>\n#include "../gone.h"\n#ifdef LATER\n#endif\n#define LATER\n#ifdef LATER\n#endif'
    port = function(top, "\n#include <hook.inc>\n", include_dirs=[Path("inc")])
    assert port.run(CALL).outputs.code == 3
    assert [*port.unit.text.missing] == ["no/such.h", "../gone.h"]
    assert [*port.unit.text.undefined] == ["LATER", "IN_HEADER"]
    assert [*port.unit.text.files] == ["port.c", "inc/hook.inc"]


@pytest.mark.slow
def test_a_preprocessed_file_is_read_without_a_compiler(monkeypatch):
    needs("a C compiler")
    function("#include <stdint.h>\n#define unix 6", "/* a\n note */ return (uint8_t)262 + unix;")
    subprocess.run(["cc", "-w", "-E", "-dD", "-C", "-o", "port.i", "port.c"], check=True)  # noqa: S607 - from PATH
    monkeypatch.setenv("CC", "false")
    port = Function(Path("port.i"), "check")
    assert (port.run(CALL).outputs.code, str(port.program.place)) == (12, "port.c:3")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "result"),
    [("cc -funsigned-char", "255"), ("cc -fsigned-char", "-1"), ("cc -fshort-enums", "not supported"), ("true", "GCC")],
)
def test_the_options_of_the_compiler_count(monkeypatch, command, result):
    needs("a C compiler")
    monkeypatch.setenv("CC", command)
    assert result in str(outcome("", "return (char)255;"))


@pytest.mark.slow
@pytest.mark.parametrize("top", ['#include "h0.h"', f"#define D(x) (x + x)\nint n = {'D(' * 40}0{')' * 40};"])
@pytest.mark.usefixtures("preprocessor")
def test_preprocessing_is_bounded(monkeypatch, top):
    monkeypatch.setattr(compiler, "MAX_OUTPUT", 2**17)
    monkeypatch.setattr(compiler, "MAX_MEMORY", 2**26)
    monkeypatch.setattr(macros, "MAX_TOKENS", 20_000)
    for i in range(29):
        Path(f"h{i}.h").write_text(f'#include "h{i + 1}.h"\n' * 2 * (i < 28))
    assert "more than" in outcome(top, "return 0;")


MACROS = """
#define f(a) a*g
#define g(a) f(a)
#define self (1 + self)
#define id(x) x
#define cat(a, b) a ## b
#define xcat(a, b) cat(a, b)
#define call(m, ...) m(__VA_ARGS__)
#define log(text, rest...) say(text, ## rest)
#define nothing
#define open id(
f(2)(9) id(self) id(id)(1) cat(,) cat(a,) cat(,b) cat(self, 1) xcat(nothing, 1) call(cat, 1, 2) id nothing (3)
log(a) log(a,) log(a, b, (c, d)) open 5) cat(<, <=) id(f)(1) 1e+self cat(i, d)(4)
"""


@pytest.mark.slow
def test_the_built_in_preprocessor_agrees_with_the_compiler(monkeypatch):
    needs("a C compiler")
    random = Random(1)
    conditions = [port_rewrites.condition(random, 3) for _ in range(400)]
    groups = [
        f"#if {condition}\nyes{i}\n#else\nno{i}\n#endif\n"
        for i, condition in enumerate(conditions)
        if not {*"/%"} & {*condition}
    ]
    Path("port.c").write_text(MACROS + "#define HAMMER2_TID_MAX 0xFFFFFFFFFFFFFFFFULL\n" + "".join(groups))
    expected = [token.text for token in preprocess(Sources(Path("port.c"))).tokens]
    monkeypatch.setenv("CC", "built-in")
    tokens = preprocess(Sources(Path("port.c"))).tokens
    doubtful = {token.text for token in tokens if token.doubt}
    assert [token.text for token in tokens if not token.doubt] == [word for word in expected if word not in doubtful]
    assert 0 < len(doubtful) < 2 * len(groups) - 200


@pytest.mark.slow
@pytest.mark.usefixtures("preprocessor")
def test_a_name_that_a_later_missing_header_may_turn_into_a_macro_is_refused():
    declaration, include = "enum { INT_MAX = 7 };", "#include <no/such/limits.h>"
    assert "INT_MAX is declared before a missing header" in outcome(f"{declaration}\n{include}", "return INT_MAX;")
    assert outcome(f"{include}\n{declaration}", "return INT_MAX;") == 7


PARAM = "#include <sys/param.h>\n"
PASTE = "#define GLUE(a, b) a##b\n#define JOIN(a, b) GLUE(a, b)\n"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("top", "body"),
    [
        ("#include <errno.h>", choice("defined(ESRCH)")),
        ('#include "errno.h"\n#ifndef ESRCH\n#define ESRCH 0\n#endif', "return ESRCH > 0;"),
        ("#undef ESRCH\n#include <errno.h>", choice("defined ESRCH")),
        (f"#define powerof2(x) 0\n{PARAM}", "return powerof2(0);"),
        (f"#define powerof2(x) 0\n#define HAMMER2_ONE powerof2(0)\n{PARAM}", "return HAMMER2_ONE;"),
        (f"#define KKASSERT(x) 1\n#include <stdbool.h>\n{PARAM}", "return KKASSERT(0);"),
        ("#define ESRCH 0\n#include <errno.h>", choice("ESRCH")),
        (f"static int powerof2(int x) {{ return 0; }}\n{PARAM}", "return powerof2(0);"),
        (f"{PARAM}static int (powerof2)(int x) {{ return 0; }}", "return powerof2(0);"),
        (f"{PARAM}struct s {{ int powerof2; }};\nstatic int (powerof2)(int x) {{ return 0; }}", "return powerof2(0);"),
        ("#include <assert.h>\n#define if(x) if (1)", "assert(0); return 1;"),
        ("enum { ESRCH };\n#include <errno.h>", "return ESRCH > 0;"),
        (f"#include <errno.h>\n{PASTE}enum {{ vESRCH, v3 }};", "return JOIN(v, ESRCH);"),
        ("#include <limits.h>\n#undef __INT_MAX__\n#define __INT_MAX__ 1", "return INT_MAX;"),
    ],
)
def test_code_that_an_unread_system_header_may_change_is_refused(preprocessor, top, body):
    got = outcome(top, body)
    assert got == 1 if preprocessor != "built-in" else "needs a compiler" in got


@pytest.mark.slow
@pytest.mark.parametrize(
    ("top", "body"),
    [
        (f"#define HAMMER2_ONE 1\nenum {{ hammer2_zero }};\n{PARAM}", "return HAMMER2_ONE + hammer2_zero;"),
        (PARAM, choice("!defined(HAMMER2_NOWHERE) && !defined(NDEBUG)")),
        ("#define KKASSERT(x) 1\n#include <stdbool.h>", "return KKASSERT(0);"),
        (f"{PARAM}#undef ESRCH", choice("!defined(ESRCH)")),
        (f"#define ONE 0\n{PARAM}#undef ONE\n#define ONE 1", "return ONE;"),
        (
            f"#define UNUSED 0\nenum {{ IDLE }};\n{PARAM}#ifdef ESRCH\nint f(void) {{ return IDLE; }}\n#endif",
            "return 1;",
        ),
    ],
)
def test_code_that_no_system_header_can_change_needs_no_compiler(monkeypatch, top, body):
    monkeypatch.setenv("CC", "built-in")
    assert outcome(top, body) == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("file", "guard", "is_private"),
    [
        ("port.h", "MY_HEADER_H", True),
        ("port.h", "_PORT_H_", True),
        ("port.h", "ESRCH", False),
        ("port.h", "_FEATURES_H", False),
        ("features.h", "_FEATURES_H", False),
        ("stdint.h", "_STDINT_H", False),
        ("int.h", "_STDINT_H", False),
        ("types.h", "_SYS_TYPES_H", False),
        ("errno.h", "_ERRNO_H", False),
    ],
)
@pytest.mark.parametrize("test", ["ifndef", "if !defined"])
def test_an_include_guard_is_trusted_unless_the_system_may_have_it(monkeypatch, file, guard, is_private, test):
    monkeypatch.setenv("CC", "built-in")
    Path(file).write_text(f"#{test} {guard}\n#define {guard}\n#define HAMMER2_ONE 1\n#endif\n")
    got = outcome(f'#include <errno.h>\n#include "{file}"\n' * 2, "return HAMMER2_ONE;")
    assert got == 1 if is_private else "needs a compiler" in got
