"""A restored disk counts towards no majority while a snapshot may lack its copy. The others are still checked."""

from contextlib import closing

import pytest

from hammer2_proofs.common.promises import Violation
from hammer2_proofs.store.stateful.checks.majorities import PROMISE
from hammer2_proofs.store.stateful.system import System

pytestmark = pytest.mark.slow


@pytest.fixture
def restored():
    """Node 0 has lost a snapshot in a restore, and node 2 has no room for it."""
    with closing(System(masters=3, slaves=0, seed=5021, layout="network", disks="one small")) as system:
        system.put_many(client=0, files=7, size=393216, wait=30)
        system.change("snapshot", "aa", source="slow")
        system.change("remove", "bb")
        system.only_without(2)
        system.change("put", "aa", 393216)
        system.only_without(None)
        system.change("put", "cc")
        system.recover()
        system.fail(1, "gone", after=22)
        system.change("put", "bgdollijchebbgen", 65537)
        system.restore(node=0)
        assert system.history.restored == {0}
        assert system.world.disk(2).version.missing_snapshots == {"aa"}
        yield system


def test_a_commit_does_not_make_up_for_the_lost_snapshot(restored):
    restored.command(0, "get", "bgdollijchebbgen")
    restored.change("write", "bgdollijchebbgen", 65536, source="slow")
    assert restored.world.disk(0).tid < restored.world.disk(1).tid
    restored.finish()


def test_a_write_that_the_other_masters_lose_is_caught(restored):
    before = {node: restored.world.disk(node).image.copy() for node in (1, 2)}
    restored.change("put", "cc")
    assert restored.history.restored == {0}
    restored.site.cut_power()
    for node, image in before.items():
        restored.site.drive(node).load(image)
    with pytest.raises(Violation, match=PROMISE.text):
        restored.checks.majorities.check()


@pytest.mark.parametrize("layout", ["local", "network"])
def test_an_image_that_vanishes_is_caught_even_beside_one_that_a_rule_has_deleted(layout):
    with closing(System(masters=3, slaves=0, layout=layout)) as system, system.site.without_image(0):
        system.checks.majorities.check()
        system.site._path(1).unlink()  # noqa: SLF001 - the file is the subject
        with pytest.raises(Violation, match="the image of node 1 has vanished"):
            system.checks.majorities.check()
