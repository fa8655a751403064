"""A part of the build that is missing is a guess if the function depends on it, and otherwise does not matter."""

from pathlib import Path

import pytest

from hammer2_proofs.c_prover.calling import Function
from tests.support.c_kit import EXAMPLE, HEADER, as_check, edited, function, write_port
from tests.support.toolchain_kit import needs

pytestmark = pytest.mark.slow

OPTIONS = '#include "opt_hammer2.h"\n'
SYSTEM = "#include <sys/no_such.h>\n"
CHOICE = "#ifdef {0}\n#define HAMMER2_N 1\n#else\n#define HAMMER2_N 2\n#endif\n"
EVEN = CHOICE.format("HAMMER2_EVEN")


@pytest.fixture(autouse=True, params=["cc", "clang", "built-in"])
def compiler(request, tmp_path, monkeypatch):
    if request.param != "built-in":
        needs("clang" if request.param == "clang" else "a C compiler")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("CC", request.param)
    for variable in ("CFLAGS", "CPPFLAGS"):
        monkeypatch.delenv(variable, raising=False)
    return request.param


def options_for(header, body="return HAMMER2_N;", **options):
    """Return the options that accept the guesses for a function and its header."""
    Path("hammer2_port.h").write_text(f"{header}\n")
    return [guess.option for guess in function('#include "hammer2_port.h"', body, **options).guesses.all]


@pytest.mark.parametrize(
    "header",
    [
        OPTIONS + EVEN,
        "#include <opt_hammer2.h>\n" + EVEN,
        '#include "build/settings.h"\n' + EVEN,
        "#include <sys/hammer2_settings.h>\n" + EVEN,
        '#ifdef HAMMER2_HAS_CONFIG\n#include "config.h"\n#endif\n' + EVEN,
        OPTIONS + "#ifndef HAMMER2_EVEN\n#define HAMMER2_EVEN 0\n#endif\n#define HAMMER2_N HAMMER2_EVEN",
        OPTIONS + "#ifdef HAMMER2_EVEN\n#define HAMMER2_ON\n#endif\n" + CHOICE.format("HAMMER2_ON"),
        OPTIONS + "#define HAMMER2_N 2\n#ifdef HAMMER2_EVEN\n#undef HAMMER2_N\n#define HAMMER2_N 1\n#endif",
        OPTIONS + "#if defined(HAMMER2_EVEN)\nenum { HAMMER2_N };\n#else\nenum { HAMMER2_M, HAMMER2_N };\n#endif",
        OPTIONS + "enum {\n#ifdef HAMMER2_EVEN\nHAMMER2_M,\n#endif\nHAMMER2_N };",
        OPTIONS + "#ifdef HAMMER2_EVEN\nunsigned\n#endif\n\nstatic const short HAMMER2_N = -1;",
        OPTIONS
        + "static int h2_n(void) {\n#ifdef HAMMER2_EVEN\nreturn 1;\n#endif\nreturn 2; }\n#define HAMMER2_N h2_n()",
        OPTIONS + "#ifdef HAMMER2_EVEN\n#define MIN(a, b) 1\n#endif\n#define HAMMER2_N MIN(2, 3)",
        OPTIONS + "#ifdef HAMMER2_EVEN\nint MIN(int a, int b) { return 1; }\n#endif\n#define HAMMER2_N MIN(2, 3)",
        OPTIONS + '#ifndef HAMMER2_EVEN\n#include "two.h"\n#endif',
        OPTIONS + '#include "two.h"\n#ifdef HAMMER2_EVEN\n#include "one.h"\n#endif',
        OPTIONS + EVEN.replace("_N", "_AB") + "#define HAMMER2_P(x) HAMMER2_ ## x\n#define HAMMER2_N HAMMER2_P(AB)",
        OPTIONS + "#line 900\n" + EVEN,
    ],
)
def test_a_macro_that_a_missing_header_may_define_is_a_guess(header):
    Path("one.h").write_text("#undef HAMMER2_N\n#define HAMMER2_N 1\n")
    Path("two.h").write_text("#define HAMMER2_N 2\n")
    options = options_for(header)
    assert "--undefine HAMMER2_EVEN" in options
    assert options_for(header, undefines=[option.removeprefix("--undefine ") for option in options]) == []


