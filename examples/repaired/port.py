"""The glue between this port and ``hammer2-cluster conform``. None of the algorithm is here.

The oracle plays all other layers. data/golden/FORMAT.md describes its records.
"""

import sys
from dataclasses import asdict
from importlib.util import find_spec
from itertools import groupby
from pathlib import Path
from typing import Any

import accessors
import ascent
import loading
import locking
import lookups
import snapshots
import topology
import vote
import writes
from structures import Blockref, Chain, Cluster, Inode, Iocb, Item, Pfs

from hammer2_spec.vocabulary import Lookup, PfsType, Resolve

# Unless `hammer2-cluster harness python` has written the harness into this folder, use the installed copy.
oracle = find_spec("hammer2_oracle")
if oracle is not None and oracle.origin is not None:
    sys.path.append(str(Path(oracle.origin).with_name("harnesses")))
import hammer2_conform as harness  # noqa: E402 - it needs the path

Record = dict[str, Any]
UUID_BYTES = 16


class World:
    """The objects of one test case. The records refer to each by its number."""

    def __init__(self, record: Record) -> None:
        self.pmps = {number: Pfs(**pmp) for number, pmp in enumerate(record["pmps"])}
        self.inodes = {number: Inode(ip["vp"], ip["flags"]) for number, ip in enumerate(record["inodes"])}
        self.chains: dict[int, Chain] = {}
        self.add_chains(record["chains"])
        self.clusters = {int(number): self.cluster_from(fields) for number, fields in record["clusters"].items()}
        self.freed: list[Cluster] = []
        self._next_cluster: int = record["next_cluster"]

    def add_chains(self, records: list[Record]) -> None:
        """Add chains, which may be each other's parents."""
        numbered = dict(enumerate(records, len(self.chains)))
        for number in numbered:
            self.chains[number] = Chain(Blockref())
        for number, fields in numbered.items():
            for name in fields:
                self.update_chain(number, name, fields[name])

    def update_chain(self, number: int, name: str, value: Any) -> None:  # noqa: ANN401 - JSON
        """Set one field."""
        chain = self.chains[number]
        if name == "data" and value is not None:
            value = bytearray().join(bytes([byte]) * count for count, byte in value)
        setattr(chain.bref if hasattr(chain.bref, name) else chain, name, self.decoded(name, value))

    def add_cluster(self, cluster: Cluster) -> None:
        """Give a cluster the next number."""
        self.clusters[self._next_cluster] = cluster
        self._next_cluster += 1

    def cluster_from(self, record: Record) -> Cluster:
        """Read a cluster. Its record names the focus by its chain, and not by its slot."""
        slots = record["slots"]
        return Cluster(
            pmp=self.pmps.get(record["pmp"]),
            array=[Item(self.chains.get(chain), cache) for chain, cache in zip(slots, record["cache"], strict=True)],
            focus=None if record["focus"] is None else slots.index(record["focus"]),
            **{name: record[name] for name in ("refs", "flags", "error", "ddflag", "nchains")},
        )

    def decoded(self, name: str, value: Any) -> Any:  # noqa: ANN401 - JSON
        """Return the object that a field or an argument of this name refers to, and any other value itself."""
        match name:
            case "chain" | "parent":
                return self.chains.get(value)
            case "cluster" | "cparent":
                return self.clusters.get(value)
            case "pmp":
                return self.pmps.get(value)
            case "ip":
                return self.inodes.get(value)
            case "bref" if value is not None:
                return Blockref(**value)
        return value

    def encoded(self, value: object) -> Any:  # noqa: ANN401 - JSON
        """Replace each object in a value by its number. The data of a chain stands for that chain."""
        match value:
            case dict():
                return {name: self.encoded(part) for name, part in value.items()}
            case list():
                return [self.encoded(part) for part in value]
            case Blockref():
                return asdict(value)
            case bytearray():
                return next(number for number, chain in self.chains.items() if chain.data is value)
            case Chain() | Cluster() | Pfs() | Inode():
                tables = (self.chains, self.clusters, self.pmps, self.inodes)
                return next(number for table in tables for number in table if table[number] is value)
        return value

    def state(self) -> Record:
        """Return all objects. The oracle finds the changes itself."""
        chains, clusters = {}, {}
        for number, chain in self.chains.items():
            chains[number] = vars(chain) | vars(chain.bref)
            del chains[number]["bref"]
            if chain.data is not None:
                chains[number]["data"] = [(len(list(run)), byte) for byte, run in groupby(chain.data)]
        for number, cluster in self.clusters.items():
            if cluster not in self.freed:
                clusters[number] = {
                    "slots": [item.chain for item in cluster.array],
                    "cache": [item.cache_index for item in cluster.array],
                    "focus": None if cluster.focus is None else cluster.array[cluster.focus].chain,
                    **{name: getattr(cluster, name) for name in ("pmp", "refs", "flags", "error", "ddflag", "nchains")},
                }
        inodes = {number: ip.flags for number, ip in self.inodes.items()}
        return {"chains": chains, "clusters": clusters, "inodes": inodes, "freed": self.freed}


