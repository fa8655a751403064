"""The store's commands on soft members."""

import json

import pytest

from tests.support.network_kit import serving
from tests.support.store_command_kit import good, refused, run


@pytest.mark.slow
def test_a_soft_master_is_used_alone_and_merged_by_replace(tmp_path):
    good("init", tmp_path, "--masters=1", "--soft-masters=1", "--soft-slaves=1", "--size=1M")
    good("put", tmp_path, "-", "kept", stdin=b"hard")
    good("fail", tmp_path, "0", "--how=disconnect")
    for name in ("kept", "removed"):
        good("put", tmp_path, "-", name, "--soft=1", stdin=b"soft")
    good("rm", tmp_path, "removed", "--soft=1")
    assert (good("ls", tmp_path, "--soft=1").split(), good("ls", tmp_path, "--soft=2")) == ([b"4", b"kept"], b"")
    assert "soft slave" in refused("put", tmp_path, "-", "new", "--soft=2")
    assert run("get", tmp_path, "kept").exit_code == 2
    good("reconnect", tmp_path, "0")
    status = json.loads(good("status", tmp_path, "--json"))
    assert (status["focus"], [row["name"] for row in status["nodes"][1]["pending"]]) == (0, ["kept", "removed"])
    [conflict] = json.loads(run("replace", tmp_path, "1", "--json").stdout)["conflicts"]
    assert good("get", tmp_path, conflict["copy"]["name"], "--soft=1") == b"soft"
    assert good("get", tmp_path, conflict["name"]) == b"hard"


def test_merge_follows_and_names_what_it_leaves_out(tmp_path):
    good("init", tmp_path, "--masters=1", "--soft-masters=1", "--size=1M")
    good("put", tmp_path, "-", "hard", stdin=b"hard")
    good("merge", tmp_path)
    assert good("get", tmp_path, "hard", "--soft=1") == b"hard"
    for name in ("whole", "rotten"):
        good("put", tmp_path, "-", name, "--soft=1", stdin=name.encode() * 200)
    image = tmp_path / "1.img"
    image.write_bytes(image.read_bytes().replace(b"rottenrotten", bytes(12)))
    result = run("merge", tmp_path, "1")
    assert (result.exit_code, "'rotten'" in result.stderr) == (1, True)
    assert good("ls", tmp_path).split()[1::2] == [b"hard", b"whole"]
    assert "master, not a soft member" in refused("merge", tmp_path, "0")


@pytest.mark.slow
@pytest.mark.parametrize("state", ["missing", "unreachable", "truncated", "zeroed", "missing slave"])
def test_only_a_soft_member_that_is_away_passes_the_health_checks(tmp_path, state):
    good("init", tmp_path, "--masters=1", "--slaves=1", "--soft-masters=1", "--size=1M")
    image = tmp_path / ("1.img" if state == "missing slave" else "2.img")
    if state == "unreachable":
        with serving(image) as address:
            good("attach", tmp_path, "2", address)
    elif state.startswith("missing"):
        image.unlink()
    else:
        image.write_bytes(bytes(1 << 20 if state == "zeroed" else 5))
    checks = [("resync", tmp_path), ("status", tmp_path, "--check"), ("fsck", tmp_path)]
    if state in ("missing", "unreachable"):
        good("put", tmp_path, "-", "file")
        assert all(b"away" in good(*check) for check in checks)
        assert "no soft member" in refused("merge", tmp_path)
    else:
        assert [run(*check).exit_code for check in checks] == [1, 1, 1]
