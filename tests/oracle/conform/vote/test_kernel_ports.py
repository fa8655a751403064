"""conform on kernel-style ports that hammer2_port.h drives, with and without injected bugs."""

import json
import shutil
import subprocess
from pathlib import Path

import pytest
from click.testing import CliRunner

from hammer2_models.upstream.vote.notation import parse_run
from hammer2_models.upstream.vote.repairs import UPSTREAM
from hammer2_oracle.cli import main
from hammer2_oracle.vote.profile import Profile
from hammer2_proofs.upstream.vote.patterns import RING, fits_the_rings
from tests.support.paths import ROOT
from tests.support.toolchain_kit import needs

pytestmark = pytest.mark.slow

EXAMPLE = ("example_main.c", "example_xop.c", "example_cluster.c")
QUICK = ("--slots", "1", "--examples", "2")
DROP = "hammer2_chain_drop_unhold(item->chain);"
LEAK = (DROP, "(void)item;")
ROUNDING = ("pmp->pfs_nmasters / 2 + 1", "(pmp->pfs_nmasters + 1) / 2")
DROPS_FLAGS = ("(cluster->flags & ~HAMMER2_CLUSTER_ZFLAGS) | granted", "granted")


@pytest.fixture(autouse=True)
def example(tmp_path, monkeypatch):
    needs("a C compiler")
    monkeypatch.chdir(tmp_path)
    assert run("harness", "c-port-example").exit_code == 0
    shutil.copy(ROOT / "tests" / "ports" / "one_node.c", tmp_path)


def run(*words):
    return CliRunner().invoke(main, words)


def build(*edits, files=EXAMPLE, check=True):
    for old, new in edits:
        [file] = [
            name for name in map(Path, (*files, "example_hammer2.h")) if name.is_file() and old in name.read_text()
        ]
        file.write_text(file.read_text().replace(old, new))
    command = ["cc", "-std=c99", "-pedantic", "-Wall", "-Wextra", "-Werror", "-o", "port", *files]
    return subprocess.run(command, check=check, capture_output=True, text=True)


def conform(*options):
    result = run("conform", "--json", "--accept", "known-defects", *options, "--", "./port")
    report = json.loads(result.stdout)
    assert report["status"] == result.exit_code
    return report


def test_the_example_passes_and_may_print(capfd):
    build(("\t\txop->collect_key = lowest", '\t\tkprintf("a log line\\n");\n\t\txop->collect_key = lowest'))
    assert conform(*QUICK)["status"] == 0
    log = capfd.readouterr().err.splitlines()
    assert log[:-1] == ["a log line"] * 20
    assert "more lines of the port's log are not shown" in log[-1]
    assert conform(*QUICK, "--profile", "one-node")["status"] == 0


def test_a_feed_after_the_caller_has_left_must_be_refused_and_the_log_ends_with_the_reason(capfd):
    build(("(xop->run_mask & HAMMER2_XOPMASK_VOP) == 0", 'kprintf("a log line\\n") < 0'))
    assert conform(*QUICK, "--decision", "collect")["status"] == 1
    assert "after the caller has left" in capfd.readouterr().err.splitlines()[-1]


def test_sizes_differ_in_their_high_bits_and_the_one_node_profile_has_a_super_root():
    build(("chain->bytes == focus->bytes", "(chain->bytes << 1) == (focus->bytes << 1)"))
    assert conform(*QUICK, "--decision", "check")["status"] == 1
    build(("voters += is_voter(type);", "voters += is_voter(type); KKASSERT(type != HAMMER2_PFSTYPE_SUPROOT);"))
    assert conform(*QUICK, "--decision", "check", "--profile", "one-node")["status"] == 1


def test_a_port_that_matches_no_semantics_is_compared_with_the_nearest():
    cleared = "cluster->focus = NULL; cluster->flags &= ~0x300u;"
    build(("cluster->focus = NULL;", cleared), ("chain->bytes == focus->bytes", "1"))
    part = conform(*QUICK, "--decision", "check", "--semantics", "auto")["parts"]["check"]
    assert (part["semantics"], part["matches"]) == ("+clear_flags", False)


