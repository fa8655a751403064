"""Recovery keeps the last copy of acknowledged content, and the simulation notices if it does not."""

from collections import Counter

import pytest

from hammer2_cluster.store.replication.resynchronization.old_version import OldVersion
from hammer2_proofs.store.stateful.checks.last_copies import NO_NEEDLESS_SNAPSHOT, PROMISE
from hammer2_proofs.store.stateful.programs import Program
from hammer2_proofs.store.stateful.scenarios import Setup
from hammer2_proofs.store.stateful.simulator.events import Rare

pytestmark = pytest.mark.slow

BLOCK = 1 << 16
SETTLE = ("idle", (0.1,))
READ = ("look", (0, "listing", "", ""))


def beside_a_laggard(size, change, rot):
    """Node 2 misses a change, node 0 has damage in the changed file, and node 1 is gone when node 2 returns."""
    steps = ("change", ("put", "aa", size)), SETTLE, ("only_without", (2,)), change, rot, ("only_without", (1,)), READ
    return Program((3, 0, 0), steps)


OVERWRITTEN = beside_a_laggard(700, ("change", ("put", "aa")), ("rot", ("aa", 0b001)))
PROGRAMS = {
    "a crash leaves one node ahead, and its new block rots": Program(
        (3, 0, 0),
        (
            ("change", ("put", "aa")),
            SETTLE,
            *(("aim", (node, "commit", "block", "hang")) for node in (1, 2)),
            ("start", (0, "put", "aa", 700, 0.3)),
            ("rot", ("aa", 0b001)),
            ("read", ()),
        ),
    ),
    "a block rots beside one with the same CRC": Program(
        (3, 0, 0), (("put_alike", (0, "equal CRCs", 4096)), SETTLE, ("rot", ("bb", 0b001)), ("resync", ()))
    ),
    "a node misses a rename onto a file with the same CRC": Program(
        (3, 0, 0),
        (("put_alike", (0, "equal CRCs", 4096)), SETTLE, ("only_without", (0,)), ("rename", (0, "aa", "bb"))),
    ),
    "a laggard has the only table of a renamed file": beside_a_laggard(
        8 * BLOCK + 8, ("rename", (0, "aa", "cc")), ("rot_table", ("cc", 0b001))
    ),
    "a laggard has the only table of a file that was written in part": beside_a_laggard(
        8 * BLOCK + 8, ("write", (0, "aa", 0, 700)), ("rot_table", ("aa", 0b001))
    ),
    "a laggard has the only whole version of a file, beside one that was removed": OVERWRITTEN._replace(
        steps=(*OVERWRITTEN.steps[:3], ("change", ("remove", "bb")), *OVERWRITTEN.steps[3:])
    ),
    "a laggard has the only whole version of a file, beside one that was replaced": OVERWRITTEN._replace(
        steps=(*OVERWRITTEN.steps[:3], ("change", ("put", "bb")), *OVERWRITTEN.steps[3:])
    ),
    "a laggard has the only whole version of an overwritten file": OVERWRITTEN,
    "a laggard has the only whole version of a file, beside a damaged one that was renamed over another": Program(
        (3, 0, 0),
        (
            *(("change", ("put", name)) for name in ("aa", "bb", "cc")),
            SETTLE,
            ("rot", ("bb", 0b111)),
            ("rename", (0, "bb", "cc")),
            SETTLE,
            *OVERWRITTEN.steps[2:],
        ),
    ),
    "the only readable one of two equal files is removed": Program(
        (1, 0, 0), (("put_alike", (0, "equal", 4096)), ("rot_table", ("bb", 0b1)), ("change", ("remove", "aa")))
    ),
    "a laggard has the only whole version of a file, after an equal one was removed": Program(
        (3, 0, 0),
        (
            ("put_alike", (0, "equal", 4096)),
            ("change", ("remove", "bb")),
            SETTLE,
            ("only_without", (2,)),
            ("rename", (0, "aa", "cc")),
            ("rename", (0, "cc", "aa")),
            ("rot_table", ("aa", 0b001)),
            ("only_without", (1,)),
            READ,
        ),
    ),
    "a mount confirms a version that has rotted on all nodes since it was stored": Program(
        Setup(5, 0, 22937, "local", "zoned"), (SETTLE, ("put_alike", (1, "equal", 4096)), ("rot", ("aa", 31, 1)), READ)
    ),
}


@pytest.mark.parametrize("name", PROGRAMS)
def test_the_store_keeps_what_it_could_read(name):
    assert PROGRAMS[name].failure() is None


def test_a_laggard_keeps_a_replaced_file_in_a_snapshot():
    counts = Counter()
    assert OVERWRITTEN.outcome(counts=counts).error is None
    assert counts[Rare.RECOVERED_SNAPSHOT.value]


@pytest.mark.parametrize("name", [name for name in PROGRAMS if "whole version" in name or "in part" in name])
def test_a_store_that_keeps_no_snapshot_is_caught(monkeypatch, name):
    async def keep_nothing(_):
        pass

    monkeypatch.setattr(OldVersion, "keep", keep_nothing)
    assert PROMISE.text in str(PROGRAMS[name].failure())


@pytest.mark.parametrize("damage", [(), (("rot", ("bb", 0b001)),)])
def test_a_snapshot_without_lasting_damage_is_caught(monkeypatch, damage):
    claim = OldVersion.claim

    async def keep_and_claim(self, *arguments):
        await self.keep()
        return await claim(self, *arguments)

    monkeypatch.setattr(OldVersion, "claim", keep_and_claim)
    steps = ("only_without", (2,)), ("change", ("put", "aa")), *damage, ("only_without", (None,)), ("resync", ())
    assert NO_NEEDLESS_SNAPSHOT.text in str(Program((3, 0, 0), steps).failure())
