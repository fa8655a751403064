"""A reference cluster whose operations reach the nodes through messages."""

from contextlib import suppress
from itertools import count

import pytest
from icontract import ViolationError

from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.reference import NodeState, NoQuorumError, ReferenceCluster, UnknownOutcomeError
from hammer2_cluster.reference import operations as op
from hammer2_cluster.reference.inspection import engine_of
from hammer2_cluster.reference.links import messages
from hammer2_cluster.reference.links.ends import NodeEnd
from hammer2_cluster.reference.links.engine import at_its_node
from hammer2_cluster.reference.links.messages import MAX_MESSAGE_BYTES, Call, Forget, Update, decoded, encoded
from hammer2_cluster.storage.tree.inode_data import TABLE_AT
from hammer2_spec.vocabulary import ChainFlag


def write(cluster, data):
    with cluster.lock() as file:
        file.modify(data)


@pytest.mark.claims("C07")
def test_a_write_sends_these_messages_to_each_master(monkeypatch):
    received, receive = {0: [], 1: [], 2: []}, NodeEnd.receive

    async def note(end, data):
        message = decoded(data)
        received[end.root.hmp].append(message.name if isinstance(message, Call) else set(message.fields))
        return await receive(end, data)

    monkeypatch.setattr(NodeEnd, "receive", note)
    with ReferenceCluster(links=True) as cluster:
        write(cluster, b"new")
        expected = ["root", "lock", "lookup", "unlock", "modify", {"data"}, "unlock", "drop"]
        assert received == dict.fromkeys(range(3), expected)
        assert [node.data for node in cluster.nodes] == [b"new"] * 3


@pytest.mark.claims("C83", "C84", "C86")
@pytest.mark.parametrize("node", [0, 2], ids=["the focus", "another master"])
@pytest.mark.slow
def test_a_write_survives_a_cut_at_every_message_and_the_node_stores_all_of_it_or_nothing(node):
    outcomes = set()
    for after in count():
        with ReferenceCluster(links=True) as cluster:
            cluster.cut(node, after=after)
            write(cluster, b"new")
            if cluster.planned_cuts:
                break
            assert cluster.nodes[node].state is NodeState.FAILED
            assert [other.data for other in cluster.nodes].count(b"new") >= 2
            outcomes.add(cluster.nodes[node].data)
            cluster.reconnect(node)
            assert cluster.resync(node)
            assert [other.data for other in cluster.nodes] == [b"new"] * 3
            assert cluster.leaks() == []
    assert after > 10
    assert outcomes == {b""}, "every message comes before the commit"


@pytest.mark.slow
def test_a_cut_that_loses_the_quorum_commits_nothing():
    for after in count():
        with ReferenceCluster(2, links=True) as cluster:
            cluster.cut(1, after=after)
            with suppress(NoQuorumError, UnknownOutcomeError):
                write(cluster, b"new")
                assert cluster.planned_cuts
                break
            assert cluster.nodes[1].data == b""
    assert after > 10


def test_an_edit_that_is_lost_with_the_link_to_the_focus_is_not_acknowledged():
    with ReferenceCluster(links=True) as cluster:
        write(cluster, b"old")
        file = cluster.lock()
        file.call(op.modify, file.cluster, 0)
        file.call(op.wdata, file.cluster).data[TABLE_AT : TABLE_AT + 3] = b"new"
        cluster.cut(file.focus, after=0)
        with pytest.raises(ViolationError, match="call modsync first"):
            file.unlock()


@pytest.mark.parametrize(("calls", "advice"), [((), "call modify first"), ((op.modify,), "call modsync")])
def test_a_stray_edit_of_a_mirror_is_refused(calls, advice):
    with ReferenceCluster(links=True) as cluster:
        file = cluster.lock()
        for operation in calls:
            file.call(operation, file.cluster, 0)
        file.call(op.rdata, file.cluster).data[TABLE_AT] = 1
        with pytest.raises(ViolationError, match=advice):
            file.unlock()


def test_an_edit_of_one_flag_keeps_the_flags_that_the_node_has_changed_meanwhile():
    with ReferenceCluster(1, links=True) as cluster:
        file = cluster.lock()
        mirror = file.cluster.focus
        at_its_node(mirror).flags |= ChainFlag.ONFLUSH  # as after another client's write below it
        file.call(op.set_chainflags, file.cluster, ChainFlag.UNLINKED)
        file.call(op.modify, file.cluster, 0)
        both = ChainFlag.ONFLUSH | ChainFlag.UNLINKED
        assert at_its_node(mirror).flags & both == mirror.flags & both == both