@pytest.mark.long
def test_the_recommended_fix_passes_the_baseline_of_upstream():
    build()
    assert conform(*QUICK, "--baseline", "known.json", "--update-baseline")["status"] == 0
    build(files=("-DREPAIRED", "example_main.c", "example_xop.c", "repaired_cluster.c"))
    assert set(conform(*QUICK, "--baseline", "known.json")["properties"].values()) == {"holds"}
    assert conform(*QUICK)["status"] == 0
    build(("votes + pending >= quorum", "pending && holders + pending >= quorum"))
    assert conform(*QUICK, "--baseline", "known.json")["properties"]["the_scan_terminates"] == "violated only here"


@pytest.mark.long
@pytest.mark.parametrize(
    ("bug", "kind", "slots", "feeds"),
    [
        (("array[fifo->ri & HAMMER2_XOPFIFO_MASK]", "array[fifo->ri & 7]"), "code", 1, 9),
        (("\tfifo->wi++;", "\tfifo->wi += fifo->wi < 16;"), "code", 1, RING + 1),
        (("0x000000FFU", "0x0000007FU"), "code", 8, 5),
        (LEAK, "leaked_references", 1, 1),
        ((DROP, f"{DROP[:-1]}, {DROP}"), "released_references", 1, 1),
    ],
)
def test_a_bug_in_the_queues_is_found_and_shrunk(bug, kind, slots, feeds):
    build(bug)
    first = conform(*QUICK, "--decision", "collect")["divergences"][0]
    assert first["detail"].startswith(f"differs in {kind}")
    assert len(first["question"]["t"]) == slots
    assert sum(event[0] in ("feed", "end") for event in first["question"]["ev"]) == feeds
    assert run("replay", "divergences", "--", "./port").exit_code == 1


@pytest.mark.long
@pytest.mark.parametrize(
    ("bug", "name"),
    [
        (("array[fifo->ri & HAMMER2_XOPFIFO_MASK]", "array[fifo->ri & 7]"), None),
        (("errors[fifo->ri & HAMMER2_XOPFIFO_MASK]", "errors[fifo->ri % 17 & 15]"), None),
        (("\tfifo->wi++;", "\tfifo->wi += fifo->wi < 16;"), None),
        (LEAK, "passed_chains_are_released"),
        ((DROP, f"{DROP[:-1]}, {DROP}"), "chains_in_use_are_held"),
    ],
)
def test_the_properties_find_a_bug_in_the_queues(bug, name):
    options = (*QUICK, "--decision", "collect")
    build()
    assert conform(*options, "--baseline", "known.json", "--update-baseline")["status"] == 0
    build(bug)
    report = conform(*options, *(["--baseline", "known.json"] if name else ["--properties-only"]))
    assert report["status"] == run("replay", "divergences", "--", "./port").exit_code == 1
    assert name is None or [divergence["violates"] for divergence in report["divergences"]] == [name]


def test_a_crash_is_drawn_and_the_summary_says_that_it_failed():
    build((DROP, "__builtin_trap();"))
    lines = run("conform", *QUICK, "--decision", "collect", "--", "./port").stdout.splitlines()
    assert lines[1].startswith("collect crashed: killed by SIG")
    assert lines[3].startswith("    event 0  0:1 ")
    assert any(line.startswith("collect: failed; the port crashed: killed by SIG") for line in lines)


@pytest.mark.long
def test_a_case_that_violates_several_properties_is_drawn_once():
    build()
    Path("known.json").write_text("{}")
    text = run("conform", *QUICK, "--baseline", "known.json", "--", "./port").stdout
    commands = [line for line in text.splitlines() if line.startswith("    $ ")]
    assert len({*commands}) == len(commands) == text.count(" violates ") - 2 * text.count("on the case that")
    assert "on the case that violates" in text


def test_harmless_flags_hide_neither_a_wrong_code_nor_another_field():
    missing = "\tif (votes < quorum) {\n"
    own_code = (missing, f"{missing}\t\tif (pmp->pfs_nmasters > cluster->nchains)\n\t\t\treturn (0x80000);\n")
    build(DROPS_FLAGS, own_code, ("type == HAMMER2_BREF_TYPE_INODE", "type != 0"))
    report = conform(*QUICK, "--decision", "check")
    assert [divergence["detail"] for divergence in report["divergences"]] == [
        "differs in code",
        "differs in flags",
        "differs in flags, ddflag",
    ]
    assert report["hints"] == []


def test_the_page_draws_a_timeline_for_each_node():
    build(ROUNDING, LEAK)
    conform(*QUICK, "--html", "page.html")
    page = Path("page.html").read_text()
    assert '<th scope="col">master 0</th><th scope="col">caller, with the port&#39;s answers</th>' in page
    assert "<td>key 1, tid 1</td>" in page
    assert "0 on the chain of event 0" in page
    assert "<pre" not in page


