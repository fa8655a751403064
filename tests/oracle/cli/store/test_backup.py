"""The recipes of the page on backups, as they are printed there, beside a writer."""

import itertools
import json
import os
import re
import runpy
import shutil
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from random import Random

import pytest

import hammer2_cluster as h2
from hammer2_cluster.store.network.faults import Faults
from tests.support.marks import needs_seek_hole
from tests.support.network_kit import serving
from tests.support.paths import ROOT
from tests.support.store_command_kit import COMMAND, good, run

PAGE = (ROOT / "docs" / "how-to" / "back-up-a-store.md").read_text()
[SCRIPT] = re.findall(r"(?s)```python\n(.*?)```", PAGE)
BACK_UP, RESTORE, COPY_IMAGES = re.findall(r"(?s)```sh\n(.*?)```", PAGE)
SIZES = {"empty": 0, "large": 150_000, "odd/../\udcff\n": 3000}


def version(number):
    """Return the files that the writer commits together."""
    random = Random(number)
    return {name: random.randbytes(size) for name, size in SIZES.items()} | {"number": b"%d" % number}


def version_in(path):
    """Return the number of the one version that a store holds."""
    with h2.open(path) as cluster:
        number = int(cluster.get("number"))
        assert {name: cluster.get(name) for name in cluster.names()} == version(number)
    return number


@pytest.fixture
def store(tmp_path):
    (tmp_path / "copy_store.py").write_text(SCRIPT)
    with h2.create(tmp_path / "store", size=4 << 20) as cluster:
        cluster.put_many(version(0))
    return tmp_path / "store"


@pytest.fixture
def copy_store(store):
    return runpy.run_path(str(store.parent / "copy_store.py"))["copy_store"]


@contextmanager
def shell(recipe, directory):
    """Run a recipe during the block. It must succeed."""
    environment = os.environ | {"PATH": f"{COMMAND.parent}{os.pathsep}{os.environ['PATH']}"}
    with subprocess.Popen(["/bin/sh", "-c", recipe], cwd=directory, env=environment) as process:
        yield process
    assert process.returncode == 0


@pytest.mark.slow
def test_served_nodes_are_backed_up_beside_another_client_and_restored(store, tmp_path):
    stop = threading.Event()

    def write(cluster):
        for number in itertools.count(1):
            cluster.put_many(version(number))
            if stop.is_set():
                return number
        raise AssertionError

    with ExitStack() as stack:
        for node in range(3):
            h2.attach(store, node, stack.enter_context(serving(store / f"{node}.img")))
        cluster = stack.enter_context(h2.open(store))
        writer = stack.enter_context(ThreadPoolExecutor(1)).submit(write, cluster)
        stack.callback(stop.set)
        with shell(BACK_UP, tmp_path):
            pass
        stop.set()
        last = writer.result()
        assert cluster.snapshots() == []
    with shell(RESTORE, tmp_path):
        pass
    assert version_in(tmp_path / "restored") == version_in(tmp_path / "backup") <= last


