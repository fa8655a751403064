"""Read from the members that a vote has accepted: from the focus, unless it is slow or damaged.

Every copy on a quick node is read and checked, so that ordinary reads notice damage early. A slow node would then set
the pace, so a read begins without the slow nodes. If it meets damage, it starts again with all nodes: the block tables
of a slow node may lead to the only good copy. Even then, a slow node's data is read only where it is needed.
"""

from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from typing import Final, NamedTuple

from hammer2_cluster.core import contracts
from hammer2_cluster.core.errors import DamagedError
from hammer2_cluster.storage.files.blocks import Block, Unreadable, identity
from hammer2_cluster.storage.files.replicas import Copies, Replicas, leading, without_outvoted
from hammer2_cluster.storage.files.view import View
from hammer2_cluster.storage.tree.blockref import Entry
from hammer2_cluster.storage.tree.inode_data import FileId
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_spec.vocabulary import BrefType


class Vote(NamedTuple):
    """The result of locking and resolving the root of one version."""

    tid: int
    focus: int
    accepted: tuple[int, ...]
    """The members that agree with the quorum, including the focus."""

    def rank(self, node: int) -> tuple[bool, bool]:
        """Return a key that sorts the focus first, then the other accepted members, then the rest."""
        return node != self.focus, node not in self.accepted


class _SlowNodesNeededError(Exception):
    """A read without the slow nodes has met damage."""


def _is_bad(node: int, blocks: Mapping[int, Block]) -> bool:
    return isinstance(blocks.get(node), Unreadable)


def _has_good_accepted_copy(vote: Vote, blocks: Mapping[int, Block]) -> bool:
    return any(isinstance(blocks.get(node), bytes) for node in vote.accepted)


@contracts.require(lambda vote: vote.focus in vote.accepted, "the vote accepted its focus")
@contracts.require(
    lambda vote, holders, slow, blocks: vote.focus in blocks or vote.focus in slow or vote.focus not in holders,
    "the focus was read, unless it is slow",
)
@contracts.require(
    lambda vote, holders, blocks: (
        _has_good_accepted_copy(vote, blocks) or all(node in blocks for node in holders if node in vote.accepted)
    ),
    "the accepted members were read until one had a good copy",
)
@contracts.ensure(
    lambda blocks, result: result is None or isinstance(blocks[result], bytes), "no damaged data is returned"
)
@contracts.ensure(
    lambda vote, holders, slow, blocks, result: (
        result == vote.focus or vote.focus not in holders or vote.focus in slow or _is_bad(vote.focus, blocks)
    ),
    "data comes from the focus, unless the focus is slow or has no good copy",
)
@contracts.ensure(
    lambda vote, holders, blocks, result: (
        result in vote.accepted or all(_is_bad(node, blocks) for node in holders if node in vote.accepted)
    ),
    "data comes from a member that the vote accepted, unless none of them has a good copy",
)
def source_of(vote: Vote, holders: Collection[int], slow: Collection[int], blocks: Mapping[int, Block]) -> int | None:  # noqa: ARG001 - the contracts use them
    """Return the node whose copy of a block the user gets, or None if there is no good copy.

    A member that the vote rejected is the last resort. Its copy has the key and tid that the accepted version names.

    Args:
        vote: the vote on the version.
        holders: the nodes that have the block.
        slow: the nodes that need not be read.
        blocks: the copies that were read.
    """
    return min((node for node, block in blocks.items() if isinstance(block, bytes)), key=vote.rank, default=None)


class VotedReplicas(Replicas):
    """A reader that chooses among the copies of a block by a vote."""

    def __init__(self, replicas: Replicas, vote: Vote, slow_nodes: Callable[[], Collection[int]]) -> None:
        """Read as ``replicas`` does. ``slow_nodes`` is asked for each block, since a node may slow down at any time."""
        super().__init__(replicas.read, replicas.lenders)
        self._vote: Final = vote
        self._slow_nodes: Final = slow_nodes
        self._last: tuple[Copies, Block] = {}, Unreadable()
        """A file's inode is needed for its name, its size and its content, one after the other."""

    async def content(self, copies: Copies, file: FileId | None = None) -> Block:
        """Return a good copy of a block."""
        if copies is not self._last[0]:
            self._last = copies, await super().content(copies, file)
        return self._last[1]

    async def _choose(self, copies: Copies) -> Block:
        vote = self._vote
        wanted = identity(leading(copies))
        holders = [node for node, entry in copies.items() if identity(entry) == wanted]
        slow = self._slow_nodes()
        blocks = {node: await self.read(node, copies[node]) for node in holders if node not in slow}
        for node in holders:
            if node in slow and not _has_good_accepted_copy(vote, blocks):
                blocks[node] = await self.read(node, copies[node])
        if leading(copies).type == BrefType.DATA:
            blocks = without_outvoted(blocks)
        source = source_of(vote, holders, slow, blocks)
        return Unreadable() if source is None else blocks[source]


class VotedReader(NamedTuple):
    """Chooses the nodes for the reads of one version."""

    vote: Vote
    slow_nodes: Callable[[], Collection[int]]
    poll: Callable[[], None]
    """Called before each read of a block."""

    def read[Result](self, volumes: Mapping[int, Volume], look: Callable[[View], Result]) -> Result:
        """Call ``look`` with a view of the quick nodes and, if they are not enough, again with a view of all."""
        ranked = {node: volumes[node] for node in sorted(volumes, key=self.vote.rank)}
        replicas = Replicas.of(ranked, self.poll)
        slow = self.slow_nodes()
        quick = {node: volume for node, volume in ranked.items() if node not in slow}
        if len(quick) < len(ranked):
            with suppress(_SlowNodesNeededError, DamagedError):
                return look(self._view(quick, _stopping_at_damage(replicas)))
        return look(self._view(ranked, replicas))

    def _view(self, volumes: Mapping[int, Volume], replicas: Replicas) -> View:
        return View(volumes, self.vote.tid, replicas=VotedReplicas(replicas, self.vote, self.slow_nodes))


def _stopping_at_damage(replicas: Replicas) -> Replicas:
    async def read(node: int, entry: Entry) -> Block:
        block = await replicas.read(node, entry)
        if isinstance(block, Unreadable):
            raise _SlowNodesNeededError
        return block

    return Replicas(read)
