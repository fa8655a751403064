"""conform on ports in C that hammer2_operations.h drives, with and without injected bugs."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from tests.support.c_kit import RESOLVE, edited
from tests.support.c_port_kit import STRICT, build_c_port
from tests.support.paths import PORTS
from tests.support.toolchain_kit import needs

pytestmark = pytest.mark.slow

QUICK = ("--programs", "99", "--examples", "10")
EXAMPLE = "operations_example.c"
LOCKING = "locking_operations.c"
FOR_MARKS = ("--programs", "1", "--examples", "30")
PORTED = {"need_resize", "set_chainflags", "setflush", "ref", "drop", "copy", "delete"}
OWN_RESOLVE = edited(RESOLVE, "bool good", "int good")


@pytest.fixture(autouse=True)
def harness(tmp_path, monkeypatch):
    needs("a C compiler")
    monkeypatch.chdir(tmp_path)
    assert run("harness", "c-operations").exit_code == 0
    shutil.copy(PORTS / LOCKING, tmp_path)
    Path("resolve.c").write_text(edited(OWN_RESOLVE, '"hammer2.h"', '"sample_hammer2.h"'))


def run(*words):
    return CliRunner().invoke(main, words)


def build(file, *edits, flags=()):
    Path(file).write_text(edited(Path(file).read_text(), *edits))
    others = ["resolve.c"] if file == LOCKING else []
    subprocess.run(["cc", "-Wall", "-Wextra", *flags, "-o", "port", file, *others], check=True)  # noqa: S607 - from PATH


def conform(*options):
    return json.loads(run("conform", "--json", *options, "--", "./port").stdout)


def test_the_example_passes_and_the_pass_names_what_it_lacks():
    build(EXAMPLE, "cluster->refs++;", 'cluster->refs++;\nkprintf("a log line %d\\n", 1);', flags=STRICT)
    report = conform(*QUICK)
    assert report["status"] == 0
    assert report["agrees"] == report["decisions"]
    assert {name for name, counts in report["operations"].items() if counts} == PORTED
    assert len(report["unchecked_operations"]) == 33 - len(PORTED)
    assert any("lookup_init" in restriction["what"] for restriction in report["restrictions"])


def test_a_port_that_locks_searches_and_changes_passes():
    build(LOCKING)
    report = conform(*QUICK)
    assert (report["status"], len(report["unchecked_operations"])) == (0, 29)


def test_a_port_reads_and_sets_marks():
    build_c_port()
    assert conform("--only=modify", *FOR_MARKS)["status"] == 0
    build_c_port("behind |= new_marks", "behind = new_marks")
    divergences = conform("--only=modify", *FOR_MARKS)["divergences"]
    assert "state.behind[0]" in [divergence["field"] for divergence in divergences]


def test_a_pfs_without_marks_serves_for_the_older_sets():
    header = Path("sample_hammer2.h")
    header.write_text(edited(header.read_text(), "uint8_t behind;", "", "#define H2O_BEHIND", "#define UNUSED"))
    build(EXAMPLE, flags=STRICT)
    assert conform(*QUICK)["status"] == 0
    assert "define H2O_BEHIND" in run("conform", "--semantics=+marked_nodes", *FOR_MARKS, "--", "./port").stdout


@pytest.mark.parametrize("compiler", ["cc", "clang"])
def test_the_harness_of_all_operations_compiles_without_a_warning(compiler):
    needs("clang" if compiler == "clang" else "a C compiler")
    Path("all.c").write_text('#include "sample_hammer2.h"\n#include "hammer2_operations.h"\n')
    compiled = subprocess.run([compiler, *STRICT, "-c", "all.c"], capture_output=True, text=True, check=False)
    assert (compiled.returncode, compiled.stderr) == (0, "")


def test_an_operation_that_is_left_out_of_the_test_still_links():
    unlisted = "void hammer2_cluster_load_async(hammer2_cluster_t *cluster, void (*done)(hammer2_iocb_t *), void *ptr)"
    build(
        EXAMPLE,
        "int main",
        f"{unlisted} {{ hammer2_dirhash(ptr, !done); hammer2_io_getblk(0, 0, !cluster, 0); }}\nint main",
    )
    assert Path("port").exists()


def test_a_misspelled_operation_stops_the_build():
    with pytest.raises(subprocess.CalledProcessError):
        build(EXAMPLE, "H2O_COPY", "H2O_CPOY")


@pytest.mark.parametrize(
    ("old", "new", "shown"),
    [
        ("cluster->refs++;", "", "].refs: expected"),
        ("cluster->refs++;", "cluster->refs++; cluster->array[7].cache_index = 9;", "].cache[7]: expected 0, got 9"),
        ("cluster->refs++;", "KKASSERT(!cluster);", 'outcome: expected "ok", got "kkassert:L'),
        ("cluster->refs++;", "cluster->focus = (void *)&cluster->pmp;", "failed: focus points to no chain"),
    ],
)
def test_a_bug_is_reported_with_its_field(old, new, shown):
    build(EXAMPLE, old, new)
    result = run("conform", "--programs", "33", "--examples", "0", "--", "./port")
    assert result.exit_code == 1
    assert shown in result.stdout


def test_a_counterexample_shows_the_injected_fault_in_every_report():
    build(LOCKING, "if (has_lost_focus)", "if (has_lost_focus < 0)", flags=["-DH2O_OPERATIONS=H2O_MODIFY"])
    reports = ("--junit", "report.xml", "--html", "report.html")
    result = run("conform", "--programs", "1", "--examples", "40", *reports, "--", "./port")
    replayed = run("replay", "divergences", "--", "./port")
    assert result.exit_code == replayed.exit_code == 1
    for text in (result.stdout, replayed.stdout, Path("report.xml").read_text(), Path("report.html").read_text()):
        assert "injected fault: chain" in text


def test_a_counterexample_shows_the_answers_of_the_nodes():
    build(LOCKING, "own < *key_next", "own > *key_next", flags=["-DH2O_OPERATIONS=H2O_LOOKUP"])
    shown = run("conform", *QUICK, "--", "./port").stdout
    assert "result.key_next: expected" in shown
    assert "node 0 answers: finds" in shown


def test_a_listing_from_a_browser_is_connected_and_its_assertions_keep_their_lines():
    lines = OWN_RESOLVE.replace("    ", "\N{NO-BREAK SPACE}" * 4).splitlines()
    Path("listing.txt").write_text("a heading\n" + "".join(f"{n} {line}\n" for n, line in enumerate(lines, 1)), "utf-8")
    assert run("harness", "c-operations", "--source", "listing.txt").exit_code == 0
    copy = Path("source_copy.c").read_text().splitlines()
    assert [("KKASSERT" in line) for line in copy] == [("KKASSERT" in line) for line in lines]
    build("source_main.c", flags=["-DH2O_OPERATIONS=H2O_RESOLVE"])
    report = conform("--slots", "1", "--programs", "66", "--examples", "0", "--semantics", "auto")
    assert (report["status"], report["semantics"], report["unexplained"]) == (0, "seed", 0)
    assert report["undefined"] > 0
    assert report["campaigns"]["smoke"]["agrees"] > 0


@pytest.mark.parametrize("content", [b"\0" * 10, b"int main;\n", b" " * 5 * 2**20], ids=["binary", "other", "large"])
def test_a_source_without_operations_is_refused_and_nothing_is_written(content):
    Path("wrong").write_bytes(content)
    result = run("harness", "c-operations", "--source", "wrong")
    assert (result.exit_code, result.stderr.count("\n")) == (2, 1)
    assert not Path("source_main.c").exists()
