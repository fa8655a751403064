"""A client that calls the modifying operations on the model, and checks their results against the claims.

Each method records a ``Write`` before it runs the operation, and then checks three things. Members that may not be
written are unchanged. A success has reached a quorum of the deciding members. A failure is permitted only if too few of
them could take the write, allowing for one loss for each bad answer of the chain layer.
"""

from dataclasses import replace
from typing import cast

from hammer2_cluster.original import accessors, data, modifying, topology
from hammer2_cluster.original.modifying import TABLE
from hammer2_cluster.original.objects import Chain, Cluster, Pfs
from hammer2_cluster.original.snapshot import CLID, FSID, snapshot
from hammer2_proofs.original.operations.chain_model import NEW_DIRECTORY
from hammer2_proofs.original.operations.judge import Violation, Write
from hammer2_proofs.original.operations.reading import Reader
from hammer2_proofs.support.words import counted
from hammer2_spec import cluster_rules as rules
from hammer2_spec.effects.writing import error_of_a_refusal
from hammer2_spec.quorum_rules import DECIDING_ALONE, are_enough
from hammer2_spec.vocabulary import (
    CLUSTER_WROK,
    INODE_BYTES,
    BrefFlag,
    BrefType,
    ChainFlag,
    Delete,
    Error,
    InodeFlag,
    Insert,
    Modify,
    OpFlag,
    PfsSubtype,
    PfsType,
)

__all__ = ["Client", "Violation"]

_OP_FLAGS_OFFSET = 0x051
"""The offset of an inode's op_flags. Bit 0 means embedded data, and bit 1 the root of a PFS."""
KEYBITS = 1
"""The keybits of created and renamed elements."""


def _state(chain: Chain) -> tuple[tuple[object, ...], bytes | None]:
    """Return the parts of a chain that a write may change, including its data if loaded."""
    fields = replace(chain.bref), chain.bytes, chain.flags, chain.error, chain.parent
    return fields, None if chain.data is None else bytes(chain.data)


