"""Records get the same verdict however they were saved."""

import bz2
import gzip
import json
import lzma

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_oracle.records import reading
from hammer2_oracle.records.decoding import zstd

RIGHT = {"k": "a", "m": 2, "f": 10756, "p": 1, "s": [None, [8, 1, 3]], "o": "ok", "F": 1, "e": 3, "g": 13060}
TRACE = {"id": 'a } "{{ \\ é', "cluster": {"masters": 3}, "events": [{}, {}]}
RECORDS = [RIGHT, TRACE, RIGHT | {"e": 4}]
LINES = [json.dumps(record, ensure_ascii=False) for record in RECORDS]
LAYOUTS = {
    "lines": "\n".join(LINES),
    "blank lines": "\n \t\n" + "\n\n".join(LINES) + "\n\n",
    "CRLF": "\r\n".join(LINES) + "\r\n",
    "CR": "\r".join(LINES),
    "concatenated byte order marks": "\n\ufeff".join(LINES),
    "array": json.dumps(RECORDS),
    "array of lines": "[\n" + ",\n".join(LINES) + "\n]\n",
    "pretty array": json.dumps(RECORDS, indent=2),
    "pretty": "\n".join(json.dumps(record, indent="\t") for record in RECORDS),
    "pretty without indent": "\n".join(json.dumps(record, indent=0) for record in RECORDS),
    "dmesg": "\n".join(f"[   12.345678] hammer2: {line}" for line in LINES),
    "syslog": "\n".join(f"Mar 30 12:00:01 host kernel: {line}" for line in LINES),
}
COMPRESSORS = {"gzip": gzip.compress, "xz": lzma.compress, "zstd": zstd.compress, "bzip2": bz2.compress}


def check(content):
    return json.loads(CliRunner().invoke(main, ["check", "--json", "-"], input=content).stdout)


def verdict(content):
    found = check(content)
    return found["status"], found["agreed"], [divergence["field"] for divergence in found["divergences"]]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-be", "utf-32"])
@pytest.mark.parametrize("layout", LAYOUTS)
def test_layout_and_encoding_do_not_change_the_verdict(layout, encoding):
    assert verdict(LAYOUTS[layout].encode(encoding)) == (1, 2, ["error"])


@pytest.mark.parametrize("piece", [1, 7, 4096])
@pytest.mark.parametrize("name", COMPRESSORS)
def test_concatenated_compressed_streams_are_read_in_pieces_of_any_size(name, piece, monkeypatch):
    monkeypatch.setattr(reading, "PIECE", piece)
    text = LAYOUTS["CRLF"].encode("utf-16")
    found = check(COMPRESSORS[name](text[:101]) + COMPRESSORS[name](text[101:]))
    assert (found["status"], found["agreed"], found["divergences"][0]["line"]) == (1, 2, 3)


@pytest.mark.parametrize("name", COMPRESSORS)
def test_truncated_compression_never_agrees(name):
    [place] = check(COMPRESSORS[name](f"{LINES[0]}\n".encode())[:-3])["unreadable"]
    assert f"the {name} data ends too early" in place["reason"]


@pytest.mark.parametrize("name", COMPRESSORS)
def test_a_damaged_second_stream_is_not_the_end_of_the_file(name):
    stream = COMPRESSORS[name](f"{LINES[0]}\n".encode())
    found = check(stream + b"?" + stream[1:])
    assert (found["status"], found["agreed"]) == (2, 1)
    assert f"the {name} data cannot be read" in found["unreadable"][0]["reason"]


@pytest.mark.parametrize("filler", [b"0,", b"0,\n"])
@pytest.mark.parametrize("name", COMPRESSORS)
def test_the_size_limit_applies_after_decompression(name, filler, monkeypatch):
    monkeypatch.setattr(reading, "LINE_LIMIT", 1000)
    [place] = check(COMPRESSORS[name](b'{"s":[' + filler * 5000))["unreadable"]
    assert "is longer than" in place["reason"]


@pytest.mark.slow
def test_a_truncated_line_loses_no_other_record():
    for length in range(1, len(LINES[0])):
        found = check("\n".join([LINES[0][:length], *LINES]))
        assert (found["records"], [problem["line"] for problem in found["unreadable"]]) == (3, [1]), length


def test_a_pretty_printed_record_is_reported_at_its_first_line():
    assert check("\n\n" + json.dumps(RECORDS[2], indent=1))["divergences"][0]["line"] == 3


@pytest.mark.parametrize(
    ("content", "cause"),
    [
        (f"[{LINES[0]},".encode(), "array does not end"),
        (b"[]", "is empty"),
        (b"\n\n", "expected at least one record"),
        (b"[    1.000000] usb 1-1: new device", "log line without a record"),
        (f"# disabled: {LINES[0]}".encode(), "is a comment"),
        (b"PK\x03\x04rest", "zip archive"),
        (gzip.compress(lzma.compress(b"{}")), "compressed twice"),
        (LINES[0].encode("utf-16")[:-1], "not valid UTF-16"),
        (f"{LINES[0]}\ud800\n".encode("utf-16-be", "surrogatepass"), "not valid UTF-16-BE"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_refusal_names_the_cause(content, cause):
    found = check(content)
    assert found["status"] == 2
    assert cause in found["unreadable"][0]["reason"]
