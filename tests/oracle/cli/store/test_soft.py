"""The store's commands on soft members."""

import json

import pytest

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
