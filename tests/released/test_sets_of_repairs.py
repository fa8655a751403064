"""A file that names its set of repairs keeps its meaning, although a typed `repaired` now has more repairs.

Release 0.9.0 recorded the cases of conform. Release 0.11.0 wrote a few vectors under each name, and the divergences of
ports that differ from that set in one repair.
"""

import json
import lzma
import sys
from pathlib import Path

import pytest

from hammer2_oracle.operations.kind import decode
from hammer2_oracle.operations.replay import check_trace
from hammer2_spec.semantics import ACROSS_CALLS, REPAIRED, parse, parse_stored, repairs_of
from tests.released.test_stored_data import run, unpack
from tests.support.paths import PORTS

RELEASE = Path(__file__).with_name("32d4cb0")
REPAIRS = {name: pinned["repairs"] for name, pinned in json.loads((RELEASE / "sets.json").read_text()).items()}
REPAIRS["repaired-3"] = [
    *REPAIRS["repaired-2"],
    "marked_nodes",
    "kept_unreadable",
    "rejoined_scans",
    "no_soft_fallback",
]


def recordings(name):
    return [decode(line) for line in lzma.decompress((RELEASE / f"{name}.jsonl.xz").read_bytes()).splitlines()]


def switches(name):
    return ",".join(["original", *(f"+{repair}" for repair in REPAIRS[name])])


@pytest.fixture
def written(tmp_path):
    unpack("sets", tmp_path, "ef6ff98")
    return tmp_path


@pytest.mark.parametrize("name", REPAIRS)
def test_a_stored_name_keeps_its_switches(name):
    assert [*repairs_of(parse_stored(name))] == REPAIRS[name]


@pytest.mark.parametrize("name", REPAIRS)
def test_only_repaired_means_more_when_it_is_typed(name):
    assert parse(name) == (REPAIRED if name == "repaired" else parse_stored(name))


def test_a_stored_subtraction_keeps_its_base():
    assert ["fresh_focus", *repairs_of(parse_stored("-fresh_focus"))] == REPAIRS["repaired"]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["repaired", "repaired-2"])
def test_a_set_keeps_its_answers(name):
    semantics = parse_stored(name)
    assert [found for trace in recordings(name) if (found := check_trace(trace, semantics))] == []


@pytest.mark.slow
@pytest.mark.parametrize("repair", [repair for repair in ACROSS_CALLS if repair != "checked_elements"])
def test_the_recordings_show_a_later_repair(repair):
    """The chain layer of that release never failed to write an inserted element."""
    semantics = parse_stored("repaired-2")._replace(**{repair: True})
    assert any(check_trace(trace, semantics) for trace in recordings("repaired-2"))


@pytest.mark.slow
@pytest.mark.parametrize("name", REPAIRS)
def test_the_vectors_keep_their_verdicts_under_their_own_set_alone(written, name):
    vectors = written / name / "vectors"
    run("check", "--vectors", vectors, "--receipt", written / "receipt.jsonl")
    run("check", written / "receipt.jsonl")
    for other in {*REPAIRS} - {name, "seed"}:
        run("check", "--semantics", switches(other), vectors / "traces-accept.jsonl", status=1)


@pytest.mark.slow
@pytest.mark.parametrize("name", REPAIRS)
@pytest.mark.parametrize(
    ("part", "port", "repair"),
    [("resolve", "port.py", "majority_tid"), ("operations", "operations_port.py", "rechecked_write")],
)
def test_a_divergence_fails_the_wrong_port_and_passes_the_right_one(written, name, part, port, repair):
    file = min((written / name / "divergences").glob(f"{part}-*"))
    wrong = f"{switches(name)},{'-' if REPAIRS[name] else '+'}{repair}"
    run("replay", file, "--", sys.executable, PORTS / port, wrong, status=1)
    run("replay", file, "--", sys.executable, PORTS / port, switches(name))
