"""``check HISTORY``: formats, errors, limits and the timeline."""

import gzip
import html
import json
import os
import re
import shlex
import shutil
import subprocess
import tarfile
from pathlib import Path

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_oracle.history import checker, read_history
from hammer2_oracle.history.model import FUNCTIONS
from hammer2_oracle.history.simulation import simulate
from tests.support.toolchain_kit import needs

MARKUP = '"><script>alert(1)</script>\x1b'


def event(process, kind, f, value=None):
    return {"process": process, "type": kind, "f": f, "key": "k", "value": value}


def lines(*events):
    return "".join(json.dumps(event) + "\n" for event in events)


def run(text, *options):
    return CliRunner().invoke(main, ["check", "-", *map(str, options)], input=text)


STALE = [
    event(0, "invoke", "write", 1),
    event(0, "ok", "write", 1),
    event("nemesis", "info", "partition", MARKUP),
    event(1, "invoke", "read"),
    event(1, "ok", "read"),
]
EDN = """{:process 0, :type :invoke, :f :write, :value [7 1], :time 10, :index 0}
{:process 0, :type :ok, :f :write, :value [7 1]}
{:process :nemesis, :type :info, :f :start, :value [:isolated {"n1" #{"n2" "}"}}]}
{:process 1, :type :invoke, :f :read, :value [7 nil], :client #object[a.Client$fn 0x1a2b "c"]}
{:process 1, :type :ok, :f :read, :value [7 nil]}
"""
FORMS = {
    "lines": lines(*STALE),
    "array": json.dumps(STALE, indent=2, sort_keys=True),
    "packed": gzip.compress(lines(*STALE).encode("utf-16")),
    "edn": EDN,
    "edn vector": "; a comment\n[" + EDN.replace(", ", "\n ") + "]",
    "edn records": EDN.replace("{:process", "#jepsen.history.Op{:process"),
    "edn register": re.sub(r"\[7 (\w+)\]", r"\1", EDN),
}


@pytest.mark.parametrize("form", FORMS)
def test_each_form_gives_the_same_explanation(form):
    result = run(FORMS[form], "--json")
    (report,) = json.loads(result.stdout)["histories"]
    assert (result.exit_code, report["faults"], report["violation"]["possible"]) == (1, 1, [1])
    assert run(lines(*report["violation"]["reduced"])).exit_code == 1


MALFORMED = {
    "has not completed its write of line 1": lines(STALE[0]),
    "no operation in progress": lines(STALE[-1]),
    "expected the same f": lines(event(0, "ok", "write", 2)),
    'on key "k"': lines(STALE[1] | {"key": "other"}),
    'f is "add"': lines(event(1, "invoke", "add")),
    'type is "done"': lines(event(0, "done", "write")),
    "[expected, new]": lines(event(1, "invoke", "cas", 1)),
    "the value is true": lines(event(1, "invoke", "write", value=True)),
    "process is []": lines(event([], "invoke", "read")),
    "type is missing": '{"process": 0}',
    "key is missing": '{"process": 1, "type": "invoke", "f": "read"}',
    "appears twice": '{"process": 0, "process": 1}',
    "truncated": '{"process": 0',
    "not closed": "{:process 0",
    "invalid EDN": "{:process}",
}


@pytest.mark.parametrize("cause", MALFORMED)
def test_a_malformed_history_gets_its_line_and_cause(cause):
    first = (EDN if MALFORMED[cause].startswith("{:") else FORMS["lines"]).splitlines()[0]
    result = run(f"{first}\n{MALFORMED[cause]}")
    assert (result.exit_code, result.stderr.count("\n")) == (2, 1)
    assert re.search(f"input:2: .*{re.escape(cause)}", result.stderr)


def test_a_failed_cas_follows_the_convention_of_the_format():
    events = [*STALE[:2], event(0, "invoke", "cas", [1, 2]), event(0, "fail", "cas", [1, 2])]
    events += [event(0, kind, "read", 1) for kind in ("invoke", "ok")]
    edn = re.sub(r'"(\w+)":?', r":\1", lines(*events))
    assert (run(lines(*events)).exit_code, run(lines(*events), "--failed-cas=ignored").exit_code) == (1, 0)
    assert (run(edn).exit_code, run(edn, "--failed-cas=compared").exit_code) == (0, 1)


def test_an_edn_get_returns_the_empty_string_for_an_absent_key():
    edn = '{:process 0 :type :invoke :f :get :key "a"} {:process 0 :type :ok :f :get :key "a" :value ""}'
    assert (run(edn, "--accept=unanswered").exit_code, run(edn.replace("get", "read")).exit_code) == (0, 1)


def sequential(*operations):
    return lines(*(event(0, kind, f, value) for f, value in operations for kind in ("invoke", "ok")))


@pytest.mark.parametrize(
    ("operations", "initial"),
    [
        ([("read", 0), ("write", 6), ("read", 6)], 0),
        ([("cas", [-1, 1]), ("read", 1)], -1),
        ([("read", "0")], "0"),
        ([("read", "")], ""),
        ([("append", "b"), ("append", "c"), ("read", "it's abc")], "it's a"),
    ],
)
def test_a_missing_initial_value_is_named_with_the_option_that_works(operations, initial):
    result = run(text := sequential(*operations))
    (option,) = shlex.split(re.search("If so, pass (.*)", result.stdout)[1])
    fitting = run(text, option, "--accept=unanswered")
    assert (result.exit_code, fitting.exit_code, run(text, "--initial=other").exit_code) == (1, 0, 1)
    assert json.loads(run(text, "--json").stdout)["histories"][0]["fitting_initial"] == [initial]


