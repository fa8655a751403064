"""A batch of streams takes bounded memory, and each name gets the bytes that the caller meant."""

import errno
import io
import os
import tarfile
import tempfile
import tracemalloc
import zipfile
from random import Random
from types import SimpleNamespace

import pytest

import hammer2_cluster as h2
from tests.support.temporary_kit import limit_temporary_files

DATA = Random(0).randbytes(30_000)


@pytest.fixture
def cluster():
    with h2.create(size=4 << 20) as cluster:
        yield cluster


def contents_of(cluster):
    return {name: cluster.get(name) for name in cluster.names()}


def filled_pipe(content):
    """Return the reading descriptor of a pipe that holds some bytes, and then ends."""
    reading, writing = os.pipe()
    os.write(writing, content)
    os.close(writing)
    return reading


@pytest.mark.slow
def test_the_memory_of_a_batch_does_not_grow_with_its_streams(cluster):
    piece = bytes(900_000)
    streams = {f"file {number}": iter([piece]) for number in range(60)}
    tracemalloc.start()
    try:
        with pytest.raises(h2.NoSpaceError):
            cluster.put_many(streams)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak < 10 * len(piece)


def test_the_streams_of_a_batch_share_one_descriptor(cluster, monkeypatch):
    made = []
    make = tempfile.TemporaryFile
    monkeypatch.setattr(tempfile, "TemporaryFile", lambda **options: made.append(1) or make(**options))
    expected = {"first": bytes([1]) * 1_100_000, "empty": b"", "second": bytes([2]) * 1_100_000, "last": DATA}
    cluster.put_many({name: iter([content]) for name, content in expected.items()})
    assert contents_of(cluster) == expected
    assert len(made) == 1


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["iterator", "memory", "file", "pipe"])
def test_one_object_for_two_names_gives_both_its_content(cluster, tmp_path, kind):
    (tmp_path / "file").write_bytes(b"skipped" + DATA)
    with (tmp_path / "file").open("rb") as file, os.fdopen(filled_pipe(DATA[:500]), "rb") as pipe:
        file.read(len(b"skipped"))
        source = {"iterator": iter([DATA]), "memory": io.BytesIO(DATA), "file": file, "pipe": pipe}[kind]
        cluster.put_many({"a": source, "between": b"other", "b": source})
    expected = DATA[:500] if kind == "pipe" else DATA
    assert contents_of(cluster) == {"a": expected, "between": b"other", "b": expected}


def test_files_that_share_a_position_are_each_stored_whole(cluster, tmp_path):
    (tmp_path / "file").write_bytes(DATA)
    with (tmp_path / "file").open("rb") as file, os.fdopen(os.dup(file.fileno()), "rb") as twin:
        cluster.put_many({"stream": SimpleNamespace(read=file.read), "file": file, "twin": twin})
    assert contents_of(cluster) == dict.fromkeys(["file", "stream", "twin"], DATA)


def test_streams_are_read_in_the_order_of_the_batch(cluster):
    shared = io.BytesIO(DATA)

    def part(size):
        yield shared.read(size)

    cluster.put_many({"z": part(100), "a": part(len(DATA))})
    assert contents_of(cluster) == {"z": DATA[:100], "a": DATA[100:]}


def test_the_members_of_one_archive_keep_their_own_bytes(cluster, tmp_path):
    expected = {"a": DATA, "b": DATA[::-1], "c": b""}
    with tarfile.open(tmp_path / "tar", "w:gz") as tar, zipfile.ZipFile(tmp_path / "zip", "w") as zipped:
        for name, content in expected.items():
            (tmp_path / name).write_bytes(content)
            tar.add(tmp_path / name, name)
            zipped.writestr(name, content)
    with tarfile.open(tmp_path / "tar") as tar:
        cluster.put_many({name: tar.extractfile(name) for name in reversed(expected)})
    assert contents_of(cluster) == expected
    cluster.put_many(dict.fromkeys(expected, b"overwritten"))
    with zipfile.ZipFile(tmp_path / "zip") as zipped:
        cluster.put_many({name: zipped.open(name) for name in reversed(expected)})
    assert contents_of(cluster) == expected


def test_a_buffer_that_a_stream_reuses_is_copied_in_time(cluster):
    buffer = bytearray(b"0")

    def pieces():
        for digit in b"123":
            buffer[0] = digit
            yield buffer

    cluster.put_many({"stream": pieces(), "buffer": buffer})
    assert contents_of(cluster) == {"stream": b"123", "buffer": b"0"}


def test_two_files_on_one_pipe_are_refused_before_either_is_read(cluster):
    with os.fdopen(filled_pipe(b"once"), "rb") as pipe, os.fdopen(os.dup(pipe.fileno()), "rb", 0) as twin:
        with pytest.raises(ValueError, match="the same pipe"):
            cluster.put_many({"a": pipe, "b": twin})
        with os.fdopen(filled_pipe(b"other"), "rb") as other:
            cluster.put_many({"c": pipe, "d": other})
    assert contents_of(cluster) == {"c": b"once", "d": b"other"}


def test_a_stream_that_fails_stores_nothing_of_its_batch(cluster):
    def broken():
        yield DATA
        raise EOFError

    with pytest.raises(EOFError):
        cluster.put_many({"intact": iter([DATA]), "broken": broken()})
    assert cluster.names() == []


@pytest.mark.parametrize("missing", [1, 500_000])
def test_a_full_temporary_directory_fails_the_batch_plainly(cluster, monkeypatch, missing):
    pieces = [bytes(1_100_000), b"tail"]
    limit_temporary_files(monkeypatch, sum(map(len, pieces)) - missing)
    with pytest.raises(OSError, match=os.strerror(errno.ENOSPC)):
        cluster.put_many({"bytes": b"intact", "stream": iter(pieces)})
    cluster.put("later", iter([DATA]))
    assert contents_of(cluster) == {"later": DATA}


def test_a_path_is_refused_as_the_target_of_a_download():
    with h2.create(size=1 << 20) as cluster, pytest.raises(TypeError, match="an open binary file, not str"):
        cluster.download("file", "path")
