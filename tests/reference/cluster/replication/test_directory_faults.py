"""The store loses no file in a refused rename, and has none of the faults F51 to F54.

Each test lets its fault strike at every moment of one call.
"""

from contextlib import suppress
from functools import partial
from itertools import count, product

import pytest

from hammer2_cluster.core.errors import NoSpaceError, UnavailableError
from hammer2_cluster.replication.session.sessions import Unwritten
from hammer2_cluster.storage.device.faults import Fault, Kind
from tests.support.cluster_kit import FAST, Cluster, equal_nodes, nothing, tids_below
from tests.support.sim_kit import devices_with
from tests.support.store_kit import files_in, problems

pytestmark = pytest.mark.slow
REFUSALS = (UnavailableError, Unwritten, NoSpaceError)
FILES = {b"%d" % number: b"old %d" % number for number in range(8)}
"""They fill the root's block table, so that an insertion adds an indirect block."""
NEW = b"new" * 400


def started(masters):
    cluster = Cluster(masters, watched=True, memories=devices_with(masters, FILES))
    cluster.sim.run(0, cluster.sessions[0].write(nothing))
    cluster.sim.settle()
    return cluster


def attempt(cluster, call, strike=lambda: None, moment=0):
    """Strike after so many events. Return whether the call has lasted that long, and whether it has succeeded."""
    cluster.sim.start(0, cluster.ons[0].perform(call, REFUSALS, FAST))
    while moment and not cluster.sim.has_ended(0):
        cluster.sim.happen()
        moment -= 1
    has_struck = not cluster.sim.has_ended(0)
    strike()
    while not cluster.sim.has_ended(0):
        cluster.sim.happen()
    with suppress(*REFUSALS):
        cluster.sim.result(0)
        return has_struck, True
    return has_struck, False


def write(cluster, change, *arguments):
    return partial(cluster.sessions[0].write, partial(change, cluster.filesystems[0], *arguments))


def files_after_recovery(cluster):
    """Return the files, once all nodes are back and equal."""
    nodes = tuple(range(len(cluster.devices)))
    for node in nodes:
        cluster.devices[node].faults.clear()
        cluster.failures.returned(node)
    cluster.sim.settle()
    cluster.sim.run(0, cluster.ons[0].perform(partial(cluster.sessions[0].write, nothing), REFUSALS))
    assert equal_nodes(cluster, nodes)
    assert len({tuple(tids_below(cluster.failures.root(node))) for node in nodes}) == 1
    assert not problems(cluster.devices)
    return cluster.sim.run(0, cluster.sessions[0].read(partial(files_in, cluster.filesystems[0])))


def after_each_disconnect(masters, change, *arguments):
    """Yield whether the write has succeeded, and the files."""
    for moment in count():
        cluster = started(masters)
        strike = partial(cluster.failures.disconnected, masters - 1)
        has_struck, succeeded = attempt(cluster, write(cluster, change, *arguments), strike, moment)
        yield succeeded, files_after_recovery(cluster)
        if not has_struck:
            return


def after_each_error(masters, kind, change, *arguments):
    """The same, for one failed call of a device."""
    for earlier in count():
        cluster, fault = started(masters), Fault(kind, times=1, after=earlier)
        cluster.devices[0].faults.append(fault)
        _, succeeded = attempt(cluster, write(cluster, change, *arguments))
        cluster.sim.settle()
        if fault.times:
            return
        yield succeeded, files_after_recovery(cluster)


def assert_all_or_nothing(outcomes, changed):
    outcomes = [*outcomes]
    assert outcomes
    for succeeded, files in outcomes:
        assert files == changed or (files == FILES and not succeeded)


def rename(filesystem):
    return filesystem.rename(b"0", b"moved")


def put(filesystem):
    return filesystem.put(b"new", [NEW], len(NEW))


@pytest.mark.parametrize("fault", ["disconnect", Kind.WRITE_ERROR, Kind.READ_ERROR])
def test_a_refused_rename_leaves_the_file_under_exactly_one_name(fault):
    outcomes = after_each_disconnect(2, rename) if fault == "disconnect" else after_each_error(2, fault, rename)
    assert_all_or_nothing(outcomes, {b"moved" if name == b"0" else name: data for name, data in FILES.items()})


@pytest.mark.parametrize("masters", [1, 2])
def test_nodes_that_return_during_a_search_hide_no_new_file(masters):
    async def put_and_list(filesystem):
        await put(filesystem)
        listings.append({name async for name, _ in filesystem.names()})

    def drop_the_link():
        for node in range(masters):
            cluster.failures.disconnected(node)
            cluster.failures.returned(node)

    listings = []
    for moment in count():
        cluster = started(masters)
        has_struck, _ = attempt(cluster, write(cluster, put_and_list), drop_the_link, moment)
        if not has_struck:
            break
    assert {frozenset(names) for names in listings} == {frozenset([*FILES, b"new"])}


def test_a_creation_that_one_of_two_masters_has_no_space_for_leaves_equal_tids():
    assert_all_or_nothing(after_each_error(2, Kind.FULL, put), FILES | {b"new": NEW})


@pytest.mark.parametrize("masters", [1, 3])
def test_a_new_file_that_a_node_could_not_write_is_never_read_unfilled(masters):
    assert_all_or_nothing(after_each_error(masters, Kind.WRITE_ERROR, put), FILES | {b"new": NEW})


def test_two_read_errors_in_a_removal_cost_no_file_and_no_quorum():
    outcomes = []
    for reads in product(range(4), repeat=2):
        cluster = started(3)
        for node, earlier in enumerate(reads):
            cluster.devices[node].faults.append(Fault(Kind.READ_ERROR, times=1, after=earlier))
        _, succeeded = attempt(cluster, write(cluster, lambda filesystem: filesystem.remove(b"0")))
        outcomes.append((succeeded, files_after_recovery(cluster)))
    assert {succeeded for succeeded, _ in outcomes} == {False, True}
    assert_all_or_nothing(outcomes, {name: data for name, data in FILES.items() if name != b"0"})
