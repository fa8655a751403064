"""check, resolve, prove and findings for the vote, and the page of findings."""

import json
import lzma
import re
import shlex
import textwrap
from itertools import islice

import pytest
from click.testing import CliRunner

from hammer2_models.upstream.vote.findings import FINDINGS
from hammer2_models.upstream.vote.repairs import UPSTREAM, parse
from hammer2_oracle.cli import main
from hammer2_oracle.vote.kind import CHECK, COLLECT
from hammer2_proofs.support.paths import DATA
from hammer2_proofs.upstream.vote.evaluation import violated
from tests.support.paths import ROOT

FILES = {name: DATA / "golden" / f"{name}-public.jsonl.xz" for name in ("check", "collect")}
PAGE = ROOT / "docs/reference/vote-findings.md"


def run(*words, text=None):
    return CliRunner().invoke(main, list(map(str, words)), input=text)


def sample(name):
    with lzma.open(FILES[name]) as file:
        return json.loads(next(islice(file, 11998 if name == "check" else 0, None)))


@pytest.mark.long
@pytest.mark.parametrize(("name", "count"), [("check", 154_007), ("collect", 12_000)])
def test_all_recordings_agree(name, count):
    result = json.loads(run("check", "--json", "--semantics", "upstream", FILES[name]).stdout)
    assert [result[key] for key in ("decision", "records", "agreed", "status")] == [name, count, count, 0]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "key"), [*(("check", k) for k in "rceFXigD"), *(("collect", k) for k in ["key", *"rFiegDn"])]
)
def test_an_edit_of_any_output_diverges(name, key):
    record = sample(name)
    output = record if name == "check" else record["ev"][-1][2]
    old = output[key]
    output[key] = "OK" if isinstance(old, str) else [byte ^ 1 for byte in old] if key == "i" else (old or 0) ^ 1
    result = run("check", "-", text=json.dumps(record))
    assert result.exit_code == 1
    assert "0 agreed, 1 diverged" in result.stdout
    assert name == "check" or f"    event {len(record['ev']) - 1}  " in result.stdout


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "change", "field"),
    [
        ("check", {"q": 2**64}, "q"),
        ("check", {"s": [[6, 0, 0, 1]]}, "s[0]"),
        ("check", {"s": [[6] * 11]}, "s[0]"),
        ("check", {"s": [[6, 0, 0, 1, 0, 1, 0, 2**64, 0, 0]]}, "s[0][7]"),
        ("check", {"s": [[6, 0, 0]] * 9}, "s"),
        ("collect", {"ev": [["done", 1]]}, "ev[0][1]"),
        ("collect", {"ev": [["sleep", 0]]}, "ev[0][0]"),
        ("collect", {"ev": [["collect", 1]]}, "ev[0]"),
        ("collect", {"m": None}, "m"),
    ],
)
def test_a_malformed_record_gets_one_line(name, change, field):
    result = run("check", "-", text=json.dumps(sample(name) | change))
    [line] = result.stderr.splitlines()
    assert result.exit_code == 2
    assert f"standard input:1: {field}: " in line


@pytest.mark.slow
@pytest.mark.parametrize(
    ("command", "status"),
    [
        ("check --decision check -", 3),
        ("check --decision check --semantics upstream -", 0),
        ("check --semantics repaired -", 1),
        ("check --semantics +clear_flags --decision check -", 1),
        ("check --decision collect -", 2),
        ("check --semantics +majority_tid -", 2),
        ("check --decision check --vectors .", 2),
        ("resolve --decision check --no-pfs --json master:1", 0),
        ("resolve --decision check --nmasters 1 master:soon", 2),
        ("resolve --decision check --nmasters 256", 2),
        ("resolve --decision check --nmasters 1 --prior 0 master:1", 2),
        ("resolve --decision collect --nmasters 1 master 1:done", 2),
        ("prove --decision check 'no_quorum, 2'", 0),
        ("prove --decision check --semantics upstream 'no_quorum, 2'", 1),
        ("prove --decision check nothing", 2),
        ("prove --decision check --mutation", 2),
        ("prove --decision collect --semantics -done_ends terminates", 1),
        ("prove --decision collect --solver z3", 2),
        ("findings q1", 0),
        ("findings --decision collect --json", 0),
        ("findings --decision check F01", 2),
    ],
)
def test_decision_selects_the_function(command, status):
    result = run(*shlex.split(command), text=json.dumps(sample("check")))
    assert (result.exit_code, len(result.stderr.splitlines())) == (status, status == 2)


def test_the_page_shows_the_real_titles_and_counterexamples():
    text = PAGE.read_text()
    assert dict(re.findall(r"(?m)^### (Q\d+): (.*)", text)) == {
        number: finding.title for number, finding in FINDINGS.items()
    }
    shown = re.findall(r"    \$ hammer2-cluster (.*)\n((?:    .*\n)+)", text)
    assert len(shown) >= len(FINDINGS)
    for command, output in shown:
        assert run(*shlex.split(command)).stdout == textwrap.dedent(output)


@pytest.mark.slow
def test_the_cited_recordings_show_the_findings(monkeypatch):
    monkeypatch.setattr(
        "hammer2_proofs.upstream.vote.evaluation.assumed", lambda _: True
    )  # nmasters is too low in the run for Q11
    texts = {name: lzma.decompress(path.read_bytes()) for name, path in FILES.items()}
    for finding, section in zip(FINDINGS.values(), sorted(PAGE.read_text().split("\n### Q")[1:]), strict=True):
        name, number = re.search(r"Recorded:\*\* (check|collect) id (\d+)", section).groups()
        line = re.search(rb'\{"id":%b,.*' % number.encode(), texts[name])[0]
        case = (CHECK if name == "check" else COLLECT).decode(line).case()
        assert finding.examples.keys() & (violated(case, UPSTREAM) - violated(case, parse(f"+{finding.repair}")))


def test_the_heading_gives_the_quorum_of_the_semantics():
    words = ["resolve", "--semantics", "repaired", "--decision", "check", "--nmasters", "1", "master:1", "master:2"]
    assert "quorum 2 of 2, although nmasters is 1" in CliRunner().invoke(main, words).stdout