class _Oracle:
    """Implements ``Below``: it sends each call to the oracle, applies the effects, and counts references and locks."""

    def __init__(self, world: World, send: harness.Below) -> None:
        self._world = world
        self._send = send

    def call(self, function: str, **arguments: object) -> Record:
        effects = self._send({"f": function, **self._world.encoded(arguments)})
        self._world.add_chains(effects.get("new", []))
        for number, name, value in effects.get("set", []):
            self._world.update_chain(number, name, value)
        for number, data in effects.get("data", []):
            self._world.update_chain(number, "data", data)
        return effects

    def _call_under(self, function: str, parent: Item, **arguments: object) -> Record:
        effects = self.call(function, parent=parent.chain, **arguments)
        if "parent" in effects:
            parent.chain = self._world.chains.get(effects["parent"])
        parent.cache_index = effects.get("cache", parent.cache_index)
        return effects

    def _search(
        self, function: str, parent: Item, key_next: int, flags: int, **arguments: object
    ) -> tuple[Chain | None, int]:
        cache = parent.cache_index
        effects = self._call_under(function, parent, key_next=key_next, cache=cache, flags=flags, **arguments)
        found = self._world.chains.get(effects["ret"])
        if found is not None:
            found.refs += 1
            found.locks += 0 if flags & Lookup.NOLOCK else 1
        return found, effects.get("key_next", key_next)

    def kmalloc(self) -> Cluster:
        cluster = Cluster()
        self._world.add_cluster(cluster)
        self.call("kmalloc", cluster=cluster)
        return cluster

    def kfree(self, cluster: Cluster) -> None:
        self._world.freed.append(cluster)
        self.call("kfree", cluster=cluster)

    def kprintf(self, message: str, **chains: Chain | None) -> None:
        self.call("kprintf", msg=message, **chains)

    def tsleep(self, ident: Chain | None, ticks: int) -> None:
        self.call("tsleep", ident=ident, ticks=ticks)

    def chain_ref(self, chain: Chain) -> None:
        chain.refs += 1
        self.call("chain_ref", chain=chain)

    def chain_drop(self, chain: Chain) -> None:
        chain.refs -= 1
        self.call("chain_drop", chain=chain)

    def chain_lock(self, chain: Chain, how: int) -> None:
        chain.refs += 0 if how & Resolve.NOREF else 1
        chain.locks += 1
        self.call("chain_lock", chain=chain, how=how)

    def chain_unlock(self, chain: Chain) -> None:
        chain.refs -= 1
        chain.locks -= 1
        self.call("chain_unlock", chain=chain)

    def chain_setflush(self, chain: Chain) -> None:
        self.call("chain_setflush", chain=chain)

    def chain_lookup(
        self, parent: Item, key_next: int, key_beg: int, key_end: int, flags: int
    ) -> tuple[Chain | None, int]:
        return self._search("chain_lookup", parent, key_next, flags, key_beg=key_beg, key_end=key_end)

    def chain_next(
        self, parent: Item, chain: Chain, key_next: int, key_beg: int, key_end: int, flags: int
    ) -> tuple[Chain | None, int]:
        answer = self._search("chain_next", parent, key_next, flags, chain=chain, key_beg=key_beg, key_end=key_end)
        chain.refs -= 1
        chain.locks -= 0 if flags & Lookup.NOLOCK else 1
        return answer

    def chain_create(
        self, parent: Item, child: Item, pmp: Pfs | None, key: int, keybits: int, type: int, bytes: int, flags: int
    ) -> int:
        element = {"chain": child.chain, "pmp": pmp, "key": key, "keybits": keybits, "type": type, "bytes": bytes}
        effects = self._call_under("chain_create", parent, flags=flags, **element)
        if "chain" in effects:
            child.chain = self._world.chains[effects["chain"]]
            child.chain.refs += 1
            child.chain.locks += 1
        return int(effects["ret"])

    def chain_rename(self, parent: Item, chain: Chain, flags: int, bref: Blockref | None) -> None:
        self._call_under("chain_rename", parent, chain=chain, flags=flags, bref=bref)

    def chain_delete(self, parent: Chain, chain: Chain, flags: int) -> None:
        self.call("chain_delete", parent=parent, chain=chain, flags=flags)

    def chain_modify(self, chain: Chain, flags: int) -> None:
        self.call("chain_modify", chain=chain, flags=flags)

    def chain_resize(self, ip: Inode | None, parent: Chain, chain: Chain, nradix: int, flags: int) -> None:
        self.call("chain_resize", ip=ip, parent=parent, chain=chain, nradix=nradix, flags=flags)

    def flush(self, chain: Chain) -> None:
        self.call("flush", chain=chain)

    def inode_create(self, hmp: int, name: str, flags: int) -> tuple[Inode, Cluster] | None:
        directory = {"dip": f"iroot:{hmp}", "va_type": 2, "va_mode": 0o755, "name_len": len(name.encode())}
        effects = self.call("inode_create", cluster=None, flags=flags, **directory)
        if effects["ip"] is None:
            return None
        cluster = self._world.cluster_from(effects["cluster"])
        self._world.add_cluster(cluster)
        return self._world.inodes[effects["ip"]], cluster

    def inode_repoint(self, ip: Inode, cluster: Cluster) -> None:
        self.call("inode_repoint", ip=ip, pip=None, cluster=cluster)

    def inode_unlock_ex(self, ip: Inode, cluster: Cluster) -> None:
        self.call("inode_unlock_ex", ip=ip, cluster=cluster)
        locking.unlock(self, cluster)

    def vsetisdirty(self, ip: Inode) -> None:
        self.call("vsetisdirty", ip=ip)

    def uuidgen(self, chain: Chain, offset: int) -> None:
        effects = self.call("uuidgen", chain=chain, offset=offset, count=1)
        if chain.data is not None:
            chain.data[offset : offset + UUID_BYTES] = [effects["byte"]] * UUID_BYTES

    def dirhash(self, name: str) -> None:
        self.call("dirhash", name_len=len(name.encode()))

    def adjreadcounter(self, chain: Chain) -> None:
        self.call("adjreadcounter", chain=chain, bytes=chain.bytes)

    def io_getblk(self, chain: Chain, iocb: Iocb) -> None:
        self.call("io_getblk", hmp=chain.hmp, data_off=chain.bref.data_off, bytes=chain.bytes, cluster=iocb.cluster)


