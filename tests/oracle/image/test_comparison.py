"""Comparing replicas."""

import json

import pytest

from tests.support.image_kit import Disk, Sample, number, run


@pytest.fixture
def unpack(tmp_path):
    return lambda names: [Sample(name, tmp_path / str(node)) for node, name in enumerate(names.split())]


def compared(samples, *options):
    result = run("compare", "--json", *(sample.path for sample in samples), *options)
    report = json.loads(result.stdout)
    assert result.exit_code == (not report["agree"])
    return report


def outline(report):
    return {
        difference["path"]: (
            difference["kind"],
            difference["quorum"],
            " ".join(node["state"] for node in difference["nodes"]),
        )
        for difference in report["differences"]
    }


def test_two_masters_and_a_slave_agree(unpack):
    report = compared(unpack("na nb nc"))
    assert (report["agree"], report["pfs"], report["nmasters"]) == (True, "CL", 2)
    assert "pfs_nmasters is 0" in report["derivation"]


@pytest.mark.slow
def test_content_is_separated_from_metadata(unpack):
    found = outline(compared(unpack("mx1 mx2 mx1")))
    assert found["/d1/d2/t100000"] == ("metadata", [0, 2], "current behind current")
    assert {path: difference for path, difference in found.items() if difference[0] != "metadata"} == {
        "/d1/t5000": ("changed", [0, 2], "current behind current"),
        "/one": ("removed", [0, 2], "current missing current"),
        "/many/file007": ("removed", [0, 2], "current missing current"),
        "/d3/added": ("added", [0, 2], "missing extra missing"),
    }


@pytest.mark.slow
def test_equal_tids_with_different_content_are_a_conflict(unpack):
    samples = unpack("mx1 mx1 mx1")
    samples[0].edit_block(samples[0].place("/one"), 512, b"?")
    assert outline(compared(samples)) == {"/one": ("conflict", [1, 2], "conflicting current current")}
    assert outline(compared(samples[:2])) == {"/one": ("conflict", [], "conflicting conflicting")}


def test_compression_and_placement_are_no_difference(unpack):
    first, second = unpack("mx1 mx1")
    place = second.place("/d1/t5000") + "/0"
    second.write(2**30, run("cat", first.path, "/d1/t5000").stdout_bytes)
    second.edit_ref(place, 32, number(2**30 + 13))
    second.edit_ref(place, 1, b"\0")
    assert compared([first, second])["agree"]


def test_upstream_fails_on_one_damaged_copy_and_the_repaired_vote_does_not(unpack):
    (difference,) = compared(unpack("baddata mx1 mx1"))["differences"]
    assert (difference["kind"], difference["quorum"], difference["votes_differ"]) == ("damaged", [1, 2], True)
    assert (difference["upstream"]["code"], difference["repaired"]["code"]) == ("ECHECK", "OK")


def test_paths_below_a_bad_directory_are_damaged_and_not_missing(unpack):
    samples = unpack("mx1 mx1 mx1")
    samples[2].corrupt(samples[2].place("/d1/d2"))
    assert list(outline(compared(samples)).values()) == [("damaged", [0, 1], "current current damaged")] * 3


@pytest.mark.slow
def test_slaves_and_absent_masters_do_not_vote(unpack):
    samples = unpack("mx1 mx1 mx1")
    samples[0].edit_ref(samples[0].place("/one"), 24, number(9999))
    assert outline(compared(samples))["/one"][1:] == ([1, 2], "ahead current current")
    assert outline(compared(samples, "--nmasters=5"))["/one"][1:] == ([], "newest behind behind")
    samples[2].edit_block("sroot[0]/0", 0x87, b"\3")
    assert outline(compared(samples))["/one"][1] == []
    samples[0].edit_block("sroot[0]/0", 0x86, b"\7")
    assert compared(samples)["quorum"] == 4


@pytest.mark.slow
@pytest.mark.parametrize(
    ("names", "problem"), [("mx1 mx3", "cluster id mismatch"), ("nb badheader", "no readable PFS")]
)
def test_problems_of_membership_are_named(unpack, names, problem):
    assert problem in compared(unpack(names), "--pfs=CL")["problems"][0]


def test_the_default_pfs_does_not_conceal_a_lost_one(unpack):
    assert run("compare", *(sample.path for sample in unpack("na badheader"))).exit_code == 2


@pytest.mark.parametrize("options", [[], ["--pfs=NODE_A"], ["--pfs=NODE_B"], ["--pfs", "55" * 16]])
def test_members_are_matched_by_cluster_id(options, tmp_path):
    report = compared([Disk("node-a", tmp_path), Disk("node-b", tmp_path)], *options)
    assert (report["agree"], report["paths"], [node["name"] for node in report["nodes"]]) == (
        True,
        21,
        ["NODE_A", "NODE_B"],
    )


@pytest.mark.slow
def test_each_member_on_one_device_is_a_node(unpack):
    first, second = unpack("mx1 mx1")
    first.edit_block("sroot[0]/1", 0x90, b"\x33" * 16)
    report = compared([first, second], "--pfs=CL")
    assert [(node["image"], node["name"]) for node in report["nodes"]] == [
        (str(first.path), "CL"),
        (str(first.path), "LOCAL"),
        (str(second.path), "CL"),
    ]
    assert outline(report)["/one"] == ("removed", [0, 2], "current missing current")
    assert len(compared([first])["nodes"]) == 2


@pytest.mark.slow
def test_a_snapshot_on_one_node_does_not_take_away_the_default_pfs(tmp_path):
    assert compared([Disk("nosnaps", tmp_path), Disk("manysnaps", tmp_path)])["pfs"] == "DATA"


def test_an_image_that_is_given_twice_is_pointed_out(unpack):
    (sample,) = unpack("mx3")
    twice = run("compare", sample.path, sample.path)
    assert (twice.exit_code, "more than once" in twice.stderr, "--accept same-image" in twice.stdout) == (3, True, True)
