"""Separate commands lose no write: a store's directory remembers what they have seen, and what was acknowledged."""

import shutil
import stat
from pathlib import Path

import pytest

import hammer2_cluster as h2
from hammer2_cluster.store.api.storage import records
from hammer2_cluster.store.api.storage.directory import Directory
from tests.support.soft_kit import files_of
from tests.support.store_command_kit import good, refused, run

pytestmark = pytest.mark.slow

SOFT = "--soft=1"


def put(store, content, *options):
    assert run("put", store, "-", "file", *options, stdin=content).exit_code == 0


def contents(store):
    with h2.open(store, read_only=True) as cluster:
        return sorted(files_of(cluster).values())


@pytest.fixture
def laptop(tmp_path):
    good("init", tmp_path, "--masters=1", "--soft-masters=1", "--size=1M")
    put(tmp_path, b"old")
    good("merge", tmp_path)
    return tmp_path


@pytest.mark.parametrize("reads", ["never", "before", "after", "into a full device"])
@pytest.mark.parametrize("removes", [False, True])
def test_a_soft_write_replaces_only_what_was_read(laptop, reads, removes):
    if reads == "before":
        good("get", laptop, "file", SOFT)
    put(laptop, b"theirs")
    good("resync", laptop)
    if reads == "after":
        good("get", laptop, "file", SOFT)
    elif reads == "into a full device" and Path("/dev/full").exists():
        refused("get", laptop, "file", "/dev/full", SOFT)
    good("rm", laptop, "file", SOFT) if removes else put(laptop, b"mine", SOFT)
    assert ("conflict" in run("merge", laptop).stderr) == (reads != "after")
    assert contents(laptop) == [b"mine"] * (not removes) + [b"theirs"] * (reads != "after")


def test_ordinary_offline_edits_have_no_conflict(laptop):
    with h2.open(laptop, auto_resync=False) as program:
        program.soft(1).get("file")
    for edit in (b"1", b"2"):
        put(laptop, b"draft", SOFT)
        put(laptop, edit, SOFT)
        good("merge", laptop)
        assert contents(laptop) == [edit]
    good("rm", laptop, "file")
    good("merge", laptop)
    refused("get", laptop, "file", SOFT)
    put(laptop, b"new", SOFT)
    good("merge", laptop)
    assert contents(laptop) == [b"new"]
    assert {stat.S_IMODE((laptop / name).stat().st_mode) for name in ("seen", "receipt")} == {0o600}


def test_a_full_table_forgets_and_never_confuses_names(laptop, monkeypatch):
    monkeypatch.setattr(records, "_BUCKETS", 1)
    media = Directory(laptop)
    seen = records.SeenFile(media, 1)
    digests = {b"%d" % number: b"%16d" % number for number in range(200)}
    for name, digest in digests.items():
        seen.set(name, digest)
    kept = {name: digest for name in digests if (digest := seen.get(name))}
    assert (len(kept), kept.items() <= digests.items()) == (128, True)
    assert not any(map(records.SeenFile(media, 2).get, digests))


def test_records_that_cannot_be_written_cost_no_write(laptop):
    for name in ("seen", "receipt"):
        (laptop / name).unlink(missing_ok=True)
        (laptop / name).mkdir()
    good("get", laptop, "file", SOFT)
    put(laptop, b"mine", SOFT)
    result = run("merge", laptop)
    assert (result.exit_code, "receipt" in result.stderr, contents(laptop)) == (0, True, [b"mine", b"old"])


def test_only_rescue_reads_a_master_without_its_newest_headers(tmp_path):
    good("init", tmp_path, "--masters=1", "--size=1M")
    put(tmp_path, b"old")
    put(tmp_path, b"new")
    (tmp_path / "receipt").unlink()
    with (tmp_path / "0.img").open("r+b") as image:
        generations = [int.from_bytes(image.read(4096)[0x18:0x20], "little") for _ in range(4)]
        image.seek(generations.index(max(generations)) * 4096)
        image.write(bytes(8192))
    assert "rescue" in refused("get", tmp_path, "file")
    assert "rescue" in refused("ls", tmp_path, "--json")
    assert not h2.status(tmp_path).readable
    with pytest.raises(h2.StoreError, match="rescue"):
        h2.rescue(tmp_path / "0.img", older_copies=False)
    rescued = run("rescue", tmp_path, "0", "file")
    assert (rescued.exit_code, rescued.stdout, "volume header" in rescued.stderr) == (0, "old", True)


@pytest.fixture
def rolled_back(tmp_path):
    """Master 0 is restored, master 1 has missed the last write, and master 2 is away."""
    store = tmp_path / "store"
    good("init", store, "--size=1M")
    put(store, b"old")
    shutil.copytree(store, tmp_path / "backup")
    (store / "1.img").unlink()
    put(store, b"new")
    (store / "2.img").rename(tmp_path / "2.img")
    for name in ("0.img", "1.img"):
        shutil.copy(tmp_path / "backup" / name, store)
    return store


@pytest.mark.parametrize("way_on", ["the master returns", "the receipt is removed", "all masters are restored"])
def test_one_restored_image_rolls_back_no_acknowledged_write(rolled_back, tmp_path, way_on):
    for command in (["get", "file"], ["ls"], ["put", "-", "other"], ["resync"], ["replace", "2"]):
        assert "receipt" in refused(command[0], rolled_back, *command[1:])
    assert not h2.status(rolled_back).readable
    if way_on == "the master returns":
        shutil.copy(tmp_path / "2.img", rolled_back)
    elif way_on == "the receipt is removed":
        (rolled_back / "receipt").unlink()
    else:
        shutil.copy(tmp_path / "backup/2.img", rolled_back)
        assert "restored" in run("ls", rolled_back).stderr
        (rolled_back / "2.img").unlink()
    assert contents(rolled_back) == [b"new" if way_on == "the master returns" else b"old"]


def test_the_second_history_of_another_client_is_refused(rolled_back):
    receipt = (rolled_back / "receipt").rename(rolled_back / "aside")
    for content in (b"fork", b"later"):
        put(rolled_back, content)
    receipt.replace(rolled_back / "receipt")
    assert "receipt" in refused("get", rolled_back, "file")
    assert "receipt" in h2.status(rolled_back).conflict


def test_the_restored_image_of_a_single_master_is_refused(laptop):
    backup = (laptop / "0.img").read_bytes()
    put(laptop, b"new")
    (laptop / "0.img").write_bytes(backup)
    assert "receipt" in refused("get", laptop, "file")


@pytest.mark.parametrize("kind", ["empty", "torn", "of another store"])
def test_an_invalid_receipt_stops_nothing(laptop, tmp_path, kind):
    good("init", tmp_path / "other", "--masters=1", "--size=1M")
    for _ in range(4):
        put(tmp_path / "other", b"")
    own, other = ((store / "receipt").read_bytes() for store in (laptop, tmp_path / "other"))
    (laptop / "receipt").write_bytes({"empty": b"", "torn": own[:16] + other[16:]}.get(kind, other))
    assert good("get", laptop, "file") == b"old"
