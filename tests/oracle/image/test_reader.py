"""The reader against the facts of the sample images, and the files that it refuses."""

import hashlib
import json
import os

import pytest

from hammer2_oracle.image import Image, fsck
from tests.support.image_kit import Disk, Sample, number, run


@pytest.mark.slow
@pytest.mark.parametrize("name", ["na", "nb", "nc", "mx1", "mx2", "mx3", "baddata", "badheader"])
def test_the_facts_are_reproduced(name, tmp_path):
    sample = Sample(name, tmp_path)
    facts = sample.facts
    info = json.loads(run("info", sample.path, "--json").stdout)
    assert info["current_header"] == facts["current_header"]
    for ours, theirs in zip(info["headers"], facts["headers"], strict=True):
        assert (
            theirs.items() <= (ours | {f"icrc_{check_code}_ok": ok for check_code, ok in ours["sums"].items()}).items()
        )
    for ours, theirs in zip(info["pfs"], facts["pfs"], strict=True):
        assert all(ours[field] == theirs[field] for field in ("name", "modify_tid", "mirror_tid"))
        assert (ours["cluster_id"], ours["type"]) == (theirs["pfs_clid"], {3: "SLAVE", 6: "MASTER"}[theirs["pfs_type"]])
    with Image(sample.path) as image:
        report = fsck(image)
        assert report.blockrefs == len(facts["blockrefs"])
        assert [finding.damage.place for finding in report.findings] == (
            ["header[2]"] if name == "badheader" else facts["bad"]
        )
        assert [" ".join(pair) for finding in report.findings for pair in finding.affected.items()] == facts.get(
            "affected", []
        )
        for pfs, entries in facts.get("trees", {}).items():
            for entry, expected in zip(image.pfs(pfs).walk(), entries, strict=True):
                found = as_fact(image, image.pfs(pfs), entry)
                assert {name: found[name] for name in expected} == expected
    assert run("fsck", sample.path).exit_code == name.startswith("bad")


def as_fact(image, pfs, entry):
    inode = entry.inode
    dirent = entry.dirent.ref
    fact = inode._asdict() | {"path": entry.path, "mode": oct(inode.mode), "embedded": inode.embedded}
    fact |= {"dirent_objtype": dirent.objtype, "dirent_key": hex(dirent.key), "dirent_modify_tid": dirent.modify_tid}
    if inode.kind != "directory":
        fact |= {"sha256": hashlib.sha256(b"".join(pfs.read(entry.path))).hexdigest(), "target": pfs.target(entry)}
        refs = [leaf.ref for leaf in image.tree.leaves(image.tree.children(entry.node))]
        methods = ["none", "autozero", "lz4", "zlib"]
        fact["blocks"] = [[ref.key, methods[ref.methods & 15], ref.size, len(ref.keys)] for ref in refs]
    return fact | {"inode_modify_tid": entry.node.ref.modify_tid}


REFUSED = {
    "is empty": lambda sample: os.truncate(sample.path, 0),
    "truncated inside": lambda sample: os.truncate(sample.path, 1000),
    "truncated to 1,073,741,824": lambda sample: os.truncate(sample.path, 2**30),
    "no HAMMER2 volume header": lambda sample: sample.path.write_text("text"),
    "unpack it": lambda sample: sample.path.write_bytes(b"\xfd7zXZ\0"),
    "big-endian": lambda sample: sample.path.write_bytes(sample.read(0, 8)[::-1]),
    "version 3": lambda sample: sample.edit_header(0x30, b"\3"),
    "multi-volume": lambda sample: sample.edit_header(0x3C, b"\2"),
    "No such file": lambda sample: sample.path.unlink(),
    "is a directory": lambda sample: sample.path.unlink() or sample.path.mkdir(),
    "is a pipe": lambda sample: sample.path.unlink() or os.mkfifo(sample.path),
}


@pytest.mark.slow
@pytest.mark.parametrize("cause", REFUSED)
def test_an_unusable_file_gets_one_line(cause, tmp_path):
    REFUSED[cause](sample := Sample("mx3", tmp_path))
    for command in ("info", "ls", "fsck"):
        result = run(command, sample.path)
        assert (result.exit_code, result.stdout, result.stderr.count("\n")) == (2, "", 1)
        assert cause in result.stderr


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "cause"),
    [("/x", "does not exist"), ("/d1", "is a directory"), ("/one/x", "not a directory"), ("/one --pfs X", "CL, LOCAL")],
)
def test_a_wrong_name_is_bad_usage(arguments, cause, tmp_path):
    result = run("cat", Sample("mx1", tmp_path).path, *arguments.split())
    assert result.exit_code == 2
    assert cause in result.stderr


def test_any_name_is_listed_safely_and_can_be_read(tmp_path):
    sample = Sample("mx1", tmp_path)
    sample.edit_ref(sample.place("/one", "DIRENT"), 64, b"\x1b\xff\n")
    assert r"/\x1b\xff\n" in run("ls", sample.path).stdout
    assert len(run("cat", sample.path, "\x1b\udcff\n").stdout_bytes) == 1


def test_a_snapshot_does_not_take_away_the_default_pfs(tmp_path):
    path = Disk("snap", tmp_path).path
    assert run("cat", path, "/etc/motd").stdout == "hello 1\n"
    assert "PFS DATA: the replicas agree" in run("compare", path, path, "--pfs=DATA").stdout


def test_holes_cost_nothing(tmp_path):
    sample = Sample("mx1", tmp_path)
    sample.edit_block(sample.place("/d1/t5000"), 0x60, number(2**60))
    assert run("fsck", sample.path).exit_code == 0
    assert run("compare", "--accept=same-image", sample.path, sample.path).exit_code == 0
