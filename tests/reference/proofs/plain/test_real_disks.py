"""The example real_disks on image files, with its threads and its clock."""

import errno
import os
import subprocess
import sys
import threading
from contextlib import suppress
from pathlib import Path

import pytest

from hammer2_cluster.storage.device.file import FileDevice
from hammer2_proofs.plain.disks.example import real_disks
from hammer2_proofs.support.paths import EXAMPLES

Images = real_disks.Images
SIZE = 1 << 20


@pytest.fixture
def files(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    images = Images.create("disks", size=SIZE)
    images.mkdir("d")
    images.put("d/a", b"one")
    images.flush()
    yield images
    images.nodes.close()


class Stall:
    """Holds the next write to node 0 until ``release`` is set."""

    def __init__(self, monkeypatch):
        self.release, self.landed, self.waits = threading.Event(), threading.Event(), 0
        write = FileDevice.write

        async def stalling(device, offset, data):
            if device.path.name == "0.img" and not self.release.is_set():
                self.waits += 1
                self.release.wait()
                await write(device, offset, data)
                self.landed.set()
            else:
                await write(device, offset, data)

        monkeypatch.setattr(FileDevice, "write", stalling)


def in_another_process(code):
    program = f"from real_disks import Images\nfiles = Images('disks')\n{code}"
    environment = os.environ | {"PYTHONPATH": str(EXAMPLES / "repaired")}
    return subprocess.check_output([sys.executable, "-B", "-c", program], env=environment, text=True)


def test_files_of_many_blocks_survive_a_close_and_a_lost_image(files):
    data = bytes(range(251)) * 1000
    files.put("d/größe", data)
    files.put("/d//empty", b"")
    files.move("d", "e")
    files.close()
    Path("disks/1.img").unlink()
    with Images("disks") as again:
        assert again.nodes.pfs.behind == {1}
        again.replace(1)
        assert again.heal()
    Path("disks/0.img").unlink()
    with Images("disks") as again:
        assert (again.list(), again.list("e")) == (["e/"], ["a", "empty", "größe"])
        assert (again.get("e/größe"), again.get("e/empty")) == (data, b"")


def test_a_restart_keeps_exactly_the_flushed_changes(files):
    files.put("d/a", b"two")
    assert files.restart()
    assert files.get("d/a") == b"one"


def test_a_flush_reports_once_that_a_mount_has_dropped_a_change(files):
    files.put("d/a", b"two")
    Path("disks").rename("away")
    with pytest.raises(OSError, match="No quorum"):
        files.flush()
    Path("away").rename("disks")
    assert files.heal()
    with pytest.raises(real_disks.WritesLost):
        files.flush()
    files.flush()


@pytest.mark.slow
def test_a_hung_node_costs_one_deadline_and_stays_fenced_across_restarts(files, monkeypatch):
    files.nodes._links[0]._seconds = 0.2  # noqa: SLF001 - a busy computer must not time out the other nodes
    stall = Stall(monkeypatch)
    try:
        for content in (b"two", b"three"):
            files.put("d/a", content)
            files.flush()
            assert not files.heal()
        assert not files.restart()
        files.close()
        assert in_another_process("print(files.nodes.pfs.behind, files.get('d/a'))") == "{0} b'three'\n"
        assert stall.waits == 1
    finally:
        stall.release.set()
    assert stall.landed.wait(60)
    while not files.restart():  # its thread is about to close the image
        pass
    assert files.get("d/a") == b"three"


def test_an_interrupted_change_is_never_flushed(files, monkeypatch):
    def interrupt(chain, flags):
        if chain.hmp == 1:
            raise KeyboardInterrupt
        type(files.nodes).chain_modify(files.nodes, chain, flags)

    with monkeypatch.context() as patch:
        patch.setattr(files.nodes, "chain_modify", interrupt)
        with pytest.raises(KeyboardInterrupt):
            files.move("d/a", "b")
    assert files.nodes.pfs.behind == {0, 1, 2}
    assert files.heal()
    assert files.list("d") == ["a"]


def test_a_second_client_gets_no_quorum(files):
    with Images("disks") as second, pytest.raises(OSError, match="in use"):
        second.put("b", b"")
    assert files.heal()
    assert files.list() == ["d/"]


def test_a_disk_of_another_pfs_or_slot_is_never_written(files):
    Images.create("other", size=SIZE).close()
    files.close()
    for stranger in (Path("other/0.img"), Path("disks/1.img")):
        content = stranger.read_bytes()
        Path("disks/0.img").write_bytes(content)
        assert not files.restart()
        files.close()
        assert Path("disks/0.img").read_bytes() == content


def test_a_lower_count_of_masters_makes_no_quorum(files):
    files.close()
    settings = Path("disks/pfs.json")
    settings.write_text(settings.read_text().replace('"masters":3', '"masters":1'))
    with Images("disks") as fewer, pytest.raises(OSError, match="one of 3"):
        fewer.get("d/a")


def test_an_image_that_is_cut_off_stays_marked(files):
    files.close()
    os.truncate("disks/0.img", SIZE // 2)
    assert not files.restart()
    assert files.nodes.pfs.behind == {0}


def test_only_a_rescue_goes_on_from_a_minority(files):
    files.close()
    Path("disks/0.img").unlink()
    Path("disks/2.img").unlink()
    assert not files.restart()
    files.replace(0)
    with pytest.raises(ValueError, match="blank"):
        files.rescue(1)
    files.replace(2)
    assert not files.heal()
    with pytest.raises(ValueError, match="must have files"):
        files.rescue(0)
    assert files.rescue(1)
    assert files.get("d/a") == b"one"


def test_small_files_use_the_gaps_of_a_full_disk(files):
    names = []
    with suppress(OSError):
        while True:
            files.put(f"{len(names)}", bytes(30_000))
            names.append(f"{len(names)}")
    for name in names[::2]:
        files.remove(name)
    files.flush()
    for name in names[:8:2]:
        files.put(name, b"x" * 30_000)
    assert files.heal()


def test_ctrl_c_is_passed_on_and_releases_the_images(files, monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    files.put("b", b"")
    with monkeypatch.context() as patch:
        patch.setattr(real_disks.nodes.Nodes, "sync", interrupt)
        patch.setattr(real_disks.nodes.Nodes, "promise", interrupt)
        with pytest.raises(KeyboardInterrupt), files:
            files.flush()
        with pytest.raises(KeyboardInterrupt):
            Images("disks")
    with pytest.raises(ValueError, match="closed"):
        files.heal()
    assert files.restart()


def test_a_refusal_names_the_bad_blocks_and_a_resync_repairs_them(files):
    files.close()
    for image in (Path("disks/0.img"), Path("disks/1.img")):
        image.write_bytes(image.read_bytes().replace(bytes(32) + b"d" + bytes(255), bytes(32) + b"D" + bytes(255)))
    files.restart()
    with pytest.raises(OSError, match=r"node 1: .*check code"):
        files.get("d/a")
    assert files.resync(0)
    assert files.get("d/a") == b"one"


def test_nothing_that_exists_is_overwritten(files):
    for call in (lambda: files.replace(0), lambda: Images.create("disks")):
        with pytest.raises(OSError, match="exists"):
            call()
    assert not files.nodes.pfs.behind


def test_two_names_with_one_hash_do_not_share_a_file(files, monkeypatch):
    keys = real_disks.inodes.keys_of("d")
    monkeypatch.setattr(real_disks.entries, "keys_of", lambda _: keys)
    with pytest.raises(OSError, match="same hash") as refusal:
        files.remove("e", recursive=True)
    assert refusal.value.errno == errno.EEXIST


@pytest.mark.parametrize("path", ["..", "d/./a", "a\0b", "é" * 64, "\udcff"], ids=range(5))
def test_a_bad_name_changes_nothing(files, path):
    with pytest.raises(ValueError, match=r"name|surrogates"):
        files.put(path, b"")
    assert files.list() == ["d/"]


def test_two_longest_names_fit_into_an_inode(files):
    files.put("x" * 127, b"long")
    files.move("x" * 127, "y" * 127)
    assert files.get("y" * 127) == b"long"


@pytest.mark.parametrize("options", [{"masters": 0}, {"masters": 9}, {"size": 1000}, {"deadline": 0}])
def test_bad_settings_create_nothing(tmp_path, options):
    with pytest.raises(ValueError, match=next(iter(options))):
        Images.create(tmp_path / "disks", **options)
    assert not [*tmp_path.iterdir()]