def _load(below: _Oracle, cluster: Cluster) -> Record:
    """Start a load, and describe its control block."""

    def callback(iocb: Iocb) -> None:
        below.call("callback", cluster=iocb.cluster, chain=iocb.chain, lbase=iocb.lbase)

    ptr = object()
    iocb = loading.load_async(below, cluster, callback, ptr)
    return {
        "cluster": iocb.cluster,
        "chain": iocb.chain,
        "lbase": iocb.lbase,
        "flags": 0,
        "error": iocb.error,
        "dio_null": iocb.dio is None,
        "ptr_ok": iocb.ptr is ptr,
        "callback_ok": iocb.callback is callback,
    }


def _result_of(name: str, below: _Oracle, arguments: Record) -> object:
    """Call an operation. The result is ``...`` if the C function has none, even if the repair returns an error."""
    match name:
        case "type" | "modified" | "bref" | "rdata" | "wdata" | "need_resize" | "isunlinked":
            return getattr(accessors, name)(**arguments)
        case "set_chainflags" | "clr_chainflags" | "setmethod_check":
            getattr(accessors, name)(**arguments)
        case "setflush":
            accessors.setflush(below, **arguments)
        case "resolve":
            vote.resolve(**arguments)
        case "from_chain" | "copy":
            return getattr(locking, name)(below, **arguments)
        case "ref" | "drop" | "wait" | "lock" | "unlock":
            getattr(locking, name)(below, **arguments)
        case "lookup_init":
            return lookups.lookup_init(below, **arguments)
        case "lookup_done":
            lookups.lookup_done(below, **arguments)
        case "lookup" | "next":
            cluster, key_next = getattr(lookups, name)(below, **arguments)
            return {"cluster": cluster, "key_next": key_next}
        case "parent":
            return ascent.parent(below, **arguments)
        case "modify" | "modsync" | "resize":
            getattr(writes, name)(below, **arguments)
        case "modify_ip":
            return writes.modify_ip(below, **arguments)
        case "create":
            del arguments["pmp"]  # the transaction's PFS, which the repaired code does not use
            error, cluster = topology.create(below, supplied=arguments.pop("cluster"), **arguments)
            return {"error": error, "cluster": cluster}
        case "rename" | "delete":
            getattr(topology, name)(below, **arguments)
        case "snapshot":
            return snapshots.snapshot(below, **arguments)
        case "load_async":
            return _load(below, **arguments)
        case _:
            raise NotImplementedError(f"there is no operation {name}")
    return ...


def perform(operation: harness.Operation, send: harness.Below) -> harness.Performed:
    """Answer a test case of an operation."""
    world = World(operation.world)
    arguments = {name: world.decoded(name, value) for name, value in operation.args.items()}
    result = _result_of(operation.op, _Oracle(world, send), arguments)
    return harness.Performed(world.encoded(world.state()), result=world.encoded(result))


def resolve(question: harness.Question) -> harness.Answer:
    """Answer a test case of the vote alone."""
    cluster = Cluster(flags=question.flags, nchains=len(question.slots))
    if isinstance(question.focus, int):
        cluster.focus = question.focus
    if question.pfs_nmasters is not None:
        types = [PfsType.NONE if member is None else member.pfs_type for member in question.slots]
        cluster.pmp = Pfs(types, question.pfs_nmasters)
    for slot, member in enumerate(question.slots):
        if member is not None:
            cluster.array[slot].chain = Chain(Blockref(mirror_tid=member.mirror_tid), error=member.error)
    vote.resolve(cluster)
    return harness.Answer(cluster.focus, cluster.error, cluster.flags)


if __name__ == "__main__":
    harness.serve("the repaired example", "1", "repaired-2", resolve, perform=perform)
