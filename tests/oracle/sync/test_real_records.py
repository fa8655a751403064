"""The disk and the create that fails halfway, beside records of the whole filesystem."""

import json
import lzma

import jsonschema
import pytest
from click.testing import CliRunner

from hammer2_cluster.upstream.sync.thread import synchronize
from hammer2_models.upstream.sync.assumptions import assumed
from hammer2_models.upstream.sync.findings import THREE_PATCHES
from hammer2_models.upstream.sync.repairs import parse
from hammer2_models.upstream.sync.runs import DATA, DIRENT, Case, Event, Tree
from hammer2_models.upstream.vote.constants import INODE, MASTER, SLAVE
from hammer2_oracle import schemas
from hammer2_oracle.cli import main
from hammer2_oracle.selfcheck.verify.steps import STEP_3
from hammer2_oracle.sync import kind
from hammer2_proofs.upstream.sync.evaluation import history_of
from hammer2_proofs.upstream.sync.worlds import ALL, Bounds, worlds
from tests.support.marks import first_in_ci
from tests.support.paths import ROOT

RECORDS = ROOT / "data/real/records"
PATCHED = ("--decision", "sync", "--semantics", STEP_3)
FILE = Tree(key=2, tid=3, children=(Tree(DATA, 0, 16, tid=3, value=7),))
ENTRY = Tree(DIRENT, 8, tid=2, bytes=0, target=2)
NEW_FILE = Case(1, (MASTER, SLAVE), 1, (Tree(tid=3, children=(FILE, ENTRY)), Tree(tid=1)), ((1, 0),), on_disk=True)


def load(name):
    with lzma.open(RECORDS / f"real-{name}-public.jsonl.xz") as lines:
        return [json.loads(line) for line in lines]


def without(record, field):
    return {key: value for key, value in record.items() if key != field}


@pytest.fixture
def check(tmp_path):
    def run(records, *options):
        file = tmp_path / "runs.jsonl"
        file.write_text("".join(json.dumps(record) + "\n" for record in records))
        return CliRunner().invoke(main, ["check", *options, str(file)])

    return run


@pytest.mark.slow
def test_a_disk_is_predicted_and_a_correct_replica_is_not(check):
    assert check(load("disk")[::5], *PATCHED, "--accept=no-log").exit_code == 0
    assert check(load("cured")[:5], *PATCHED).exit_code == 1
    for wrong in ({"log": []}, {"end": "hang"}, {"passes": 0}):
        assert check([load("disk")[0] | wrong], *PATCHED).exit_code == 1


def test_a_run_without_a_log_is_bounded(check, monkeypatch):
    monkeypatch.setattr(kind, "MAX_UNLOGGED", 2)
    assert check(load("disk")[:1]).exit_code == 3


@pytest.mark.slow
@pytest.mark.parametrize("name", first_in_ci("upstream", "step3", "disk", "cured"))
def test_the_properties_pass_exactly_the_correct_replicas(check, name):
    truth = json.loads((RECORDS / "truth-public.json").read_text())
    wrong = [] if name == "cured" else truth[name]["wrong_replica_ids"]
    assert [record["id"] for record in load(name) if check([record], "--properties-only").exit_code] == wrong


def test_the_properties_find_s17_at_a_later_child(check):
    result = check([json.loads((RECORDS / "fifth-child.jsonl").read_text())], "--properties-only")
    assert "an_equal_tid_means_equal_contents" in result.stdout


def test_the_real_crash_after_step_3_needs_a_create_that_fails_halfway(check):
    crash = json.loads((RECORDS / "full-step3.json").read_text())
    forms = [crash, crash | {"halfway": True}, crash | {"halfway": False}]
    assert [check([record], *PATCHED, "--accept=no-tree").exit_code for record in forms] == [0, 0, 1]
    assert check([crash], *PATCHED, "--accept=no-log").exit_code == 3
    assert "the_thread_never_panics" in check([crash], "--properties-only").stdout


@pytest.mark.slow
@pytest.mark.parametrize("name", ["disk", "step3"])
def test_the_schema_and_the_reader_require_the_same_fields(check, name):
    validator = jsonschema.Draft202012Validator(json.loads(schemas.text_of("sync-record")))
    record = min(load(name), key=lambda record: len(str(record)))
    for field in record:
        is_optional = field in ("id", "k")
        assert validator.is_valid(without(record, field)) == is_optional
        assert check([without(record, field)], "--accept=known-defects", "--accept=no-log").exit_code == (
            0 if is_optional else 2
        )


@pytest.mark.slow
def test_a_pass_stores_the_root_and_its_entries_but_no_inode():
    shapes = tuple(pair for pair in ALL if "last entry" not in pair)  # S15 fails the pass at the largest key
    for case in worlds(Bounds(1, 1, shapes, 0, 0, mounted=True)):
        if not assumed(history_of(case, THREE_PATCHES)):
            continue  # an inode and a block with overlapping keys
        master, slave = case.nodes
        old = {child.key: child for child in slave.children}
        expected = [old.get(child.key) if child.type == INODE else child for child in master.children]
        disk = synchronize(case, THREE_PATCHES).tree
        assert (disk.tid, disk.attr, disk.children) == (master.tid, master.attr, tuple(filter(None, expected)))


def test_a_write_of_the_front_end_saves_a_copied_file():
    block = Tree(DATA, 1 << 16, 16, tid=9)
    write = Event("write", 8, (0, 1), path=(2,), key=block.key, tid=9, chain=block)
    file, _ = synchronize(NEW_FILE._replace(events=(write,), passes=2)).tree.children
    assert file.children == (*FILE.children, block)


def test_a_crash_leaves_the_disk_of_the_last_sync():
    full = NEW_FILE._replace(refuse=(0,), halfway=True)
    assert synchronize(full, THREE_PATCHES)[1:] == ("crash", Tree(tid=1))
    assert synchronize(full._replace(events=(Event("flush", 2),)), THREE_PATCHES).tree == Tree(tid=2, children=(ENTRY,))


def test_a_block_that_was_not_allocated_is_missing_under_the_masters_tid():
    full = NEW_FILE._replace(refuse=(4,), halfway=True)
    assert synchronize(full, parse("+deep_flush")).tree == Tree(tid=3, children=(FILE._replace(children=()), ENTRY))
    in_memory, _ = synchronize(full._replace(on_disk=False)).tree.children
    assert in_memory.children == (Tree(DATA, 0, 16, tid=0),)


def test_an_omitted_log_is_a_restriction(check):
    records = load("disk")[:2]
    assert check(records, *PATCHED, "--accept=no-tree").exit_code == 3
    result = check(records, *PATCHED, "--accept=no-log")
    assert (result.exit_code, result.stdout.splitlines()[-1].count("the log is not compared")) == (0, 1)