def test_an_earlier_backup_is_not_mistaken_for_a_new_one(tmp_path):
    (tmp_path / "backup").mkdir()
    result = subprocess.run(["/bin/sh", "-c", BACK_UP], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert (result.returncode, result.stderr) == (1, "backup exists; move it away first\n")
    assert [path.name for path in tmp_path.rglob("*")] == ["backup"]


@pytest.mark.slow
def test_writes_between_all_steps_do_not_reach_the_backup(store, tmp_path, copy_store, monkeypatch):
    numbers = itertools.count(1)
    with h2.open(store) as source, h2.create(tmp_path / "backup", masters=1) as target:

        def after_a_write(read):
            def step(*arguments, **options):
                source.put_many(version(next(numbers)))
                source.rename("large", "renamed")
                return read(*arguments, **options)

            return step

        monkeypatch.setattr(source, "listing", after_a_write(source.listing))
        monkeypatch.setattr(source, "download", after_a_write(source.download))
        copy_store(source, target)
        assert source.snapshots() == []
    assert next(numbers) > len(SIZES)
    assert version_in(tmp_path / "backup") == 0


@pytest.mark.slow
def test_a_backup_that_fails_says_so_and_leaves_no_snapshot(store, copy_store):
    with h2.open(store) as source, h2.create(masters=1, size=1 << 19) as target:
        source.put("too large", bytes(range(256)) * 4000)
        with pytest.raises(h2.NoSpaceError):
            copy_store(source, target)
        with pytest.raises(ValueError, match="not empty"):
            copy_store(source, target)
        assert source.snapshots() == []


@pytest.mark.slow
@needs_seek_hole
def test_a_sparse_file_stays_sparse(store, copy_store):
    with h2.open(store) as source, h2.create(masters=1, size=1 << 20) as target:
        source.write("empty", 5 << 20, b"x")
        copy_store(source, target)
        assert target.get("empty") == bytes(5 << 20) + b"x"


@pytest.mark.slow
@pytest.mark.usefixtures("store")
@pytest.mark.parametrize("mode", [0o444, 0o644])
def test_a_full_and_damaged_backup_is_restored_as_far_as_possible_and_stays_as_it_is(tmp_path, mode):
    files = {}
    with h2.create(tmp_path / "backup", masters=1, size=1 << 20) as backup, suppress(h2.NoSpaceError):
        for number in itertools.count():
            content = Random(number).randbytes(30_000)
            backup.put(f"file {number}", content)
            files[f"file {number}"] = content
    image = tmp_path / "backup" / "0.img"
    damaged = image.read_bytes().replace(files.pop("file 1"), bytes(30_000))
    image.write_bytes(damaged)
    image.chmod(mode)
    names = [*image.parent.iterdir()]
    with shell(f"{RESTORE.strip()} 2>errors; test $? = 1", tmp_path):
        pass
    assert re.findall(r"file \d+", (tmp_path / "errors").read_text()) == ["file 1"]
    assert (image.read_bytes(), [*image.parent.iterdir()]) == (damaged, names)
    with h2.open(tmp_path / "restored") as restored:
        assert {name: restored.get(name) for name in restored.names()} == files


@pytest.mark.slow
def test_the_copy_of_the_images_waits_for_the_writer(store, tmp_path):
    cluster = h2.open(store)
    with shell(COPY_IMAGES, tmp_path), cluster:
        for number in range(1, 21):
            cluster.put_many(version(number))
        assert not (tmp_path / "images").exists()
    assert version_in(tmp_path / "images") == 20


@pytest.mark.slow
def test_a_restore_from_a_soft_master_includes_its_pending_writes(store, tmp_path):
    with h2.create(tmp_path / "laptop", masters=1, soft_masters=1, size=4 << 20) as cluster:
        cluster.put_many(version(0) | {"removed": b""})
    with h2.open(tmp_path / "laptop", auto_resync=False) as cluster:
        cluster.soft(1).remove("removed")
        for name, content in version(1).items():
            cluster.soft(1).put(name, content)
    h2.create(tmp_path / "restored", size=4 << 20).close()
    runpy.run_path(str(store.parent / "copy_store.py"))["main"](tmp_path / "laptop" / "1.img", tmp_path / "restored")
    assert version_in(tmp_path / "restored") == 1


def test_the_images_of_a_store_with_attached_nodes_are_not_copied(store, tmp_path):
    (store / "1.node").touch()
    with shell(f"{COPY_IMAGES.strip()}; test $? = 1", tmp_path):
        pass
    assert not (tmp_path / "images").exists()


@pytest.mark.parametrize("finder", ["attach", "put", "detach"])
def test_an_image_whose_copy_is_served_is_set_aside_whole(tmp_path, finder):
    store = tmp_path / "store"
    good("init", store, "--masters", "1", "--size", "1M")
    original = (store / "0.img").read_bytes()
    (store / "0.img.leftover").write_bytes(b"a user's file")
    (store / "0.img").rename(tmp_path / "0.img")
    with serving(tmp_path / "0.img") as address:
        attach = ("0", address, "--keys", tmp_path / "keys")
        good("attach", store, *attach)
        (store / "0.img").write_bytes(original)
        assert run(finder, store, *{"attach": attach, "put": ("-", "a"), "detach": ("0",)}[finder]).exit_code == 0
    images = {path.name: path.read_bytes() for path in store.glob("0.img*")}
    assert images == {"0.img.leftover": b"a user's file", "0.img.leftover+": original}


@pytest.mark.parametrize("has_locks", [True, False])
def test_a_served_image_keeps_its_name(tmp_path, monkeypatch, has_locks):
    good("init", tmp_path, "--masters", "1", "--size", "1M")
    if not has_locks:
        monkeypatch.setattr("fcntl.flock", lambda *_: None)
    with serving(tmp_path / "0.img") as address:
        good("attach", tmp_path, "0", address)
        good("put", tmp_path, "-", "a", stdin=b"x")
    good("detach", tmp_path, "0")
    assert good("get", tmp_path, "a") == b"x"


@pytest.mark.slow
@pytest.mark.parametrize("has_two_histories", [False, True])
def test_fsck_tells_a_second_history_from_a_node_that_lags(store, tmp_path, has_two_histories):
    shutil.copytree(store, other := tmp_path / "other")
    for name in ("a", "b"):
        good("put", store, "-", name, stdin=b"first history")
    if has_two_histories:
        good("put", other, "-", "c", stdin=b"second history")
    shutil.copy(other / "2.img", store)
    assert run("fsck", store).exit_code == int(has_two_histories)
    assert bool(json.loads(run("fsck", store, "--json").stdout)["conflict"]) == has_two_histories


@pytest.mark.slow
def test_stores_and_their_copies_are_private_whatever_the_umask(tmp_path, request):
    request.addfinalizer(partial(os.umask, os.umask(0)))
    good("init", store := tmp_path / "store", "--size", "1M")
    good("put", store, "-", "a", stdin=b"secret")
    good("replace", store, "2")
    good("get", store, "a", tmp_path / "got")
    run("rescue", store, "0", "a", tmp_path / "rescued")
    with shell(COPY_IMAGES, tmp_path):
        pass
    with serving(store / "0.img") as address:
        good("attach", tmp_path / "client", "0", address, "--keys", store / "keys")
    good("fail", store, "1", "--how", "write")
    Faults(store / "0.img").note_damage("a block is unreadable")
    assert {"got", "rescued", "images", "0.node", "0.img.damage"} <= {path.name for path in tmp_path.rglob("*")}
    assert [path for path in tmp_path.rglob("*") if path.stat().st_mode & 0o077] == []
