"""`harness c-operations --source` converts a file as people save it, or refuses it with the cause."""

import html
from pathlib import Path

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main

SOURCE = "/* A port, voilà. */\n#include <stdio.h>\n\nint hammer2_cluster_one(T *t) {\n    return t->one;\n}\n"


def listing(form="{} {}\n", first=1):
    return "".join(form.format(number, line) for number, line in enumerate(SOURCE.splitlines(), first))


@pytest.fixture
def convert(tmp_path, monkeypatch):
    def run(text, encoding="utf-8"):
        Path("saved").write_bytes(text.encode(encoding))
        return CliRunner().invoke(main, ["harness", "c-operations", "--source", "saved"])

    monkeypatch.chdir(tmp_path)
    return run


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "latin-1", "utf-16"])
@pytest.mark.parametrize(
    "text",
    [
        *map(listing, ["{} {}\r", "{:6}\t{}\r\n", "{}:{}\n", "{} | {}\n", "{}. {}\n", "{:04} {}\n", "{} {}\n\n"]),
        listing().replace(" ", "\xa0"),
        "Matt's tree\n1 contributor\n" * 4 + listing() + "\nRSS Atom\n2015 (c) the project\n",
        "/* saved from the web */\n" + listing(),
        listing().replace("3 \n4", "\n3").replace("5 ", "4 ").replace("6 ", "5 "),
    ],
)
def test_each_line_of_a_listing_keeps_its_text_and_place(convert, text, encoding):
    assert convert(text, encoding).exit_code == 0
    copy = Path("source_copy.c").read_text("latin-1" if encoding == "latin-1" else "utf-8")
    assert [*map(str.strip, copy.splitlines())] == [*map(str.strip, SOURCE.splitlines())]


@pytest.mark.parametrize(
    "more",
    [
        "/*\n1 lock\n2 unlock\n*/\n",
        "int table[] = {\n1 ,\n2 };\n",
        "#if 0\n1 don't {\n2 @ </b>\n#endif\n",
        "#if A\nvoid f(int a) {\n#else\nvoid f(void) {\n#endif\n}\n",
        "#define A \\\n 1 /* or\n */ + 2\n",
        'char *page = "</b> /* \xa0";\n',
        "__END_DECLS\n",
        "module_init(start)\n",
    ],
)
@pytest.mark.parametrize("form", ["{0}{1}", "{1}{0}"])
def test_c_that_looks_like_a_page_is_unchanged(convert, more, form):
    text = form.format(SOURCE, more)
    assert convert(text).exit_code == 0
    assert Path("source_copy.c").read_text("utf-8") == text


REFUSED = {
    "a page": (f"<!DOCTYPE html>\n<pre>{html.escape(SOURCE)}</pre>", "markup"),
    "entities": (html.escape(listing()), "markup"),
    "a wrapped line": (listing().replace("return ", "return\n"), "number 6"),
    "a missing line": (listing().replace("3 \n", ""), "number 3"),
    "a column of numbers": ("1\n2\n3\n4\n5\n6\n" + SOURCE, "number 7"),
    "an excerpt": (listing(first=40), "numbers"),
    "code in the heading": ("int lost;\n" + listing(), "numbers"),
    "only a heading": ("[dragonfly.git] / sys / vfs\n" + SOURCE, "before the first"),
    "a heading of words": ("Skip to content\n" + SOURCE, "before the first"),
    "only a footer": (SOURCE + "RSS Atom\n", "after the last"),
    "cut short": (listing().removesuffix("6 }\n"), "closing brace"),
    "a fence": (f"```c\n{SOURCE}```\n", "character"),
    "an invisible character": (SOURCE.replace("int ", "int \u200b"), "u200b"),
    "unclosed comments": (SOURCE + "\xa0" + "/* " * 300_000, "comment"),
    "unclosed strings": (SOURCE + '\xa0"' + '\\"' * 300_000, "after the last"),
}


def test_utf16_that_is_cut_short_is_refused(convert):
    result = convert(SOURCE.encode("utf-16")[:-1].decode("latin-1"), "latin-1")
    assert (result.exit_code, result.stderr.count("\n")) == (2, 1)
    assert "damaged utf-16" in result.stderr


@pytest.mark.slow
@pytest.mark.parametrize(("text", "cause"), REFUSED.values(), ids=REFUSED)
def test_anything_else_is_refused_with_its_cause(convert, text, cause):
    result = convert(text)
    assert (result.exit_code, result.stderr.count("\n")) == (2, 1)
    assert cause in result.stderr
    assert not Path("source_copy.c").exists()