class Client(Reader):
    """Adds checked versions of the modifying operations to Reader."""

    def _about_to_write(self, cluster: Cluster, under: Cluster | None = None) -> Write:
        """Record the state before a write to a cluster, under a parent if it needs one."""
        deciding_type = self.deciding_type(cluster)
        granted = CLUSTER_WROK & cluster.flags & (CLUSTER_WROK if under is None else under.flags)
        above = None if under is None else {node.number for node, _ in self.deciding(under, deciding_type)}
        able = sum(above is None or node.number in above for node, _ in self.deciding(cluster))
        others: dict[Chain, tuple[tuple[object, ...], bytes | None]] = {}
        for involved in (cluster,) if under is None else (cluster, under):
            writable_chains = self.may_be_written(involved)
            others |= {chain: _state(chain) for _, chain in involved.members() if chain not in writable_chains}
        return Write(deciding_type, granted, able if granted else 0, others)

    def _check_unchanged(self, write: Write) -> None:
        for chain, (fields, content) in write.others.items():
            now, content_now = _state(chain)
            same = now == fields and content_now in (None, content)  # it may have left and been unlocked
            self.demand(same, "Unwritable members are unchanged", f"chain {chain.id} of node {chain.hmp}")

    def _check_quorum(self, write: Write, done: int, rule: str) -> None:
        self.demand(done >= self.needed(write.decides), rule, counted(done, "node"))

    def modify(self, cluster: Cluster, flags: int = 0) -> bool:
        """Check modify, and return whether it succeeded."""
        focus_slot = cluster.slot_of(cluster.focus)
        write = self._about_to_write(cluster)
        error = self.perform(modifying.modify, cluster, flags)
        self.passes_on("modify", flags)
        self._check_unchanged(write)
        if error:
            self.check_refused(cluster, error, write)
            return False
        self.obeys(rules.can_be_written, cluster)
        self.obeys(rules.the_focus_is_modified if flags & Modify.OPTDATA else rules.the_focus_can_be_written, cluster)
        modified = sum(bool(member.flags & ChainFlag.MODIFIED) for _, member in self.deciding(cluster, write.decides))
        self._check_quorum(write, modified, "A successful modify reaches a quorum")
        self.check_resolved(cluster, focus_slot)
        return True

    def modify_ip(self, cluster: Cluster, number: int = 0) -> bool:
        """Check modify_ip, and return whether it succeeded."""
        inode = self.model.inodes[number]
        inode.flags = InodeFlag.MTIME
        focus_slot = cluster.slot_of(cluster.focus)
        write = self._about_to_write(cluster)
        chain = self.perform(modifying.modify_ip, inode, cluster, 0)
        self.passes_on("modify", 0)
        self._check_unchanged(write)
        marked = inode.flags == InodeFlag.MTIME | InodeFlag.MODIFIED
        self.demand(marked, "modify_ip marks the inode modified, and nothing else")
        if chain is None:
            self.demand(
                not self.noted("repoint") and not self.noted("dirty"), "A failed modify_ip does not dirty the inode"
            )
            self.check_refused(cluster, error_of_a_refusal(cluster), write)
            return False
        self.demand(self.noted("repoint") == [(inode, cluster)], "modify_ip repoints the inode to the cluster")
        dirty = [(inode,)] if inode.vp else []
        self.demand(self.noted("dirty") == dirty, "The inode's vnode is dirty, if it has one")
        self.demand(chain is cluster.focus, "The data to write is the focus's")
        self.obeys(rules.the_focus_can_be_written, cluster)
        self.check_resolved(cluster, focus_slot)
        return True

    def edit(self, cluster: Cluster, offset: int, byte: int, *, clear_embedded: bool = False) -> bool:
        """Edit the focus's data and check modsync. Return whether it succeeded."""
        self.demand(self.perform(data.wdata, cluster) is cluster.focus, "wdata is the focus's")
        focus = cluster.focus
        assert focus is not None  # noqa: S101 - modify succeeded
        assert focus.data is not None  # noqa: S101 - modify succeeded
        focus.data[offset] = byte
        self.history.edited(cluster, offset, byte)
        if clear_embedded:
            focus.data[_OP_FLAGS_OFFSET] &= ~1
            focus.data[0x200:0x400] = bytes(0x200)
        edited = bytes(focus.data)
        before = {chain: bytes(chain.data) for _, chain in cluster.members() if chain.data is not None}
        write = self._about_to_write(cluster)
        like = [
            member
            for _, member in self.deciding(cluster)
            if (member.bytes, member.bref.type) == (focus.bytes, focus.bref.type)
        ]
        able = sum(chain in before and bool(chain.flags & ChainFlag.MODIFIED) for chain in like)
        error = self.perform(modifying.modsync, cluster)
        self._check_unchanged(write)
        if error:
            self.check_refused(cluster, error, write._replace(able=min(able, write.able)))
            return False
        carried = self.deciding(cluster, write.decides)
        for _, chain in carried:
            self._check_propagated(chain, focus, edited, before)
        self._check_quorum(write, len(carried), "A successful modsync reaches a quorum")
        self.check_usable(cluster)
        return True

    def _check_propagated(self, chain: Chain, focus: Chain, edited: bytes, before: dict[Chain, bytes]) -> None:
        """Check that a member has the focus's data, except for its own block table and PFS identity."""
        rule = "Every deciding member has the focus's edit"
        self.demand(chain.data is not None, rule)
        assert chain.data is not None  # noqa: S101 - just demanded
        if chain is focus:
            self.demand(chain.data == edited, "modsync leaves the focus unchanged")
            return
        self.demand(chain.flags & ChainFlag.MODIFIED, "Only MODIFIED chains are written")
        self.demand((chain.bytes, chain.bref.type) == (focus.bytes, focus.bref.type), rule)
        own = before[chain]
        expected = bytearray(edited)
        if chain.bref.type == BrefType.INODE and not edited[_OP_FLAGS_OFFSET] & 1:
            expected[0x200:] = own[0x200:]
            if own[_OP_FLAGS_OFFSET] & 1:
                expected[0x200:0x400] = bytes(0x200)
            self.demand(
                chain.data[0x200:] == expected[0x200:], "Block tables are never copied, and data is no block table"
            )
        if chain.bref.type == BrefType.INODE and edited[_OP_FLAGS_OFFSET] & 2:
            for part in (slice(0x003, 0x004), slice(0x087, 0x088), slice(0x090, 0x0B0)):
                expected[part] = own[part]
                self.demand(chain.data[part] == expected[part], "A node's PFS identity is its own")
        self.demand(chain.data[: chain.bytes] == expected[: chain.bytes], rule)

    def set_check(self, cluster: Cluster, check: int) -> None:
        """Check setmethod_check on a modified cluster."""
        before = {chain: chain.bref.methods for _, chain in cluster.members()}
        writable_chains = self.may_be_written(cluster)
        self.perform(accessors.setmethod_check, cluster, check)
        for _, chain in cluster.members():
            written = chain in writable_chains
            expected = before[chain] & 0x0F | check << 4 if written else before[chain]
            self.demand(chain.bref.methods == expected, "setmethod_check is for every chain that is written")

    def resize(self, parent: Cluster, cluster: Cluster, nradix: int) -> bool:
        """Check resize, and return whether it succeeded."""
        inode = self.model.inodes[0]
        focus_slot = cluster.slot_of(cluster.focus)
        write = self._about_to_write(cluster, parent)
        elsewhere = sum(
            parent.array[replica.number].chain not in (None, member.parent)
            for replica, member in self.deciding(cluster)
        )
        error = self.perform(modifying.resize, inode, parent, cluster, nradix, 0x10)
        self.passes_on("resize", inode)
        self.passes_on("modify", 0x10)
        self._check_unchanged(write)
        if error:
            self.check_refused(cluster, error, write._replace(able=write.able - elsewhere))
            return False
        self.obeys(rules.the_focus_is_modified, cluster)
        self.check_resolved(cluster, focus_slot)
        sizes = [chain.bytes for _, chain in self.deciding(cluster, write.decides)]
        self.demand(all(size == 2**nradix for size in sizes), "Every deciding member has the new size")
        self._check_quorum(write, len(sizes), "A successful resize reaches a quorum")
        return True

    def create(
        self,
        parent: Cluster,
        key: int,
        supplied: Cluster | None = None,
        *,
        type: int = BrefType.INODE,
        pfs: Pfs | None = None,
        flags: int = Insert.PFSROOT,
    ) -> Cluster | None:
        """Check create, and return its cluster or None. ``pfs`` is the transaction's PFS."""
        focus_slot = parent.slot_of(parent.focus)
        attached = [] if supplied is None else [chain for _, chain in supplied.members()]
        old = len(self.model.chains)
        write = self._about_to_write(parent if supplied is None else supplied, parent)
        made: tuple[int | None, Cluster | None]
        made = self.perform(topology.create, pfs, parent, supplied, key, KEYBITS, type, INODE_BYTES, flags)
        error, cluster = made
        self.passes_on("create", flags)
        self._check_unchanged(write)
        self.demand(error is not None, "create returns a value that was set")
        new = [chain for chain in self.model.chains[old:] if chain.bref.type != BrefType.INDIRECT]
        if error:
            self.demand(cluster is supplied, "A creation that fails leaves no cluster behind")
            stuck = {chain for (chain,) in self.noted("not deleted") + self.noted("not written")}
            self.demand(stuck or not self.anywhere(key), "A creation that fails leaves nothing behind")
            gone = all(member.flags & ChainFlag.DESTROY or member in stuck for member in new)
            self.demand(gone, "A new chain that is rolled back is destroyed")
            kept = not any(chain.flags & ChainFlag.DESTROY for chain in attached)
            self.demand(kept, "A supplied chain that is rolled back is only detached")
            self.check_usable(parent)
            shown = supplied if supplied is not None and rules.can_be_written(parent) else parent
            self.check_refused(shown, error, write)
            return None
        self.demand(cluster is not None, "A creation that succeeds returns a cluster")
        assert cluster is not None  # noqa: S101 - just demanded
        self.demand(cluster.pmp is parent.pmp, "A new element belongs to its parent's PFS")
        self._check_quorum(write, self.holders(key, write.decides), "A successful create reaches a quorum")
        for chain in new:
            asked = (chain.bref.type, chain.bytes) == (type, INODE_BYTES)
            self.demand(asked, "A new element has the requested type and size")
            self.demand(chain.pmp is parent.pmp, "A new element belongs to its parent's PFS")
        for _, chain in cluster.members():
            asked = (chain.bref.key, chain.bref.keybits) == (key, KEYBITS) or chain not in self.may_be_written(cluster)
            self.demand(asked, "A new element has the requested key")
        for i, chain in cluster.members():
            right = chain.parent is parent.array[i].chain or chain not in self.may_be_written(cluster)
            self.demand(right, "A new element is under its parent", f"member {i}")
        if supplied is None:
            self.check_derived(cluster, parent)
            self.demand(rules.is_locked(cluster), "A new element is locked")
            inode = type == BrefType.INODE
            self.demand(bool(cluster.ddflag) == inode, "The flag ddflag says whether the elements are inodes")
        self.check_resolved(parent, focus_slot)
        self.check_resolved(cluster, focus_slot)
        return cast("Cluster | None", cluster)

    def delete(self, parent: Cluster | None, cluster: Cluster, flags: int = Delete.NOSTATS) -> bool:
        """Check delete, and return whether it succeeded."""
        focus_slot = cluster.slot_of(cluster.focus)
        parent_focus_slot = None if parent is None else parent.slot_of(parent.focus)
        write = self._about_to_write(cluster, parent)
        writable_chains = self.may_be_written(cluster)
        parents = {chain: chain.parent for _, chain in cluster.members()}
        writable_parents = [] if parent is None or not rules.can_be_written(parent) else self.may_be_written(parent)
        able = [
            i
            for i, chain in cluster.members()
            if chain in writable_chains and parent and parent.array[i].chain in writable_parents
        ]
        if self.on.semantics.withheld_writes and not are_enough(self.ideal, cluster, able):
            writable_parents = []
        chains = [
            (chain, chain.parent in writable_parents) for i, chain in cluster.members() if chain in writable_chains
        ]
        above = {member: None if parent is None else parent.array[i].chain for i, member in cluster.members()}
        writable = rules.can_be_written(cluster)
        error = self.perform(topology.delete, parent, cluster, flags)
        self.passes_on("delete", flags)
        self._check_unchanged(write)
        for chain, right in chains:
            deleted = bool(chain.flags & ChainFlag.DELETED) and chain.parent is None
            may_remain = (chain,) in self.noted("not deleted") or not (right and writable)
            self.demand(deleted or may_remain, "Each chain under the given parent is deleted")
            destroyed = bool(chain.flags & ChainFlag.DESTROY)
            self.demand(destroyed == (deleted and bool(flags & Delete.PERMANENT) and right), "Only PERMANENT destroys")
            if parent is not None and writable and above[chain] is not parents[chain]:
                reported = (chain, above[chain]) in self.noted("parent mismatch")
                self.demand(reported, "A parent that is not the given one is reported")
        if parent is None:
            self.demand(self.noted("no parent") == [()], "A delete without a parent is reported")
            self.demand(error == Error.INCOMPLETE, "A delete without a parent fails")
        else:
            self.check_resolved(parent, parent_focus_slot)
        if error:
            if parent is not None:
                wrong = sum(not right for _, right in chains)
                self.check_refused(cluster, error, write._replace(able=write.able - wrong))
            return False
        kept = {chain for chain, above in parents.items() if above is not None and above.error}
        decide = [chain for _, chain in self.deciding(cluster, write.decides)]
        gone = sum(bool(chain.flags & ChainFlag.DELETED) and chain not in kept for chain in decide)
        self._check_quorum(write, gone, "A successful delete reaches a quorum")
        self.check_resolved(cluster, focus_slot)
        return True

    def rename(self, parent: Cluster, cluster: Cluster, key: int | None) -> bool:
        """Check rename of a deleted element, which keeps its key if ``key`` is None. Return whether it succeeded."""
        before = {chain: chain.bref for _, chain in cluster.members()}
        write = self._about_to_write(cluster, parent)
        focus_slot = cluster.slot_of(cluster.focus)
        parent_focus_slot = parent.slot_of(parent.focus)
        error = self.perform(topology.rename, parent, cluster, 2, None if key is None else (key, KEYBITS))
        self.passes_on("rename", 2)
        asked_for = {
            member: None if key is None else replace(old_bref, key=key, keybits=KEYBITS)
            for member, old_bref in before.items()
        }
        same = all(each in [*asked_for.items()] for each in self.noted("new bref"))
        self.demand(same, "Only key and keybits come from the argument")
        self._check_unchanged(write)
        if error:
            self.check_refused(cluster, error, write)
            return False
        wanted = next(iter(before.values())).key if key is None else key
        self._check_quorum(write, self.holders(wanted, write.decides), "A successful rename reaches a quorum")
        for _, chain in self.deciding(cluster, write.decides):
            self.demand(chain.bref.key == wanted, "A renamed element has the requested key")
        self.check_resolved(parent, parent_focus_slot)
        self.check_resolved(cluster, focus_slot)
        return True

    def snapshot(self, cluster: Cluster) -> bool:
        """Check snapshot, and return whether it succeeded."""
        old = [set(node.elements(node.super_root)) for node in self.model.nodes]
        write = self._about_to_write(cluster)
        able = self.needed(write.decides) if write.decides in DECIDING_ALONE else len(self.deciding(cluster))
        damaged = sum(rules.is_damaged(self.on.semantics, node.super_root) for node, _ in self.deciding(cluster))
        known = len(self.model.chains)
        created = self.model.given["inode_create", "done"]
        contents = {
            i: self.model.stored(member) if member.data is None else member.data for i, member in cluster.members()
        }
        sources = {i: bytes(content[TABLE]) for i, content in contents.items()}
        error = self.perform(snapshot, cluster, "now")
        self.demand(not self.noted("locked above a child"), "The super-root is locked before what is below it")
        self.demand(self.noted("snapshot") == [("now",)], "A snapshot is announced")
        self.demand(self.noted("dirhash") == [("now",)], "A name has a key")
        for hmp, name, flags in self.noted("inode_create"):
            self.demand((hmp in sources, name, flags) == (True, "now", Insert.PFSROOT), "A snapshot is a PFS root")
        unlocked = [made for made, _ in self.noted("inode_unlock_ex")]
        made = [
            (replica, set(replica.elements(replica.super_root)) - old[replica.number]) for replica in self.model.nodes
        ]
        created = self.model.given["inode_create", "done"] - created
        stuck = {chain for (chain,) in self.noted("not deleted")}
        self.demand(len(unlocked) == created, "Each new directory is unlocked once")
        if error:
            self.check_refused(cluster, error, write._replace(able=min(able, write.able) - damaged))
            left = [replica.number for replica, chains in made if chains - stuck and not replica.super_root.error]
            self.demand(not left, "A snapshot that fails leaves nothing behind", f"on nodes {left}")
            taken = [chain for chain in self.model.chains[known:] if chain.flags & ChainFlag.DELETED]
            kept = [chain for chain in taken if not chain.flags & ChainFlag.DESTROY]
            by_others = self.model.given["wait for a lock", "deleted"]
            self.demand(len(kept) <= by_others, "A new chain that is rolled back is destroyed")
            return False
        ids = set()
        holders = set()
        for node, chains in made:
            for chain in chains:
                if node.super_root.error or chain in stuck:  # it failed on this node and could not be undone
                    continue
                if self.model.types[node.number] == write.decides:
                    holders.add(node)
                ids.add(self._check_snapshot(chain, sources[node.number]))
        self._check_quorum(write, len(holders), "A snapshot is on a quorum")
        self.demand(len(ids) <= 1, "A snapshot has one filesystem id and one cluster id on all nodes")
        self.check_resolved(cluster, cluster.slot_of(cluster.focus))
        return True

    def _check_snapshot(self, chain: Chain, source: bytes | bytearray | None) -> tuple[bytes, bytes]:
        made = bytes(chain.data) if chain.data is not None else self.model.stored(chain)
        marked = chain.bref.flags == BrefFlag.PFSROOT | NEW_DIRECTORY
        self.demand(marked, "A snapshot is flagged as a PFS root, beside what a directory is flagged as")
        self.demand(made[0x087] == PfsType.MASTER, "A snapshot is a master")
        self.demand(made[0x003] == PfsSubtype.SNAPSHOT, "A snapshot is marked as one")
        marked = made[_OP_FLAGS_OFFSET] == OpFlag.PFSROOT | NEW_DIRECTORY
        self.demand(marked, "A snapshot is the root of a PFS, beside what a directory is")
        self.demand(made[TABLE] == source, "A snapshot has its own node's block table")
        frozen = self.model.node_of(chain).root
        self.demand(chain.bref.mirror_tid == frozen.bref.mirror_tid, "A snapshot has the tid of its source")
        self.demand((chain,) in self.noted("flush"), "A snapshot is flushed")
        self.demand(made[FSID] != made[CLID] and any(made[FSID]) and any(made[CLID]), "A snapshot has ids of its own")
        return made[FSID], made[CLID]
