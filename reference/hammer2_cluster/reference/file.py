"""The file of a reference cluster, as one client sees it under its lock."""

from hammer2_cluster.core.errors import NoQuorumError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.data import rdata
from hammer2_cluster.original.modifying import modify
from hammer2_cluster.reference.arguments import check_data
from hammer2_cluster.reference.calling import discard_replaced_tables
from hammer2_cluster.reference.contents import FILE_NAME, data_in
from hammer2_cluster.reference.links.engine import at_its_node
from hammer2_cluster.reference.lock import Lock
from hammer2_cluster.storage.files.directory import edit_inode
from hammer2_cluster.storage.tree.inode_data import REGULAR_FILE, InodeData
from hammer2_spec.vocabulary import OpFlag


class LockedFile(Lock):
    """The result of ``ReferenceCluster.lock``."""

    @property
    def data(self) -> bytes:
        """The content at the focus. Raises NoQuorumError if there is none, and ViolationError without the lock."""
        self._require_lock("reading")
        focus = self.focus
        if focus is None:
            raise NoQuorumError("too few of the masters that were locked are left")
        return data_in(deref(deref(self._cluster.array[focus].chain).data))

    def modify(self, data: bytes) -> None:
        """Replace the content, with ``modify``, ``wdata`` and ``modsync``. It becomes durable at ``unlock``.

        Args:
            data: at most 512 bytes, which is the size that fits into the inode.

        Raises:
            ViolationError: the file is not locked, or its lock is shared.
            NoQuorumError: too few masters are left. The lock is released, and all its changes are discarded.
            WouldBlockError: a master that is needed is locked by another client. The effect is the same.
            NoSpaceError: too many disks are full. The effect is the same.
        """
        check_data(data)
        self._check_contract_after_unlock(modify, 0)
        self._require_lock("modify", exclusive=True)
        inode = InodeData(type=REGULAR_FILE, op_flags=OpFlag.DIRECTDATA, size=len(data), name=FILE_NAME)

        async def overwrite() -> None:
            await edit_inode(self._transaction.on, self._cluster, inode, bytes(data))
            self._transaction.edits.note_overwritten(lambda chain: chain is at_its_node(rdata(self._cluster)))
            await discard_replaced_tables(self._transaction.on, self._cluster)

        self._transaction.perform(overwrite)