@pytest.mark.long
def test_a_one_node_port_is_told_its_profile_and_passes_with_it():
    build(files=["one_node.c"])
    assert "--profile one-node" in run("conform", *QUICK, "--", "./port").stdout
    assert conform(*QUICK, "--profile", "one-node")["status"] == 0
    assert conform(*QUICK, "--profile", "one-node", "--properties-only")["status"] == 0
    build(("cluster->error = E_NOENT;", "cluster->error = 1;"), files=["one_node.c"])
    assert conform(*QUICK, "--profile", "one-node", "--properties-only")["status"] == 1


def test_a_queue_that_fails_to_grow_is_found():
    build(("xop->fifo_size *= 2;", "if (chain) return 0;"), files=["one_node.c"])
    assert conform(*QUICK, "--profile", "one-node", "--decision", "collect")["status"] == 1


@pytest.mark.parametrize(
    ("edit", "name"),
    [
        (("typedef uint64_t hammer2_key_t", "typedef int64_t hammer2_key_t"), "hammer2_key_t"),
        (("typedef uint64_t hammer2_tid_t", "typedef uint32_t hammer2_tid_t"), "hammer2_tid_t"),
        (("hammer2_tid_t\t\tmodify_tid", "int64_t modify_tid"), "bref_modify_tid"),
        (("hammer2_key_t\t\tcollect_key", "uint32_t collect_key"), "collect_key"),
    ],
)
def test_a_wrong_type_stops_the_build(edit, name):
    assert f"{name}_must_be_unsigned_and_64_bits_wide" in build(edit, files=EXAMPLE[:1], check=False).stderr


def test_the_command_writes_nothing_if_one_file_was_edited():
    Path("example_xop.c").write_text("mine")
    Path("example_main.c").unlink()
    assert run("harness", "c-port-example").exit_code == 2
    assert (Path("example_xop.c").read_text(), Path("example_main.c").exists()) == ("mine", False)


def test_no_case_feeds_into_a_full_ring():
    feeds = [f"0:1,key={key}" for key in range(RING + 1)]
    assert fits_the_rings(parse_run(["master", *feeds[:-1], "collect", feeds[-1]], 1), UPSTREAM)
    assert not Profile().admits(parse_run(["master", *feeds], 1))


COLLECT_ONLY = (*QUICK, "--decision", "collect")
SYNCHRONOUS = (*COLLECT_ONLY, "--profile", "synchronous")
WITH_REPAIRS = ("-DREPAIRED", "example_main.c", "example_xop.c", "repaired_cluster.c")
NEVER_WAITS = (
    ("(flags & HAMMER2_XOP_COLLECT_WAITALL) &&", "0 &&"),
    ("if (error == HAMMER2_ERROR_EINPROGRESS) {", "if (0) {"),
)


@pytest.mark.long
@pytest.mark.parametrize("files", [EXAMPLE, WITH_REPAIRS], ids=["upstream", "repaired"])
def test_a_port_that_cannot_wait_passes_as_synchronous(files):
    build(*NEVER_WAITS, files=files)
    assert conform(*SYNCHRONOUS)["status"] == 0
    assert conform(*SYNCHRONOUS, "--properties-only")["status"] == 0
    assert "add --profile synchronous" in run("conform", *COLLECT_ONLY, "--", "./port").stdout


def test_a_bug_of_a_synchronous_port_is_found_and_replayed():
    build(*NEVER_WAITS, ROUNDING)
    assert conform(*SYNCHRONOUS)["status"] == 1
    assert run("replay", "divergences", "--", "./port").exit_code == 1
    build(ROUNDING[::-1])
    assert run("replay", "divergences", "--", "./port").exit_code == 0


def test_the_started_nodes_are_in_chk_mask():
    build(("!(xop->run_mask & (1U << i))", "(xop->chk_mask & ~xop->run_mask & (1U << i))"), files=WITH_REPAIRS)
    assert conform(*COLLECT_ONLY)["status"] == 0


GROW = """{
    size_t old = xop->fifo_size;
    xop->fifo_size *= 2;
    for (int i = 0; i < xop->cluster.nchains; i++) {
        hammer2_xop_fifo_t *queue = &xop->collect[i];
        /* each queue */
        queue->array = realloc(queue->array, 2 * old * sizeof(void *));
        queue->errors = realloc(queue->errors, 2 * old * sizeof(int));
        for (size_t k = 0; k < old; k++) {
            queue->array[old + k] = queue->array[k];
            queue->errors[old + k] = queue->errors[k];
        }
    }
}"""