@pytest.mark.parametrize(
    "header",
    [
        EVEN,
        EVEN + OPTIONS,
        SYSTEM + EVEN,
        OPTIONS + EVEN.replace("_N", "_OTHER") + "#define HAMMER2_N 2",
        OPTIONS + "#ifdef HAMMER2_EVEN\nstatic int h2_other(uint32_t n) { return n; }\n#endif\n#define HAMMER2_N 2",
        OPTIONS + "#ifndef HAMMER2_PORT_H\n#define HAMMER2_PORT_H\n#define HAMMER2_N 2\n#endif",
    ],
)
def test_a_missing_header_that_cannot_change_the_function_is_no_guess(header):
    assert options_for(header) == []


def test_only_the_members_that_are_used_count():
    member = "typedef struct h2_s {\n#ifdef HAMMER2_EVEN\nshort a;\n#else\nint a;\n#endif\nint b;\n} h2_t;"
    assert options_for(OPTIONS + member, "h2_t s; return s.b = 1;") == []
    assert options_for(OPTIONS + member, "h2_t s; return s.a = 1;") == ["--undefine HAMMER2_EVEN"]


@pytest.mark.parametrize("compiler", ["cc", "clang"], indirect=True)
@pytest.mark.parametrize(
    ("header", "options"),
    [
        (SYSTEM + CHOICE.format("SMP"), ["--undefine SMP"]),
        (SYSTEM + CHOICE.format("CONFIG_HAMMER2_EVEN"), ["--undefine CONFIG_HAMMER2_EVEN"]),
        (OPTIONS + "#if LEVEL > 1\n#define HAMMER2_N 1\n#else\n#define HAMMER2_N 2\n#endif", ["--undefine LEVEL"]),
        ('#if __has_include("local.h")\n#include "local.h"\n#endif\n' + EVEN, ["--undefine HAMMER2_EVEN"]),
        (SYSTEM + "#ifndef MIN\n#define MIN(a, b) 1\n#endif\n#define HAMMER2_N MIN(1, 2)", []),
    ],
)
def test_with_a_compiler_other_names_are_judged_too(header, options):
    assert options_for(header) == options


@pytest.mark.parametrize("compiler", ["cc", "clang"], indirect=True)
def test_an_operator_of_the_compiler_is_no_undefined_macro():
    top = "#ifdef __has_attribute\n#if __has_attribute(cold) || defined(__has_builtin)\n#endif\n#endif"
    assert function(top, "return 0;").unit.text.undefined == []


def test_a_macro_that_only_the_flags_of_make_define_is_a_guess(monkeypatch):
    monkeypatch.setenv("CFLAGS", "-O2 -DHAMMER2_EVEN")
    assert options_for(EVEN) == ["--undefine HAMMER2_EVEN"]
    assert options_for(EVEN, defines=["HAMMER2_EVEN"]) == []


def test_a_missing_header_may_turn_assert_off():
    body = "assert(key); return 0;"
    assert options_for(OPTIONS + "#include <assert.h>", body) == ["--undefine NDEBUG"]
    assert options_for(SYSTEM + "#include <assert.h>", body) == []


def test_the_sign_of_char_is_a_guess_without_a_compiler(compiler):
    expected = ["--assume signed-char"] if compiler == "built-in" else []
    assert options_for("", "return (char)key < 0;") == expected
    assert options_for("", "return (char)key < 0;", assumed=["signed-char"]) == []
    assert options_for("static int h2_f(const char *text) { return 0; }", 'return h2_f("x");') == []


@pytest.mark.parametrize(
    ("text", "options"),
    [
        (EXAMPLE, []),
        (OPTIONS + EXAMPLE, []),
        (edited(EXAMPLE, "example_hammer2.h", "hammer2.h"), ["--assume prelude"]),
        ('#include "compat.h"\n' + edited(EXAMPLE, "holders++", "holders = MAX(holders + 1, 0)"), ["--assume prelude"]),
        (SYSTEM + edited(EXAMPLE, "holders++", "holders = MAX(holders + 1, 0)"), []),
        (as_check("return 0;"), ["--assume prelude"]),
    ],
    ids=["complete", "options", "hammer2.h", "compat.h", "system", "no includes"],
)
def test_the_prelude_is_a_guess_in_place_of_the_ports_own_headers(text, options):
    source = write_port(Path(), text, HEADER)
    assert [guess.option for guess in Function(source, "check").guesses.all] == options
    assert Function(source, "check", assumed=["prelude"]).guesses.all == []
