"""The store deletes an old image only if it has set that image aside itself."""

import errno
import os
import shutil
from contextlib import closing, nullcontext, suppress
from functools import partial
from itertools import count
from pathlib import Path
from random import Random

import pytest

import hammer2_cluster as h2
from hammer2_cluster.core import host
from hammer2_cluster.storage.device.device import DeviceError
from hammer2_cluster.storage.tree import ancestry
from hammer2_cluster.storage.tree.images import retire_image
from hammer2_proofs.store.stateful.simulator.contents import first_contents, first_images
from hammer2_proofs.store.stateful.simulator.deployment import Deployment
from hammer2_proofs.store.stateful.simulator.drives import Fuse
from hammer2_proofs.store.stateful.simulator.process import Process
from hammer2_proofs.store.stateful.simulator.scheduler import Killed
from tests.support.network_kit import serving

pytestmark = pytest.mark.slow

opened = partial(h2.open, auto_resync=False)


@pytest.fixture
def store(tmp_path):
    h2.create(tmp_path / "store", size=1 << 20, masters=1, slaves=1, soft_masters=1).close()
    return tmp_path / "store"


def put(store, name):
    with opened(store) as cluster:
        cluster.put(name, b"")


def resync(store):
    with opened(store) as cluster:
        assert all(report.in_step for report in cluster.resync())


def replace(store, node=1):
    with opened(store) as cluster:
        assert all(report.in_step for report in cluster.replace(node))


def begin_to_replace(store):
    inode = (store / "1.img").stat().st_ino

    def stop(_):
        if (store / "1.img").stat().st_ino != inode:
            raise EOFError

    with opened(store) as cluster, pytest.raises(EOFError):
        cluster.replace(1, progress=stop)


def extras(directory):
    return sorted(path.name for path in directory.glob("?.img.*"))


def names_in(image):
    with h2.rescue(image) as files:
        return files.names()


def refuse_to_open(monkeypatch, file, code):
    status = file.stat()

    def refusing(path, *arguments, real=os.open, **options):
        if Path(path).exists() and os.path.samestat(status, Path(path).stat()):
            raise OSError(code, os.strerror(code))
        return real(path, *arguments, **options)

    monkeypatch.setattr(os, "open", refusing)


@pytest.mark.parametrize("is_served", [False, True])
@pytest.mark.parametrize("kind", ["copy", "pending write", "document", "unreadable"])
def test_a_file_of_the_user_stays_with_a_warning(store, kind, is_served, monkeypatch, caplog):
    image, old = store / "2.img", store / "2.img.old"
    backup = image.read_bytes()
    if kind == "pending write":
        with opened(store) as cluster:
            cluster.soft(2).put("draft", b"last copy")
    image.rename(old)
    image.write_bytes(backup)
    if kind == "document":
        old.write_bytes(b"notes")
    if kind == "unreadable":
        refuse_to_open(monkeypatch, old, errno.EACCES)
    before = old.read_bytes()
    with serving(image) if is_served else nullcontext() as address:
        if is_served:
            h2.attach(store, 2, address)
        resync(store)
        replace(store, 2)
    assert (extras(store), old.read_bytes() == before, str(old) in caplog.text) == ([old.name], True, True)


def test_a_hard_link_of_the_user_keeps_the_image_across_a_replacement(store):
    put(store, "thesis")
    (store / "1.img.old").hardlink_to(store / "1.img")
    resync(store)
    replace(store)
    assert (extras(store), len(names_in(store / "1.img.old"))) == (["1.img.old"], 1)


def test_an_image_that_is_renamed_under_its_server_stays(store):
    with serving(store / "1.img") as address:
        h2.attach(store, 1, address)
        put(store, "thesis")
        resync(store)
        (store / "1.img").rename(store / "1.img.old")
        replace(store)
    assert names_in(store / "1.img.old") == ["thesis"]


@pytest.mark.parametrize(("code", "name"), [(errno.EACCES, "1.img"), (errno.EIO, "1.img.unrecognized")])
def test_replace_keeps_an_image_that_it_cannot_open(store, code, name, monkeypatch):
    before = (store / "1.img").read_bytes()
    refuse_to_open(monkeypatch, store / "1.img", code)
    with pytest.raises(h2.StoreError) if code == errno.EACCES else nullcontext():
        replace(store)
    assert (store / name).read_bytes() == before


def test_the_replacement_of_a_node_that_has_outlasted_the_list_leaves_nothing(store, monkeypatch, caplog):
    monkeypatch.setattr(ancestry, "MAX_SESSIONS", 1)
    put(store, "first")
    resync(store)
    for name in "abc":
        put(store, name)
    with opened(store) as cluster:
        cluster.soft(2).put("draft", b"")
    replace(store)
    assert (extras(store), caplog.text) == ([], "")


def test_a_second_replacement_keeps_both_images_until_it_ends(store):
    begin_to_replace(store)
    with opened(store) as cluster:
        cluster.put("thesis", b"")
        cluster.soft(2).merge()  # fills the slave too, without an audit
    put(store, "later")
    begin_to_replace(store)
    assert [names_in(store / name) for name in ("1.img.old", "1.img.old+")] == [[], ["thesis"]]
    resync(store)
    assert not extras(store)


