"""Two clauses, called directly on states that the directed cases do not reach."""

from types import SimpleNamespace

import pytest

from hammer2_cluster.original.objects import Cluster
from hammer2_spec.effects import frames, modifying
from hammer2_spec.effects.writing import lacks_the_write
from hammer2_spec.vocabulary import ClusterFlag, Error


@pytest.mark.parametrize("stale", ["cparent", "cluster"])
def test_an_unlock_is_checked_on_every_argument(stale, monkeypatch):
    clusters = {"cparent": Cluster(0), "cluster": Cluster(1)}
    names = {id(cluster): name for name, cluster in clusters.items()}
    call = SimpleNamespace(arguments=[*clusters.values()], name_of=lambda cluster: names[id(cluster)])
    monkeypatch.setattr(frames, "_was_unlocked", lambda *_: True)
    assert frames.an_unlock_leaves_no_verdict(call)
    clusters[stale].flags = ClusterFlag.RDHARD
    assert stale in frames.an_unlock_leaves_no_verdict(call).subject


def test_a_modify_that_returns_zero_must_have_written_although_the_cluster_has_lost_its_access(monkeypatch):
    monkeypatch.setattr(modifying, "writable_members", lambda *_: {0: "a chain without a call"})
    old = SimpleNamespace(entry=SimpleNamespace(before={}, last_calls=lambda _: {}))
    assert modifying.each_writable_member_is_modified(None, Cluster(0), 0, result=0, OLD=old) == lacks_the_write(0)
    assert modifying.each_writable_member_is_modified(None, Cluster(0), 0, result=Error.INCOMPLETE, OLD=old)
