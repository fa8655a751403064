"""Two disks must list the same files for one tid. Only damage beyond the tolerance, which can hide files, ends that."""

from contextlib import closing

import pytest

from hammer2_proofs.common.promises import Violation
from hammer2_proofs.store.stateful.checks.versions import PROMISE
from hammer2_proofs.store.stateful.simulator.audit import Version
from hammer2_proofs.store.stateful.system import System

pytestmark = pytest.mark.slow


def report_prepared(system, version):
    for listener in system.world.events.prepared.listeners:
        listener(2, version)


def with_inode_replaced(version, *replacements):
    """Return the version with other inodes in the place of its first file."""
    changed = Version(version.image, version.header)
    first = changed.live.files()[0]
    others = [block for block in changed.live.below if block is not first]
    changed.live = changed.live._replace(below=(*others, *replacements))
    return changed


def test_a_missing_file_is_caught_while_a_node_is_damaged():
    with closing(System()) as system:
        system.rot("aa", nodes=0b100)
        version = system.world.disk(2).version
        report_prepared(system, version)
        with pytest.raises(Violation, match=PROMISE.text):
            report_prepared(system, with_inode_replaced(version))


def test_beyond_the_tolerance_a_file_may_be_hidden_but_not_changed():
    with closing(System()) as system:
        version = system.world.disk(2).version
        system.rot("aa", nodes=0b011)
        report_prepared(system, with_inode_replaced(version))
        first, second = version.live.files()[:2]
        with pytest.raises(Violation, match=PROMISE.text):
            report_prepared(system, with_inode_replaced(version, second._replace(entry=first.entry)))


def test_the_store_works_beside_a_placeholder_for_a_directory_block():
    with closing(System(masters=3, slaves=0, seed=30850, layout="network", disks="one small")) as system:
        system.only_without(0)
        system.put_many(client=0, files=7, size=393216, wait=30)
        system.only_without(2)
        system.change("put", "aa", 393216)
        system.rot_block(node=0, zone="directory", which=57)
        system.only_without(1)
        system.change("put", "cc", 700)
        system.recover()
        assert system.world.disk(2).version.live_files < system.world.disk(1).version.live_files
        system.away(0)
        system.change("put", "bb", 513)
        assert all(
            ("", "bb") in contents and len(contents["", "bb"]) == 513 for contents in system.world.model.possible()
        )
        system.finish()
