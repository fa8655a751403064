"""The two faults that come in the middle of a write: a node disconnects, or the directory cannot be written."""

from collections.abc import Callable, Sequence
from typing import Annotated, Literal

from msgspec import Meta, Struct

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.objects import Blockref, Chain, ClusterItem, Inode, Pfs
from hammer2_oracle.conform.port.messages import Node
from hammer2_proofs.original.operations.chain_model import Model
from hammer2_spec.vocabulary import ChainFlag, Error

type Write = Literal["modify", "resize", "create", "rename", "delete"]
type Damage = Literal["none", "before the change", "after the change"]


class Outage(Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True):
    """What goes wrong in a node's first call of one kind."""

    call: Write
    node: Node
    disconnects: tuple[Node, ...] = ()
    damage: Annotated[Damage, Meta(description="when the parent gets an error")] = "none"


class ModelWithOutages(Model):
    """Adds the outages to the model's own faults."""

    outages: Sequence[Outage] = ()
    """Those that have not yet come."""
    note_disconnect: Callable[[int], None] = staticmethod(lambda _slot: None)

    def _take_outage(self, call: Write, chain: Chain | None) -> Outage:
        node = self.node_of(deref(chain)).number
        outage = next((each for each in self.outages if (each.call, each.node) == (call, node)), Outage(call, node))
        self.outages = [each for each in self.outages if each is not outage]
        return outage

    def _end(self, outage: Outage, parent: Chain | None = None) -> None:
        if outage.damage != "none" and parent is not None:
            parent.error, parent.data = Error.IO, None
            parent.flags |= ChainFlag.MODIFIED
            self.unwritten.add(parent)
        for slot in outage.disconnects:
            deref(self.pfs).behind.add(slot)
            self.note_disconnect(slot)

    async def modify(self, chain: Chain, flags: int) -> None:
        """This call has no parent to damage."""
        await super().modify(chain, flags)
        self._end(self._take_outage("modify", chain))

    async def resize(self, ip: Inode | None, parent: Chain, chain: Chain, nradix: int, flags: int) -> None:
        """The port does not look at the parent here, so an outage that damages it must disconnect its node too."""
        await super().resize(ip, parent, chain, nradix, flags)
        self._end(self._take_outage("resize", chain), parent)

    async def create(
        self,
        parent: ClusterItem,
        item: ClusterItem,
        pmp: Pfs | None,
        key: int,
        keybits: int,
        type: int,
        bytes: int,
        flags: int,
    ) -> int:
        """If the parent fails after its change, the call returns 0."""
        outage, error = self._take_outage("create", parent.chain), int(Error.IO)
        if outage.damage != "before the change":
            error = await super().create(parent, item, pmp, key, keybits, type, bytes, flags)
        self._end(outage, parent.chain)
        return error

    async def rename(self, parent: ClusterItem, chain: Chain, bref: Blockref | None, flags: int) -> None:
        """If the parent fails before its change, the chain stays detached."""
        outage = self._take_outage("rename", chain)
        if outage.damage != "before the change":
            await super().rename(parent, chain, bref, flags)
        self._end(outage, parent.chain)

    async def delete(self, parent: Chain | None, chain: Chain, flags: int) -> None:
        """If the parent fails before its change, the chain stays attached."""
        outage = self._take_outage("delete", chain)
        if outage.damage != "before the change":
            await super().delete(parent, chain, flags)
        self._end(outage, parent)