@pytest.mark.parametrize("end_of_the_read", ["", "b", "ab"])
def test_a_long_common_start_of_the_possible_values_is_cut(end_of_the_read):
    start = "x" * 40
    result = run(sequential(("write", f"{start}c"), ("read", start + end_of_the_read)))
    assert f'Possible values: "...{start[:10]}c"' in result.stdout


def test_no_initial_value_excuses_a_stale_read():
    stale = sequential(("read", 0), ("write", 6), ("read", 0))
    assert "starts at" not in run(stale).stdout
    result = run(stale, "--initial", 0)
    assert "Possible values: 6" in result.stdout
    assert result.stdout.endswith("check --initial=0 -\n")


@pytest.mark.parametrize(("option", "status"), [("a", 0), (":a", 0), ('"a"', 0), ("nil", 1), ("1.5", 2), ("[1]", 2)])
def test_the_initial_value_is_written_as_in_a_history(option, status):
    assert run(sequential(("read", "a")), "--initial", option, "--accept=unanswered").exit_code == status


def test_a_recorded_history_is_read_back_unchanged(tmp_path):
    history = simulate(1, 100, functions=FUNCTIONS, keys=3, timeouts=0.1)
    history.fault("pause", "n1")
    history.invoke("refused", "cas", "k", (1, 2))
    history.complete("refused", "fail")
    history.invoke("unfinished", "remove", "k")
    (tmp_path / "h").write_text(lines(*history.events()))
    assert read_history(tmp_path / "h") == history


def test_the_time_limit_is_undecided():
    result = run(lines(*STALE), "--time-limit=1e-9")
    assert result.exit_code == 3
    assert "time limit of 1e-09 CPU seconds" in result.stdout


@pytest.mark.parametrize(("phase", "status"), [("obstacle", 3), ("first_unplaceable", 1)])
def test_an_interrupt_keeps_the_verdict_so_far(monkeypatch, phase, status):
    def interrupt(*_):
        raise KeyboardInterrupt

    monkeypatch.setattr(checker, phase, interrupt)
    assert run(lines(*STALE)).exit_code == status


def test_histories_mix_with_other_records_and_inputs_are_not_overwritten(tmp_path):
    (file := tmp_path / "vector").write_text(
        '{"k":"a","m":2,"f":516,"p":0,"s":[[8,2,0]],"o":"ok","F":0,"e":0,"g":13060}'
    )
    assert run(lines(*STALE), file, "--html", file).exit_code == 2
    report = json.loads(run(lines(*STALE), file, "--json", "--records=2").stdout)
    assert [report[key] for key in ("records", "agreed", "diverged", "status")] == [2, 1, 1, 1]


@pytest.mark.slow
def test_the_public_histories_get_their_verdicts(tmp_path):
    if not (directory := os.environ.get("HAMMER2_HISTORIES")):
        pytest.skip("HAMMER2_HISTORIES does not name a directory with public.tar.xz, which is not distributed")
    with tarfile.open(Path(directory, "public.tar.xz")) as archive:
        archive.extractall(tmp_path, filter="data")
    expected = json.loads((tmp_path / "expected.json").read_text())
    result = CliRunner().invoke(
        main, ["check", "--json", "--max-divergences=0", *(str(tmp_path / name) for name in expected)]
    )
    reports = json.loads(result.stdout)["histories"]
    assert {Path(report["file"]).name: report["linearizable"] for report in reports} == expected
    for violation in [report["violation"] for report in reports if not report["linearizable"]]:
        assert violation["possible"]
        assert run(lines(*violation["reduced"])).exit_code == 1


PROBE = """<script>
const last = selector => [...document.querySelectorAll(selector)].at(-1), box = it => last(it).getBoundingClientRect();
last("button.fault").click();
document.title = JSON.stringify({
  fits: document.documentElement.scrollWidth <= innerWidth,
  visible: 0 < box(".culprit").left && box(".culprit").left < innerWidth,
  ordered: box("[title*='write 1 '][title^='key k,']").right < box(".marker").left
    && box(".marker").left < box(".culprit").left,
  rows: last(".chart").children.length, scripts: document.scripts.length, detail: last("#detail").textContent});
</script>"""


@pytest.mark.slow
@pytest.mark.parametrize("width", [390, 1200])
def test_the_timeline_in_a_browser(tmp_path, width):
    needs("chromium")
    page = tmp_path / "page.html"
    assert run(lines(*simulate(1, 50, 3).events(), *STALE), "--html", page).exit_code == 1
    page.write_text(page.read_text().replace("</body>", f"{PROBE}</body>"))
    options = [
        "--headless",
        "--no-sandbox",
        "--disable-gpu",
        f"--window-size={width},900",
        f"--user-data-dir={tmp_path}",
    ]
    shown = subprocess.run(
        [shutil.which("chromium"), *options, "--dump-dom", page.as_uri()], capture_output=True, text=True, check=True
    )
    found = json.loads(html.unescape(re.search("<title>(.*)</title>", shown.stdout)[1]))
    assert found.pop("detail") == rf"line 103: partition {MARKUP[:-1]}\x1b"
    assert found == {"fits": True, "visible": True, "ordered": True, "rows": 4, "scripts": 2}
