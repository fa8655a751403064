"""Give the chain layer of the threads a disk on each node, for one client."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from hammer2_plain.structures import Blockref, Chain, Cluster, Item, Pfs, owner_of
from hammer2_proofs.threads.tree import JUNK, Block, Node, block, covers, entries_of, first_entry
from hammer2_proofs.threads.unguarded import Unchecked
from hammer2_proofs.tree.faults import DISCONNECTS, DISK_FAILS, FILLED_UP, UNFILLED, Faults
from hammer2_spec.vocabulary import BrefType, ChainFlag, Error

FIRST_TID: Final = 1
"""With 0, the disks would be blank."""


def chains_from(chain: Block) -> Iterator[Block]:
    """Yield a chain, and all chains below it."""
    yield chain
    for child in chain.children:
        yield from chains_from(child)


def clone(chain: Block, slot: int, parent: Block | None = None) -> Block:
    """Return what a disk stores of a chain and of all chains below it."""
    bref = Blockref(**vars(chain.bref))
    twin = Block(bref, chain.bytes, parent=parent, hmp=slot, pmp=chain.pmp, name=chain.name, stored=chain.stored)
    twin.children = [clone(child, slot, twin) for child in chain.children]
    return twin


def stamp(chain: Block, tid: int) -> bool:
    """Give a tid to the modified chains and their ancestors. Return whether this chain is one of them."""
    stamped = [child for child in chain.children if stamp(child, tid)]
    if not stamped and not chain.flags & ChainFlag.MODIFIED:
        return False
    chain.flags &= ~ChainFlag.MODIFIED
    chain.bref.mirror_tid = tid
    return True


class StoredTree(Unchecked):
    """This implements ``Disks`` too. The order of locks is left to the search of threads."""

    halves = (0, 1)

    def __init__(self, nodes: tuple[Node, ...], faults: Faults) -> None:
        # Some tables begin with an entry too many, so that they split even after a move has detached one.
        super().__init__(tuple(node._replace(capacity=node.capacity + 1) for node in nodes), faults)
        self.nodes = nodes
        faults.before_waiting = self.let_nodes_disconnect
        self.slots = range(len(nodes))
        self.pfs.tid = FIRST_TID
        for chain in self.blocks:
            chain.bref.mirror_tid = FIRST_TID
        self.disks = [clone(self.root_of(slot), slot) for slot in self.slots]
        self.other_roots = [self._clone_the_other_roots(slot) for slot in self.slots]
        """What each disk holds beside the PFS, such as its snapshots."""
        self.volume_tids = [FIRST_TID for _ in self.slots]
        self.disconnected: set[int] = set()
        """The nodes that have disconnected since their last remount."""

    def root_of(self, slot: int) -> Block:
        """Return a node's root in memory."""
        return block(self.root.member(slot))

    def unmarked(self) -> list[int]:
        """Return the nodes without a mark."""
        return [slot for slot in self.slots if slot not in self.pfs.behind]

    def renew_the_inodes(self) -> dict[str, Cluster]:
        """Keep a cluster of each element of an unmarked node. Return each one by its name and by its place, as a/1."""
        chains = [{chain.name: chain for chain in chains_from(self.root_of(slot))} for slot in self.slots]
        inodes = {"root": self.root}
        for name, chain in chains[self.unmarked()[0]].items():
            if chain.bref.type != BrefType.INDIRECT and name != "root":
                directory = block(owner_of(block(chain.parent))).name
                self.places[name] = directory, chain.bref.key
                self.kept[name] = replace(self.root, array=[Item(of_node.get(name)) for of_node in chains])
                inodes[name] = inodes[f"{directory}/{chain.bref.key}"] = self.kept[name]
        return inodes

    # Further faults and checks of the chain layer

    def let_nodes_disconnect(self, action: str) -> None:
        """Give each unmarked node a chance to disconnect."""
        for slot in self.unmarked():
            if self.schedule.has_fault(f"node {slot} {DISCONNECTS} before the client {action}"):
                self.disconnect(slot)

    def disconnect(self, slot: int) -> None:
        """Let a node go. It returns at once, without its unflushed changes."""
        super().disconnect(slot)
        self.disconnected.add(slot)

    def chain_lookup(
        self, parent: Item, key_next: int, key_beg: int, key_end: int, flags: int
    ) -> tuple[Chain | None, int]:
        """F43: the port must ascend on all nodes, and not leave that to the search of each one."""
        if not covers(block(parent.chain), key_beg, key_end):
            self.schedule.fail(f"a search begins at {parent.chain}, which does not cover its keys")
        self.schedule.pause(f"searches {parent.chain}")
        return super().chain_lookup(parent, key_next, key_beg, key_end, flags)

    def entry_in(self, table: Block, key_beg: int, key_end: int) -> Block | None:
        """A node that has disconnected finds the entries of its disk."""
        entry = first_entry(table, key_beg, key_end)
        leads_down = entry is not None and entry.bref.type == BrefType.INDIRECT and entry.bref.key <= key_beg
        if table.hmp not in self.disconnected or leads_down:
            return entry
        name = block(owner_of(table)).name
        on_disk = next((entries_of(each) for each in chains_from(self.disks[table.hmp]) if each.name == name), {})
        for key, stored in sorted(on_disk.items()):
            if key_beg <= key <= key_end and covers(table, key, key):
                self.blocks.append(clone(stored, table.hmp, table))
                return self.blocks[-1]
        return None

    def has_room(self, chain: Chain, _is_delete: bool) -> bool:
        """A node can be full at any write."""
        return not self._has_fault(block(chain), FILLED_UP)

    def chain_create(
        self, parent: Item, child: Item, pmp: Pfs | None, key: int, keybits: int, type: int, bytes: int, flags: int
    ) -> int:
        """A new chain may be attached although its block cannot be written."""
        is_new = child.chain is None
        error = super().chain_create(parent, child, pmp, key, keybits, type, bytes, flags)
        if is_new and not error and self._has_fault(chain := block(child.chain), UNFILLED):
            chain.data, chain.error, chain.stored = None, Error.IO, JUNK.ljust(bytes)
        return error

    # Disks

    def _fails_to(self, slot: int, action: str) -> bool:
        return self.schedule.has_fault(f"node {slot} {DISK_FAILS} {action}")

    def _store(self, slot: int, root: Block) -> None:
        self.disks[slot] = clone(root, slot)
        self.volume_tids[slot] = max(self.volume_tids[slot], root.bref.mirror_tid)

    def _clone_the_other_roots(self, slot: int) -> list[Block]:
        roots = entries_of(block(self.super_roots.member(slot))).values()
        return [clone(root, slot) for root in roots if root.name != "root"]

    def _reply(self, slot: int) -> int:
        return Error.IO if self._fails_to(slot, "reply") else 0

    def sync(self, slot: int, tid: int) -> int:
        """Store the modified chains and their ancestors under this tid."""
        self.schedule.pause(f"flushes node {slot}")
        if slot in self.disconnected or self._fails_to(slot, "flush"):
            return Error.IO
        stamp(self.root_of(slot), tid)
        self.other_roots[slot] = self._clone_the_other_roots(slot)
        self._store(slot, self.root_of(slot))
        return self._reply(slot)

    def copy(self, source: int, slot: int) -> int:
        """Give a disk the content, the tids and the indirect blocks of another's PFS. Its other roots stay."""
        if self._fails_to(slot, f"copy node {source}"):
            return Error.IO
        self._store(slot, self.disks[source])
        return 0

    def remount(self, slot: int) -> int:
        """Replace a node's memory by its disk."""
        if self._fails_to(slot, "remount"):
            return Error.IO
        above = block(self.super_roots.member(slot))
        above.children = [clone(root, slot, above) for root in (self.disks[slot], *self.other_roots[slot])]
        self.root.array[slot].chain = above.children[0]
        self.blocks = [*(chain for chain in self.blocks if chain.hmp != slot), *chains_from(above)]
        self.disconnected.discard(slot)
        return 0

    def retire(self, slot: int) -> None:
        """Do nothing, because the inodes are renewed before each call, and no cluster keeps an old chain."""

    def root_tid(self, slot: int) -> int:
        """Return the tid of a node's root."""
        return self.root_of(slot).bref.mirror_tid

    def volume_tid(self, slot: int) -> int:
        """Return the tid of a node's volume."""
        return self.volume_tids[slot]

    def promise(self, slot: int, tid: int) -> int:
        """Raise the volume's tid."""
        if self._fails_to(slot, "promise"):
            return Error.IO
        self.volume_tids[slot] = tid
        return self._reply(slot)

    def restamp(self, slot: int, tid: int) -> int:
        """Store a node's unchanged root under this tid."""
        if self._fails_to(slot, "restamp"):
            return Error.IO
        self.root_of(slot).bref.mirror_tid = tid
        self._store(slot, self.root_of(slot))
        return self._reply(slot)
