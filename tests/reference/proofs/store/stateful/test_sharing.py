"""The exemptions of the promise SHARING hide no more than they must."""

from contextlib import closing

import pytest

from hammer2_proofs.common.promises import Violation
from hammer2_proofs.store.stateful.injected_bugs import injected
from hammer2_proofs.store.stateful.system import System

pytestmark = pytest.mark.long
MASTER, SLAVE = 0, 3


def another_node_is_suspect(system):
    system.history.suspects.add(MASTER)


def the_slave_is_no_longer_suspect(system):
    system.history.suspects.add(SLAVE)
    system.heal()


def files_are_changed_but_not_copied(system):
    system.change("put", "cc", 700, 0)
    system.change("remove", "cc", 700, 0)
    system.put_alike(0, "equal CRCs", 4096)


def copy_two_snapshots(between):
    with closing(System(3, 1, 0)) as system:
        system.put_many(0, 70, 700, 30, None)
        system.change("snapshot", "aa", 700, 0)
        system.heal()
        between(system)
        system.change("snapshot", "bb", 700, 0)
        system.resync(0, 0, None)
        system.finish()


@pytest.mark.parametrize(
    "between", [another_node_is_suspect, the_slave_is_no_longer_suspect, files_are_changed_but_not_copied]
)
def test_a_second_copy_of_a_table_is_found_beside_an_exemption(between):
    copy_two_snapshots(between)
    with injected("a copied snapshot shares no tables"), pytest.raises(Violation, match=f"node {SLAVE} gets a second"):
        copy_two_snapshots(between)