@pytest.mark.parametrize("change", ["overwritten", "exchanged", "archived", "torn record", "FIFO", "earlier release"])
def test_an_old_image_that_no_longer_fits_a_record_stays(store, change, caplog):
    begin_to_replace(store)
    old, record = store / "1.img.old", store / "1.img.old.owned"
    if change == "overwritten":
        shutil.copy(store / "2.img", old)
        os.utime(old, ns=(0, 1))  # the clock may be coarse
    elif change == "exchanged":
        shutil.copy2(old, store / "copy").replace(old)
    elif change == "archived":
        old.symlink_to(old.rename(store.parent / "archive.old"))
    elif change == "torn record":
        record.write_bytes(record.read_bytes()[:-1])
    else:
        record.unlink()
    if change == "FIFO":
        os.mkfifo(record)
    resync(store)
    assert (old.exists(), str(old) in caplog.text) == (True, True)
    old.unlink()
    resync(store)
    assert not extras(store)


def test_an_old_image_that_is_linked_back_into_service_stays(store):
    begin_to_replace(store)
    (store / "1.img").unlink()
    (store / "1.img").symlink_to("1.img.old")
    retire_image(store / "1.img")
    assert (store / "1.img").exists()


def test_a_restore_during_a_replacement_spares_the_old_image(store):
    backup = {path: path.read_bytes() for path in store.glob("?.img")}
    put(store, "thesis")
    resync(store)
    begin_to_replace(store)
    for path, content in backup.items():
        path.write_bytes(content)
    resync(store)
    assert (extras(store), names_in(store / "1.img.old")) == (["1.img.old"], ["thesis"])


def test_an_old_image_stays_until_its_successor_can_be_compared_with_it(store, monkeypatch, caplog):
    begin_to_replace(store)
    with monkeypatch.context() as patch:
        refuse_to_open(patch, store / "1.img", errno.EIO)
        retire_image(store / "1.img")
    assert (extras(store), len(caplog.records)) == (["1.img.old", "1.img.old.owned"], 1)
    resync(store)
    assert not extras(store)


def test_a_replacement_ends_where_a_lock_forbids_a_second_reader(store):
    def locked(path):
        raise DeviceError(f"{path}: Permission denied")

    begin_to_replace(store)
    retire_image(store / "1.img", locked)
    assert not extras(store)


@pytest.fixture
def _names_draw_power(monkeypatch):
    """Let the simulation's fuse also blow at each change of a name, and at each sync of a directory or a record."""

    def drawing_power(real):
        def call(*arguments, **options):
            if isinstance(process := host.current(), Process):
                if process.is_dead:
                    raise Killed
                process._draw_power(concerns_header=False)  # noqa: SLF001 - a further point for the fuse
            return real(*arguments, **options)

        return call

    for name in "link", "symlink", "replace", "unlink":
        monkeypatch.setattr(os, name, drawing_power(getattr(os, name)))
    monkeypatch.setattr(Process, "sync", drawing_power(Process.sync))


def has_the_first_files(image):
    with suppress(h2.ClusterError), h2.rescue(image) as files:
        return {("", name): files.get(name) for name in files.names()} == first_contents(crowded=False)
    return False


def crashes_and_recovers(site, step, variant, remedy):
    """Cut the power at one step of a replacement. Return False if it has fewer steps."""
    store, image = site.directory(0), site._path(1)  # noqa: SLF001 - the files are the subject
    disk = store.parent / "disk"
    disk.mkdir()
    site.kill_client(0)
    if variant == "linked":
        image.symlink_to(image.rename(disk / "1.img"))
    documents = [image.with_name("1.img.old")] if variant == "name taken" else []
    for document in documents:
        document.write_bytes(b"notes")
    site.drives.fuse = Fuse(step, counts_only_headers=False, blow=lambda _: site.cut_power())
    site.perform(partial(replace, store))
    has_crashed = site.drives.fuse is None
    site.cut_power()
    assert site.perform(lambda: any(map(has_the_first_files, image.parent.glob("1.img*"))))
    site.start_nodes()
    site.perform(partial(remedy, store))
    site.cut_power()
    assert site.perform(partial(has_the_first_files, image))
    assert {*extras(image.parent), *extras(disk)} - {"1.img.replacement"} == {path.name for path in documents}
    assert all(document.read_bytes() == b"notes" for document in documents)
    return has_crashed


@pytest.mark.usefixtures("_names_draw_power")
@pytest.mark.parametrize(
    ("nodes", "variant", "remedy", "layout"),
    [
        ((1, 1), "name taken", resync, "local"),
        pytest.param((1, 1), "linked", resync, "network", marks=pytest.mark.long),
        pytest.param((3, 0), "name taken", replace, "local", marks=pytest.mark.long),
        pytest.param((3, 0), "linked", replace, "network", marks=pytest.mark.long),
    ],
)
def test_a_crash_at_any_step_of_replace_loses_no_image_and_leaves_no_old_one(nodes, variant, remedy, layout):
    for step in count():
        print(f"step {step}")
        with closing(Deployment(first_images(*nodes, False), layout, Random(step), auto_resync=False)) as site:
            if not crashes_and_recovers(site, step, variant, remedy):
                break
    assert step > 20
