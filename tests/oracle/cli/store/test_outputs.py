"""The output of ``store get`` and ``store rescue`` may be any kind of file, and is durable when the command ends."""

import errno
import os
import stat
import subprocess
from concurrent.futures import ThreadPoolExecutor
from random import Random

import pytest

from hammer2_oracle.terminal import files
from tests.support.store_command_kit import COMMAND, good, refused, run

DATA = Random(0).randbytes(200_000)


@pytest.fixture
def store(tmp_path):
    good("init", tmp_path / "store", "--size", "1M")
    good("put", tmp_path / "store", "-", "file", stdin=DATA)
    return tmp_path / "store"


@pytest.fixture(params=["get", "rescue"])
def copy_to(request, store):
    """Return a function that runs one of the two commands."""

    def copy(output):
        node = ["0"] if request.param == "rescue" else []
        result = run(request.param, store, *node, "file", output)
        assert result.exit_code == 0, result.stderr

    return copy


@pytest.fixture
def synced(monkeypatch):
    """Return a list that gets the inode and size of each synced output, and the listing of each synced directory."""
    events = []

    def sync_file(descriptor):
        status = os.fstat(descriptor)
        events.append((status.st_ino, status.st_size))

    monkeypatch.setattr(files, "sync_file", sync_file)
    monkeypatch.setattr(files, "sync_directory", lambda path: events.append(sorted(one.name for one in path.iterdir())))
    return events


@pytest.mark.slow
def test_a_pipe_gets_the_content_by_the_name_of_its_descriptor(copy_to):
    reading, writing = os.pipe()
    with os.fdopen(reading, "rb") as pipe, ThreadPoolExecutor(1) as pool:
        received = pool.submit(pipe.read)
        try:
            copy_to(f"/dev/fd/{writing}")
        finally:
            os.close(writing)
        assert received.result() == DATA


@pytest.mark.slow
def test_a_fifo_gets_the_content_and_stays_one(copy_to, tmp_path):
    os.mkfifo(fifo := tmp_path / "fifo")
    (tmp_path / "link").symlink_to(fifo)
    reading = os.open(fifo, os.O_RDONLY | os.O_NONBLOCK)
    os.set_blocking(reading, True)
    with os.fdopen(reading, "rb") as pipe, ThreadPoolExecutor(1) as pool:
        with fifo.open("wb"):  # the reader must not see the end before the command has opened it
            received = pool.submit(pipe.read)
            copy_to(tmp_path / "link")
        assert received.result() == DATA
    assert fifo.is_fifo()


@pytest.mark.slow
@pytest.mark.parametrize("mode", ["ab", "wb"])
def test_an_open_log_keeps_its_earlier_and_later_lines(copy_to, tmp_path, synced, mode):
    log = tmp_path / "log"
    with log.open(mode, buffering=0) as file:
        file.write(b"earlier\n")
        (tmp_path / "link").symlink_to(f"/dev/fd/{file.fileno()}")
        copy_to(tmp_path / "link")
        file.write(b"later\n")
    assert log.read_bytes() == b"earlier\n" + DATA + b"later\n"
    assert synced == [(log.stat().st_ino, len(b"earlier\n" + DATA))]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["/dev/stdout", "/dev/fd/1", "-"])
def test_standard_output_may_be_a_pipe_or_a_log(store, tmp_path, name):
    command = [COMMAND, "store", "get", store, "file", name]
    assert subprocess.run(command, capture_output=True, check=True).stdout == DATA
    log = tmp_path / "log"
    log.write_bytes(b"earlier\n")
    with log.open("ab") as file:
        subprocess.run(command, stdout=file, check=True)
        file.write(b"later\n")
    assert log.read_bytes() == b"earlier\n" + DATA + b"later\n"


@pytest.mark.slow
def test_a_file_is_synced_before_it_gets_its_name_and_the_name_afterwards(copy_to, tmp_path, synced):
    copy_to(tmp_path / "copy")
    assert synced == [((tmp_path / "copy").stat().st_ino, len(DATA)), ["copy", "store"]]


@pytest.mark.slow
@pytest.mark.parametrize(("number", "is_copied"), [(errno.EIO, False), (errno.ENOSPC, False), (errno.EINVAL, True)])
def test_a_failed_sync_keeps_the_old_file_unless_there_is_no_sync(store, tmp_path, monkeypatch, number, is_copied):
    def fail(_):
        raise OSError(number, os.strerror(number))

    monkeypatch.setattr(files, "sync_file", fail)
    (copy := tmp_path / "copy").write_bytes(b"old")
    if is_copied:
        good("get", store, "file", copy)
    else:
        assert refused("get", store, "file", copy) == f"{copy}: {os.strerror(number)}"
    assert copy.read_bytes() == (DATA if is_copied else b"old")
    assert sorted(path.name for path in tmp_path.iterdir()) == ["copy", "store"]


@pytest.mark.slow
@pytest.mark.parametrize("dangles", [False, True])
def test_a_link_stays_and_its_target_gets_the_content(copy_to, tmp_path, dangles):
    target = tmp_path / "target"
    if not dangles:
        target.touch(0o600)
    (tmp_path / "link").symlink_to("target")
    copy_to(tmp_path / "link")
    assert (tmp_path / "link").is_symlink()
    assert target.read_bytes() == DATA
    assert dangles or stat.S_IMODE(target.stat().st_mode) == 0o600


@pytest.mark.slow
def test_an_unusable_output_is_refused_by_name(store, tmp_path):
    (tmp_path / "loop").symlink_to("loop")
    for output in (tmp_path / "loop", tmp_path, tmp_path / "missing" / "copy", "/dev/fd/987"):
        assert refused("get", store, "file", output).startswith(f"{output}: ")


def test_the_place_of_a_linked_image_is_no_output(store, tmp_path):
    (store / "2.img").replace(tmp_path / "image")
    (store / "2.img").symlink_to(tmp_path / "image")
    assert refused("get", store, "file", tmp_path / "image").endswith("is an image of the store")
    (tmp_path / "image").unlink()
    assert refused("get", store, "file", tmp_path / "image").endswith("is an image of the store")


@pytest.mark.parametrize("name", ["receipt", "seen", "keys/client.secret", "0.img.leftover"])
def test_get_replaces_none_of_the_stores_own_files(store, name):
    (store / "keys").mkdir(exist_ok=True)
    (store / name).touch()
    before = (store / name).read_bytes()
    refused("get", store, "file", store / name)
    assert (store / name).read_bytes() == before
