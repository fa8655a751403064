"""How a resync runs steps at the nodes, and the ways in which a pass can end early."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from enum import Enum

from hammer2_cluster.core.errors import UnavailableError
from hammer2_cluster.original.objects import Pfs
from hammer2_cluster.replication.failure.failures import Failures
from hammer2_cluster.replication.resynchronization.own_keys import own_keys
from hammer2_cluster.replication.state.control import Control
from hammer2_cluster.runners.front_end import FrontEnd
from hammer2_cluster.storage.device.device import DeviceError
from hammer2_cluster.storage.files.directory import with_name
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.chains import StoredChains
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.lock_order import to_be_flushed
from hammer2_models.replication.protocol.state import syncing
from hammer2_spec.vocabulary import DIRHASH_VISIBLE


class Interrupted(UnavailableError):
    """Raised when a pass loses its source, its target or its session. It can be started again."""


class Restart(Enum):
    """Why a pass gives way to another at once."""

    OVERTAKEN = "a write or a session has outdated the copy"
    REFUSED = "the target has promised a later epoch, or waits for that session's restamp"
    UNREADABLE = "the source cannot read a block"
    SECONDARY_FAILED = "a secondary source has failed"
    SPACE_FREED = "trees that the pass had pinned on the target were removed"


class RestartPass(Interrupted):
    """Ends a pass, but not the resync. The next pass copies only the rest."""

    def __init__(self, reason: Restart) -> None:
        super().__init__(reason.value)
        self.reason = reason


class MustGiveUp(Interrupted):
    """Ends a pass, so that the worker frees the target's old version."""


class MustRemount(Interrupted):
    """Ends a pass that has replaced the tree on the target's disk, but not that in its memory."""


@dataclass(frozen=True, slots=True, eq=False)
class NodeSteps:
    """The access of one resync to the nodes. It also owns that resync's pins. ``Resync`` describes the fields."""

    on: FrontEnd
    target: int
    pmp: Pfs
    chains: StoredChains
    control: Control
    failures: Failures

    @property
    def root(self) -> StoredChain:
        """The target's PFS root, which each remount replaces."""
        return self.failures.root(self.target)

    def copies(self, key: int) -> bool:
        """Return whether the element at a key of the super-root is replicated."""
        if self.chains.content is Content.FILES:
            return key >= DIRHASH_VISIBLE
        return not any(key in keys for keys in own_keys(has_soft_members=bool(self.failures.soft_types)))

    async def at[Result](self, node: int, step: Callable[[], Awaitable[Result]]) -> Result:
        """Run a step at a node, for as long as its device is active. Raises Interrupted, or the step's error."""
        await self.on.wait(lambda: not self.on.has_news_of(node), f"news of node {node}")
        handle = self.on.chains.kmalloc()
        handle.pmp = self.pmp

        async def perform(_: int) -> Result | DeviceError | UnavailableError:
            try:
                return await step()
            except (DeviceError, UnavailableError) as error:  # returned, so that a late one is dropped
                return error

        async for _, answer in self.on.ask(handle, perform, slots=[node], even_empty=True):
            if isinstance(answer, DeviceError):
                raise Interrupted(with_name(f"node {node}", answer)) from answer
            if isinstance(answer, UnavailableError):
                raise answer
            return answer
        raise Interrupted(f"node {node} does not answer")

    async def at_target[Result](self, step: Callable[[], Awaitable[Result]]) -> Result:
        """Run a step of a pass at the target, with its tree locked. Raises RestartPass if the pass is over.

        A later session restamps under the same lock and skips dirty nodes, so only one of the two succeeds.
        """

        async def perform() -> Result:
            async with to_be_flushed(self.root):
                self.require_active_pass()
                return await step()

        return await self.at(self.target, perform)

    def require_active_pass(self) -> None:
        """Raise RestartPass unless the target is still being copied to."""
        if not syncing(self.control.state.nodes[self.target]):
            raise RestartPass(Restart.OVERTAKEN)