@pytest.mark.claims("C03")
def test_a_mirror_has_no_data_without_its_lock_and_is_validated_by_the_next_one():
    with ReferenceCluster(links=True) as cluster:
        with cluster.lock_directory(1, shared=True) as directory:
            mirror = directory.cluster.focus
            old_tid = mirror.bref.mirror_tid
        assert mirror.data is None
        write(cluster, b"new")
        with cluster.lock_directory(1, shared=True) as directory:
            assert directory.cluster.focus is mirror
            assert mirror.bref.mirror_tid == cluster.nodes[0].tid > old_tid


def test_a_link_forgets_the_chains_that_its_client_has_released():
    with ReferenceCluster(1, links=True) as cluster, cluster.lock_directory() as directory:
        link = directory.cluster.focus.link
        at_the_start = len(link.chains)
        for number in range(12):
            directory.create(b"%d" % number)
        assert link.chains.keys() == link.wire.end.chains.keys()
        assert len(link.chains) <= at_the_start + 3


def test_a_planned_cut_outlasts_a_restart_and_can_be_cancelled():
    with ReferenceCluster(links=True) as cluster:
        cluster.cut(1, after=3)
        cluster.restart()
        assert cluster.planned_cuts == {1: 3}
        cluster.cancel_planned_failures()
        write(cluster, b"new")
        assert {node.state for node in cluster.nodes} == {NodeState.IN_SYNC}


def test_a_planned_cut_lets_exactly_so_many_messages_arrive():
    with ReferenceCluster(links=True) as cluster:
        cluster.cut(1, after=1000)
        write(cluster, b"new")
        needed = 1000 - cluster.planned_cuts[1]
    for after, state in ((needed, NodeState.IN_SYNC), (needed - 1, NodeState.FAILED)):
        with ReferenceCluster(links=True) as cluster:
            cluster.cut(1, after=after)
            write(cluster, b"new")
            assert cluster.nodes[1].state is state


def test_wrong_cuts_are_refused():
    with ReferenceCluster() as cluster, pytest.raises(ValueError, match="links=True"):
        cluster.cut(0)
    with pytest.raises(TypeError, match="links"):
        ReferenceCluster(links=1)
    with ReferenceCluster(links=True) as cluster:
        with pytest.raises(ValueError, match="after"):
            cluster.cut(0, after=-1)
        cluster.cut(0)
        with pytest.raises(ValueError, match="reconnect it first"):
            cluster.cut(0)


@pytest.mark.parametrize(
    ("data", "cause"),
    [
        (b"", "truncated"),
        (b"\xc1", "malformed"),
        (encoded(Forget(1)), "takes no Forget"),
        (encoded(Call("sync", [])), "no call 'sync'"),
        (bytes(MAX_MESSAGE_BYTES + 1), "at most"),
    ],
    ids=["empty", "no message", "for a client", "unknown call", "too large"],
)
def test_a_node_refuses_a_wrong_message(data, cause):
    with ReferenceCluster(1) as cluster:
        engine = engine_of(cluster)
        with pytest.raises(ValueError, match=cause):
            at_once(NodeEnd(engine.chains, engine.roots()[0]).receive(data))


def test_the_largest_update_fits_into_a_message():
    with ReferenceCluster(1, links=True) as cluster, cluster.lock() as file:
        names = file.cluster.focus.link._state_of(file.cluster.focus)  # noqa: SLF001 - all fields
    fields = dict.fromkeys(names, op.KEY_MAX) | {"data": bytes(1 << messages.MAX_RADIX)}
    assert decoded(encoded(Update(op.KEY_MAX, fields))).fields == fields


@pytest.mark.parametrize(
    "data",
    [b"", b"\xc1", b"\x91\xa1x", b"\x93\xa4Call\xa1\xff\x90", b"\x93\xa6Forget\x01" + b"\x91" * 60_000],
    ids=["empty", "reserved", "tag", "text", "nested"],
)
def test_bytes_that_are_no_message_raise_value_error(data):
    with pytest.raises(ValueError, match=r"no message|utf-8"):
        decoded(data)