@pytest.mark.long
@pytest.mark.parametrize(
    ("edits", "options", "status"),
    [
        ([], COLLECT_ONLY, 0),
        ([("/* each queue */", "if (i != clindex) continue;")], COLLECT_ONLY, 1),
        ([("/* each queue */", "if (i != clindex) continue;")], (*SYNCHRONOUS, "--properties-only"), 1),
        ([("= queue->array[k]", "= NULL")], COLLECT_ONLY, 1),
        ([("= queue->array[k]", "= NULL")], SYNCHRONOUS, 0),
    ],
    ids=["right", "one grows", "one grows, synchronous", "wrapped entries stay", "nothing wraps, synchronous"],
)
def test_growing_queues_grow_on_every_node(edits, options, status, monkeypatch):
    monkeypatch.setenv("ASAN_OPTIONS", "detect_leaks=0:symbolize=0")
    build(
        ("*array[HAMMER2_XOPFIFO]", "**array"),
        ("errors[HAMMER2_XOPFIFO]", "*errors"),
        ("past_max;", "past_max, fifo_size;"),
        ("& HAMMER2_XOPFIFO_MASK", "& (xop->fifo_size - 1)"),
        ("== HAMMER2_XOPFIFO)", "== xop->fifo_size)"),
        ('tsleep(xop, 0, "feed", 0);', GROW),
        *edits,
        files=("-DH2P_GROWING_QUEUES", "-fsanitize=address", *EXAMPLE),
    )
    assert conform(*options)["status"] == status


NO_COUNTS = ("#define H2P_REFS(chain) ((chain)->refs)", "")


def test_omitted_reference_counts_are_undecided_until_accepted():
    build()
    assert "reference counts" not in str(conform(*QUICK)["restrictions"])
    header = Path("hammer2_vote.h")
    header.write_text(
        header.read_text().replace("if (i < h2v_references.collects)", "if (!i && h2v_references.collects)")
    )
    build()
    assert "no reference counts in " in str(conform(*QUICK)["restrictions"])
    build(LEAK, NO_COUNTS)
    assert conform(*QUICK)["status"] == 3
    accepted = ("--semantics", "upstream", "--accept", "no-reference-counts")
    result = run("conform", *QUICK, *accepted, "--junit", "report.xml", "--", "./port")
    assert result.exit_code == 0
    assert "no reference counts" in result.stdout.splitlines()[-1]
    assert "no reference counts" in Path("report.xml").read_text()
    assert "reference counts" not in str(conform(*QUICK, "--decision", "check")["restrictions"])


@pytest.mark.parametrize("options", [(), ("--properties-only",)])
def test_a_leak_is_not_fixed_by_omitted_counts(options):
    build(LEAK)
    assert conform(*QUICK, "--decision", "collect", *options)["status"] == 1
    build(NO_COUNTS)
    assert run("replay", "divergences", "--", "./port").exit_code == 3


def test_another_bug_is_fixed_despite_omitted_counts():
    build(ROUNDING)
    assert conform(*QUICK, "--decision", "collect", "--properties-only")["status"] == 1
    build(ROUNDING[::-1], NO_COUNTS)
    result = run("replay", "divergences", "--", "./port")
    assert result.exit_code == 0
    assert "no reference counts" in result.stdout.splitlines()[-1]


def test_advice_for_a_profile_that_fails_too_is_omitted():
    build(LEAK)
    result = run("conform", "--decision", "collect", "--examples", "5", "--", "./port")
    assert result.exit_code == 1
    assert "--profile synchronous" not in result.stdout


@pytest.mark.parametrize("mode", [(), ("--properties-only",), ("--semantics", "auto")])
def test_a_crash_hides_no_earlier_failure(mode):
    entry = "\tfifo->wi++;\n"
    build(LEAK, (entry, f"{entry}\tif (clindex > 0 && fifo->wi > 8)\n\t\tabort();\n"))
    report = conform(*QUICK, "--decision", "collect", *mode)
    assert {divergence["standing"] for divergence in report["divergences"]} == {"differs", "misbehaved"}
    assert len([*Path("divergences").iterdir()]) > 1
    assert "holds" not in report["properties"].values()
