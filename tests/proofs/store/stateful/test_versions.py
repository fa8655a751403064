"""A damaged directory block excuses only the files that it hides, and only after a rule has damaged a disk."""

from contextlib import closing

import pytest

from hammer2_proofs.store.stateful.checks.versions import PROMISE
from hammer2_proofs.store.stateful.model import Violation
from hammer2_proofs.store.stateful.simulator.audit import Version
from hammer2_proofs.store.stateful.system import System

pytestmark = pytest.mark.slow


@pytest.fixture
def system():
    """Node 0 has recovered from a damaged directory block. Node 2 has no room to replace its placeholder for it."""
    with closing(System(masters=3, slaves=0, seed=30850, layout="network", disks="one small")) as system:
        system.only_without(0)
        system.put_many(client=0, files=7, size=393216, wait=30)
        system.only_without(2)
        system.change("put", "aa", 393216)
        system.rot_block(node=0, zone="directory", which=57)
        system.only_without(1)
        system.change("put", "cc", 700)
        system.recover()
        assert not system.history.worn
        assert system.world.disk(2).version.live_files < system.world.disk(1).version.live_files
        yield system


def report_prepared(system, version):
    for listener in system.world.events.prepared.listeners:
        listener(2, version)


def without(block, unwanted):
    return block._replace(below=tuple(without(child, unwanted) for child in block.below if child is not unwanted))


def test_the_store_works_beside_the_placeholder(system):
    system.away(0)
    system.change("put", "bb", 513)
    system.finish()


def test_a_file_that_is_missing_from_an_intact_table_is_caught(system):
    disk = system.world.disk(2)
    version = Version(disk.image, disk.version.header)
    report_prepared(system, version)
    version.live = without(version.live, version.live.files()[0])
    with pytest.raises(Violation, match=PROMISE.text):
        report_prepared(system, version)


def test_a_damaged_table_that_no_rule_has_caused_is_caught(system):
    system.history.decayed.clear()
    with pytest.raises(Violation, match=PROMISE.text):
        report_prepared(system, system.world.disk(2).version)
