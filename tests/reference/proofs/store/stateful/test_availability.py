"""Faults strike where they are aimed, and the store keeps its promise of availability under them."""

from collections import Counter

import pytest

from hammer2_proofs.store.stateful.programs import Program
from hammer2_proofs.store.stateful.rules.aiming import ACTIVITIES
from hammer2_proofs.store.stateful.simulator.events import Rare

PUT = ("change", ("put", "aa"))
SLOW_DISKS = [("slow_disk", (node, 12)) for node in range(3)]


def counts_of(layout, *steps):
    counts = Counter()
    assert Program((3, 0, 0, layout), steps).outcome(len(steps), counts).error is None
    return counts


@pytest.mark.slow
@pytest.mark.parametrize("point", ACTIVITIES["commit"])
def test_a_put_succeeds_whichever_phase_fails_on_one_node(point):
    counts = counts_of("network", ("aim", (0, "commit", point, "error")), PUT, ("idle", (0.5,)))
    assert counts[f"a fault in a commit, at: {point}"] == counts["strict changes"] == 1


@pytest.mark.slow
@pytest.mark.parametrize("point", ["block", "sync of the second header"])
def test_a_lagging_master_takes_the_place_of_one_that_fails_in_a_commit(point):
    lag = ("only_without", (2,)), PUT, ("only_without", (None,))
    counts = counts_of("local", *lag, ("aim", (0, "commit", point, "errors")), PUT)
    assert (counts[f"a fault in a commit, at: {point}"], counts["strict changes"]) == (1, 2)


def test_a_failed_last_sync_makes_a_mount_undo_its_flush():
    counts = counts_of("local", ("aim", (0, "recovery", "sync of the second header", "error")), ("resync", ()))
    assert counts[Rare.UNDONE_FLUSH.value] == 1


def test_a_read_waits_for_images_whose_first_sync_is_slow():
    assert counts_of("local", *SLOW_DISKS, ("restart", ()), ("look", (0, "get", "", "aa")))["strict reads"] == 1


@pytest.mark.slow
def test_a_read_waits_for_nodes_that_sync_for_another_client():
    put = ("start", (0, "put", "aa", 700, 0.3))
    assert counts_of("network", PUT, *SLOW_DISKS, put, ("look", (1, "get", "", "aa")))["strict reads"] == 1


@pytest.mark.slow
def test_a_store_that_gives_syncs_too_little_time_is_caught(monkeypatch):
    monkeypatch.setattr("hammer2_cluster.store.api.storage.directory._limit", lambda *_: 10)
    failure = str(Program((3, 0, 0), (PUT, *SLOW_DISKS, PUT)).failure())
    assert "the put of 'aa' by client 0 failed beside the healthy masters [0, 1, 2]; expected success" in failure
