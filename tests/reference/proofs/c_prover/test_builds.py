"""The prover meets real builds: their compilers, options, headers and constants. It guesses none of them."""

import subprocess
from pathlib import Path

import pytest

from hammer2_proofs.c_prover.calling import Function
from hammer2_proofs.c_prover.program import Unsupported
from tests.support.c_kit import CALL, function, outcome
from tests.support.toolchain_kit import needs

HARDENING = (
    "-O2 -Wp,-U_FORTIFY_SOURCE,-D_FORTIFY_SOURCE=2 -fstack-protector-strong -fstack-clash-protection -fno-plt "
    "-fcf-protection=none -ftrivial-auto-var-init=pattern -fexceptions -fno-jump-tables -ffile-prefix-map=/a=. -MD"
)
IN_ASSEMBLER = """static inline void atomic_set_int(volatile int *p, unsigned v)
{ __asm volatile("lock orl %1,%0" : "+m"(*p) : "ir"(v)); }"""


@pytest.fixture(autouse=True, params=["cc", "clang"])
def compiler(request, tmp_path, monkeypatch):
    needs("clang" if request.param == "clang" else "a C compiler")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("CC", request.param)
    return request.param


def preprocessed(compiler, *options, assumed=()):
    subprocess.run([compiler, "-E", *options, "-o", "port.i", "port.c"], check=True)
    return Function(Path("port.i"), "check", assumed=assumed).run(CALL).outputs.code


def test_a_compiler_that_is_not_installed_is_an_error(monkeypatch):
    monkeypatch.setenv("CC", "cross-gcc-99 -DHAMMER2_SPARE")
    assert "$CC: cannot run 'cross-gcc-99'" in outcome("", "return 0;")
    assert "takes no options" in outcome("", "return 0;", compiler="built-in -DHAMMER2_SPARE")


def test_the_built_in_preprocessor_is_used_if_no_compiler_is_named_or_installed(monkeypatch):
    monkeypatch.delenv("CC")
    monkeypatch.setenv("PATH", "")
    assert function("", "return 0;").unit.text.preprocessor.startswith("built-in")


@pytest.mark.slow
@pytest.mark.parametrize("option", ["-o port.o", "-MF port.d", "-Wp,-DA,-fshort-enums", "-fms-extensions", "-undef"])
def test_an_option_that_changes_the_language_or_the_output_is_refused(compiler, option):
    assert option.split()[0] in outcome("", "return 0;", compiler=f"{compiler} {option}")


@pytest.mark.slow
def test_a_condition_is_a_guess_while_a_header_of_the_port_is_missing():
    source = '#include "config.h"', "\n#ifdef FAST\nreturn 1;\n#endif\nreturn 0;"
    assert "depends on FAST, which the missing config.h may define" in outcome(*source)
    Path("config.h").write_text("#define FAST\n")
    assert outcome(*source) == 1


@pytest.mark.slow
def test_a_hardened_build_is_read(compiler):
    top = "#include <stdio.h>\n#include <string.h>\n#include <strings.h>"
    body = """int a = 1, b = 2; memset(&a, 0, sizeof(a)); bzero(&b, sizeof(b));
        printf("%d", a++); fprintf(stderr, "%d", b++); return a + b;"""
    assert outcome(top, body, compiler=f"{compiler} {HARDENING}") == 2
    assert [path.name for path in Path().iterdir()] == ["port.c"]


@pytest.mark.slow
def test_a_preprocessed_file_must_show_whether_char_is_signed(compiler):
    function("", "return (char)255;")
    assert preprocessed(compiler, "-dD", "-funsigned-char") == 255
    assert preprocessed(compiler, "-dD", "-fsigned-char") == -1
    with pytest.raises(Unsupported, match="make it with -E -dD"):
        preprocessed(compiler, "-funsigned-char")


@pytest.mark.slow
def test_the_user_states_the_size_of_enumerations_for_a_preprocessed_file(compiler):
    function("enum state { IDLE };", "return (enum state)256;")
    assert preprocessed(compiler, "-dD", assumed=["int-enums"]) == 256
    with pytest.raises(Unsupported, match="--assume int-enums"):
        preprocessed(compiler, "-dD", "-fshort-enums")


@pytest.mark.slow
def test_a_primitive_in_assembler_is_assumed_on_request(compiler):
    body = "int n = 1; atomic_set_int(&n, 2); return n;"
    assert "add --assume atomic_set_int" in outcome(IN_ASSEMBLER, body)
    port = function(IN_ASSEMBLER, body, assumed=["atomic_set_int"])
    assert port.run(CALL).outputs.code == 3
    assert port.unit.assumptions.replaced == {"atomic_set_int"}
    assert preprocessed(compiler, "-dD", assumed=["atomic_set_int"]) == 3


