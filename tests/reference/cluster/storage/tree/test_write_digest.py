"""The digest of a write at each node, and the fence against ended sessions."""

from collections.abc import Callable, Coroutine
from typing import Any, cast

import pytest

from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.objects import Blockref, Chain, ClusterItem
from hammer2_cluster.runners.node import Fenced
from hammer2_cluster.storage.tree.write_digest import NOTHING, SPOILED, Journal
from hammer2_spec.vocabulary import BrefFlag, BrefType, ChainFlag, Error

EPOCH = 3


class Below:
    """A layer in which every change succeeds, or none does."""

    def __init__(self, error: int = Error.NONE) -> None:
        self.error, self.calls = error, 0

    async def create(self, parent: ClusterItem, item: ClusterItem, *_: object) -> int:
        self.calls += 1
        if not self.error:
            item.chain = chain(parent.chain)
        return self.error

    async def rename(self, parent: ClusterItem, renamed: Chain, *_: object) -> None:
        self.calls += 1
        renamed.parent = None if self.error else parent.chain

    async def delete(self, _: Chain | None, deleted: Chain, *__: object) -> None:
        self.calls += 1
        deleted.flags |= 0 if self.error else ChainFlag.DELETED

    async def modify(self, modified: Chain, *_: object) -> None:
        self.calls += 1
        modified.error = self.error

    async def resize(self, _: object, __: Chain, resized: Chain, *___: object) -> None:
        self.calls += 1
        resized.error = self.error


def chain(parent: Chain | None = None, *, hmp: int = 0, key: int = 7, flags: int = 0, size: int = 1024) -> Chain:
    return Chain(1, Blockref(BrefType.INODE, key=key, flags=flags), size, parent=parent, hmp=hmp)


CHANGES: dict[str, Callable[[Journal, Chain, Chain], Coroutine[Any, Any, Any]]] = {
    "create": lambda journal, parent, chain: journal.create(
        ClusterItem(parent), ClusterItem(chain), None, 7, 0, 1, 1024, 0
    ),
    "rename": lambda journal, parent, chain: journal.rename(ClusterItem(parent), chain, None, 0),
    "delete": lambda journal, parent, chain: journal.delete(parent, chain, 0),
    "modify": lambda journal, _, chain: journal.modify(chain, 0),
    "resize": lambda journal, parent, chain: journal.resize(None, parent, chain, 10, 0),
}


def digest_after(
    what: str,
    *,
    error: int = Error.NONE,
    hmp: int = 0,
    key: int = 7,
    flags: int = 0,
    size: int = 1024,
    before: tuple[str, ...] = (),
) -> bytes:
    """Return a node's digest after the changes ``before``, followed by this one."""
    journal = Journal(cast("ChainLayer", Below(error)))
    journal.begin(hmp, EPOCH)
    for change in (*before, what):
        parent = chain(hmp=hmp, key=1)
        at_once(CHANGES[change](journal, parent, chain(parent, hmp=hmp, key=key, flags=flags, size=size)))
    return journal.digest(hmp)


@pytest.mark.parametrize("what", CHANGES)
def test_digest_includes_successful_changes_and_omits_failed_ones(what: str) -> None:
    assert digest_after(what) not in (NOTHING, SPOILED, *(digest_after(other) for other in {*CHANGES} - {what}))
    assert digest_after(what, error=Error.IO) == NOTHING


@pytest.mark.parametrize("what", [what for what in CHANGES if what != "create"])
def test_nodes_have_equal_digests_if_they_did_the_same_in_the_same_order(what: str) -> None:
    assert digest_after(what) == digest_after(what, hmp=1)
    assert digest_after(what) != digest_after(what, key=8)
    assert digest_after(what) != digest_after(what, size=2048)
    assert digest_after(what) != digest_after(what, before=(what,))
    assert digest_after("modify", before=("delete",)) != digest_after("delete", before=("modify",))


def test_digest_ignores_the_key_of_a_pfs_root() -> None:
    assert digest_after("modify", key=8, flags=BrefFlag.PFSROOT) == digest_after("modify", flags=BrefFlag.PFSROOT)
    assert digest_after("modify", key=8, flags=BrefFlag.ZERO) != digest_after("modify", flags=BrefFlag.ZERO)


@pytest.mark.parametrize("what", CHANGES)
def test_change_from_an_ended_session_is_fenced(what: str) -> None:
    below = Below()
    journal = Journal(cast("ChainLayer", below))
    journal.begin(0, EPOCH)
    asked: list[tuple[int, int]] = []

    def may_change(n: int, epoch: int) -> bool:
        asked.append((n, epoch))
        return False

    journal.may_change = may_change
    parent = chain()
    with pytest.raises(Fenced, match="node 0"):
        at_once(CHANGES[what](journal, parent, chain(parent)))
    assert (below.calls, asked) == (0, [(0, EPOCH)])
    assert journal.digest(0) == NOTHING
    with pytest.raises(Fenced, match="node 1"):
        at_once(CHANGES[what](journal, chain(hmp=1), chain(parent, hmp=1)))
    assert asked[-1] == (1, 0), "no write has begun there"


@pytest.mark.parametrize("what", ["modify", "resize"])
@pytest.mark.parametrize(("before", "after"), [(Error.NONE, Error.INCOMPLETE), (Error.CHECK, Error.CHECK)])
def test_fenced_chain_gets_an_error_that_prevents_edits_and_hides_no_damage(what, before, after):
    journal, edited = Journal(cast("ChainLayer", Below())), chain()
    edited.error = before
    journal.may_change = lambda _n, _epoch: False
    with pytest.raises(Fenced):
        at_once(CHANGES[what](journal, chain(), edited))
    assert edited.error == after


def test_spoiled_digest_stays_spoiled_until_the_next_write() -> None:
    journal = Journal(cast("ChainLayer", Below()))
    journal.spoil(0)
    at_once(journal.modify(chain(), 0))
    assert journal.digest(0) == SPOILED
    journal.begin(0, EPOCH)
    assert journal.digest(0) == NOTHING
