"""Holes take no space in a store, and stay holes on their way in and out."""

import gzip
import os
import tempfile

import pytest

import hammer2_cluster as h2
from hammer2_cluster.storage.files.file_data import BLOCK_BYTES, WrongSizeError
from tests.support.marks import needs_seek_hole

SIZE = 3 << 20
"""Larger than the store."""
LAYOUTS = {
    "only a hole": [],
    "data at the end": [SIZE - 1],
    "data at the start": [0],
    "data across blocks": [BLOCK_BYTES - 1, BLOCK_BYTES, 20 * BLOCK_BYTES + 5],
}


@pytest.fixture
def cluster():
    with h2.create(masters=1, size=1 << 20) as cluster:
        yield cluster


def sparse_file(path, offsets, size=SIZE):
    with path.open("wb") as file:
        file.truncate(size)
        for offset in offsets:
            file.seek(offset)
            file.write(b"x")
    if not is_sparse(path):
        pytest.skip("the filesystem has no holes")
    return path


def is_sparse(path):
    return os.stat(path).st_blocks * 512 < SIZE // 4  # noqa: PTH116 - also a temporary file's name


@pytest.mark.slow
@pytest.mark.parametrize(("start", "size"), [(0, SIZE), (1000, SIZE + 77)])
@pytest.mark.parametrize("layout", LAYOUTS)
@needs_seek_hole
def test_a_sparse_file_goes_in_and_out(cluster, tmp_path, layout, start, size):
    source = sparse_file(tmp_path / "source", LAYOUTS[layout], size)
    content = source.read_bytes()[start:]
    counts = []
    with source.open("rb") as file:
        file.read(start)
        cluster.put("file", file, progress=counts.append)
    with (tmp_path / "copy").open("wb") as file:
        file.write(b"head")
        cluster.download("file", file, progress=counts.append)
        file.write(b"tail")
    assert sum(counts) == 2 * len(content)
    assert cluster.get("file") == content
    assert (tmp_path / "copy").read_bytes() == b"head" + content + b"tail"
    assert is_sparse(tmp_path / "copy")


@needs_seek_hole
def test_a_hole_can_be_written_to(cluster, tmp_path):
    with sparse_file(tmp_path / "source", [], SIZE + 5).open("rb") as file:
        cluster.put("file", file)
    cluster.write("file", 7, b"a")
    cluster.write("file", SIZE + 9, b"b")
    assert cluster.get("file") == bytes(7) + b"a" + bytes(SIZE + 1) + b"b"


def test_zeros_that_are_no_hole_take_space(cluster):
    with pytest.raises(h2.NoSpaceError):
        cluster.put("file", bytes(SIZE))


def test_a_sparse_file_is_no_larger_than_any_other(cluster, tmp_path):
    with sparse_file(tmp_path / "source", [], (8 << 30) + 1).open("rb") as file, pytest.raises(h2.NoSpaceError):
        cluster.put("file", file)


@needs_seek_hole
def test_a_file_that_loses_its_last_hole_meanwhile_is_not_stored(cluster, tmp_path):
    source = sparse_file(tmp_path / "source", [0])
    with source.open("rb") as file, pytest.raises(WrongSizeError):
        cluster.put("file", file, progress=lambda _: os.truncate(source, BLOCK_BYTES))


def test_zeros_are_written_where_a_hole_would_change_the_content(cluster, tmp_path):
    cluster.put("file", b"")
    cluster.write("file", SIZE, b"x")
    content = bytes(SIZE) + b"x"
    path = tmp_path / "copy"
    path.write_bytes(b"old" * BLOCK_BYTES)
    for mode in ("r+b", "ab"):
        with path.open(mode) as file:
            cluster.download("file", file)
    assert path.read_bytes() == 2 * content
    with gzip.open(path, "wb") as file:
        cluster.download("file", file)
    assert gzip.decompress(path.read_bytes()) == content


@needs_seek_hole
def test_a_named_temporary_file_gets_holes(cluster, tmp_path):
    with sparse_file(tmp_path / "source", [0]).open("rb") as file:
        cluster.put("file", file)
    with tempfile.NamedTemporaryFile(dir=tmp_path) as file:
        cluster.download("file", file)
        assert is_sparse(file.name)


def test_holes_do_not_count_for_the_size_of_a_new_image():
    with h2.create(size=1 << 20) as cluster:
        cluster.put("file", b"")
        cluster.write("file", SIZE, b"x")
        assert cluster.replace(0, size=2 << 20)[0].in_step


def test_a_python_that_cannot_seek_holes_stores_the_whole_file(cluster, tmp_path, monkeypatch):
    monkeypatch.delattr(os, "SEEK_HOLE", raising=False)
    monkeypatch.delattr(os, "SEEK_DATA", raising=False)
    with (tmp_path / "source").open("w+b") as file:
        file.seek(BLOCK_BYTES)
        file.write(b"x")
        file.seek(0)
        cluster.put("file", file)
    assert cluster.get("file") == bytes(BLOCK_BYTES) + b"x"