@pytest.mark.slow
def test_a_macro_in_assembler_is_assumed_after_its_header():
    Path("bug.h").write_text('#pragma once\n#define BUG_ON(x) do { if (x) __asm__ volatile("ud2"); } while (0)\n')
    top = '#include "bug.h"\n#define KKASSERT(x) BUG_ON(!(x))'
    body = "KKASSERT(key == 2); return 0;"
    assert "add --assume BUG_ON and --header" in outcome(top, body)
    assert "with --header" in outcome(top, body, assumed=["BUG_ON"])
    port = function(top, body, assumed=["BUG_ON"], headers=[Path("bug.h")])
    assert port.run(CALL).outputs.code is None
    assert set(port.unit.text.files) == {"port.c", "bug.h"}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("top", "body", "code"),
    [
        ("#include <linux/bug.h>", 'BUG_ON(key != 1); if (flags) { pr_emerg("%d", flags); BUG(); } return 4;', 4),
        ("", "BUG_ON(key == 1); return 0;", None),
        ("", "BUG(); return 0;", None),
        ("", 'int n = 5; WARN_ON(n++); return n + WARN_ON_ONCE(7) + WARN(flags, "%d", 1 / flags);', 7),
        ("", "int n = 7; (void)__atomic_fetch_and(&n, ~2, __ATOMIC_SEQ_CST); return n;", 5),
        ("", "int n = INT_MAX; __atomic_add_fetch(&n, 1, __ATOMIC_RELAXED); return n < 0;", 1),
        ("#define nitems(a) (sizeof(a) / sizeof((a)[0]))", "return nitems(cluster->array);", 8),
        ("", "return ARRAY_SIZE(cluster->array) + sizeof cluster->array / sizeof(hammer2_cluster_item_t);", 16),
        ("static int f(int a[8]) { return nitems(a); }", "int a[8]; return f(a);", 2),
        ("static int f(int a[static 2]) { return a[1]; }", "int a[2] = {1, 2}; return f(a);", 2),
    ],
)
def test_the_idioms_of_kernels_are_understood(top, body, code):
    assert outcome(top, body) == code


@pytest.mark.slow
@pytest.mark.parametrize(
    ("top", "body", "reason"),
    [
        ("", "BUG_ON(flags++); return 0;", "a side effect in BUG_ON"),
        ("", 'pr_debug("%d", flags++); return 0;', "a side effect in pr_debug"),
        ("", 'WARN_ONCE(key, "%d", flags++); return 0;', "a side effect in the message"),
        ("", "WARN_ON(cluster->focus->error); return 0;", "a null dereference"),
        ("", "return __atomic_fetch_or(&flags, 1, 0);", "outside the supported subset"),
        ("", "return sizeof(cluster->array) / sizeof(*cluster);", "the size of a structure"),
        ("extern inline void bzero(int *p, long n) { *p = 1; }", "bzero(&flags, 4); return 0;", "--assume bzero"),
        ("static int f(int a[static 1]) { return !a; }", "return f(0);", "a null pointer for a[static 1]"),
        ("int f(int[const static 1]); int f(int *a) { return !a; }", "return f(0);", "a null pointer for a[static 1]"),
        ("static int f(int a[static 3]) { return 0; }", "int a[2]; return f(a);", "out of range"),
        ("#define HAMMER2_CHECK_NULL 2\n#undef HAMMER2_CHECK_NULL\n#define HAMMER2_CHECK_NULL 1", "return 0;", "once"),
    ],
)
def test_their_misuse_is_refused_or_undefined(top, body, reason):
    assert reason in outcome(top, body)


@pytest.mark.slow
def test_a_call_before_any_declaration_is_listed_or_refused():
    top = "#include <port_os.h>\nint f(void) { return is_max(ARGUMENT); }\nint is_max(uint64_t n) { return !~n; }"
    assert "is_max is called without a prototype" in outcome(top, "return f();", defines=["ARGUMENT=-1"])
    assert function(top, "return f();", defines=["ARGUMENT=~0UL"]).unit.assumptions.prototypes == {"is_max"}


@pytest.mark.slow
@pytest.mark.parametrize(
    "top",
    [
        "#define BIT(n) (1 << (n))\n#define HAMMER2_CHECK_NULL BIT(2)",
        "enum { HAMMER2_CHECK_NULL = 4 };\n#define HAMMER2_CHECK_NULL HAMMER2_CHECK_NULL",
        "static const int HAMMER2_CHECK_NULL = 4;",
    ],
)
def test_the_port_is_passed_its_own_check_null(top):
    assert function(top, "return flags;").run(CALL._replace(end=True)).outputs.code == 4


@pytest.mark.slow
@pytest.mark.parametrize(("line", "converted"), [("/* a\xa0note */", []), ("int\xa0unused;", ["port.c"])])
def test_includes_are_found_from_where_the_file_is(compiler, line, converted):
    """The source gets the header beside it, but a header elsewhere must not."""
    files = {
        "near.h": "#define NEAR 1",
        "quoted/near.h": "#define NEAR 2",
        "lib/outer.h": '#include "far.h"',
        "far.h": "#define FAR 10",
        "inc/far.h": "#define FAR 20",
    }
    for name, text in files.items():
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_text(f"{text}\n")
    top = f'{line}\n#include "near.h"\n#include "lib/outer.h"'
    port = function(top, "return NEAR + FAR;", compiler=f"{compiler} -iquote quoted -Iinc")
    assert port.run(CALL).outputs.code == 21
    assert port.unit.text.converted == converted
