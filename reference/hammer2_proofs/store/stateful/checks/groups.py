"""The promise of group commit: small puts that wait together share a commit.

That each of them is durable when it returns, and fails only for its own reasons, is checked as for any other put.

Files of one commit have the same ``mirror_tid``. Sharing is required only of puts with different names and no timeout,
and only if the run ``is_calm``: all masters had space, and there was no fault.
"""

from collections.abc import Sequence
from typing import Final

from hammer2_cluster.storage.tree.inode_data import InodeData
from hammer2_proofs.common.promises import Promise
from hammer2_proofs.store.stateful.model import Change
from hammer2_proofs.store.stateful.simulator.events import Rare
from hammer2_proofs.store.stateful.simulator.world import World

PROMISE: Final = Promise("small puts that wait together share a commit")


def have_room_for_group(world: World, puts: Sequence[Change]) -> bool:
    """Return whether all masters can take these puts at once. Otherwise the store may try them one by one."""
    size = sum(put.size for put in puts)
    return all(world.disk(n).version.has_room_for(world.newest_version(), size) for n in world.masters)


def check_group(world: World, puts: Sequence[Change], *, has_timeout: bool, is_calm: bool) -> None:
    """Check the commits of puts that one client began at once, and that were all acknowledged."""
    version = world.newest_version()
    names = {put.name.encode() for put in puts}
    inodes = [inode for label, inode in version.files() if not label and InodeData.read(inode.data).name in names]
    if len({inode.entry.mirror_tid for inode in inodes}) < len(names):
        world.events.met(Rare.TIMEOUT_IN_GROUP if has_timeout else Rare.SHARED_COMMIT)
    elif is_calm and not has_timeout:
        PROMISE.require(len(names) < len(puts), f"no two of {len(puts)} small puts that began at once share a commit")
