"""The scanner finds the exact depth of JSON, wherever its pieces end."""

import json
import tracemalloc
from itertools import product

import pytest

from hammer2_cluster.core import nesting
from hammer2_cluster.core.nesting import NestingError, shallow


@pytest.mark.parametrize("piece", [1, 2, 3, 7, 100])
def test_no_short_string_hides_or_adds_a_level(piece, monkeypatch):
    monkeypatch.setattr(nesting, "_PIECE_BYTES", piece)
    for characters in product(['"', "\\", "[", "}", "\n", ""], repeat=3):
        string = "".join(characters)
        text = json.dumps([[], string, {string: [string]}, [string]]).encode()
        assert shallow(text, 3) is text
        with pytest.raises(NestingError):
            shallow(text, 2)


@pytest.mark.slow
@pytest.mark.parametrize("item", [b'"",', b'"[",', b'"\\"",'])
def test_the_memory_does_not_grow_with_the_text(item, monkeypatch):
    monkeypatch.setattr(nesting, "_PIECE_BYTES", 256)
    text = b"[" + item * 100_000 + b"0]"
    tracemalloc.start()
    try:
        shallow(text)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak < len(text) / 4
