"""Open the nodes of a store, each within a grace period, and find the root of their PFS."""

from collections.abc import Awaitable, Callable, Collection, Sequence
from typing import Any, Final, NamedTuple, cast

from hammer2_cluster.core.errors import FilesystemError, NotFoundError, QuorumLostError
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.unknown import UNKNOWN, Unknown
from hammer2_cluster.original.objects import Chain, Cluster, Pfs
from hammer2_cluster.original.sequential import Sequential
from hammer2_cluster.replication.assembly import Mounted
from hammer2_cluster.replication.failure.failures import Cause
from hammer2_cluster.replication.failure.replacements import LostRecord, Successors, recorded
from hammer2_cluster.replication.failure.restores import (
    IN_DOUBT,
    TOO_OLD,
    Observed,
    examine,
    in_doubt,
    is_wholly_restored,
    newest_of,
    overtaken,
    too_old,
    with_own_write,
)
from hammer2_cluster.replication.outbox.marks import read_mark
from hammer2_cluster.replication.outbox.restores import has_stray_tree, mark_on
from hammer2_cluster.runners.front_end import FrontEnd
from hammer2_cluster.runners.inline import Inline
from hammer2_cluster.runners.threaded import Threads
from hammer2_cluster.storage.device.device import Device, DeviceError, WriteError
from hammer2_cluster.storage.files.directory import shown
from hammer2_cluster.storage.files.pfs import LABEL, Root, find_root, root_chain
from hammer2_cluster.storage.files.replicas import Replicas
from hammer2_cluster.storage.tree.ancestry import History
from hammer2_cluster.storage.tree.chain import StoredChain
from hammer2_cluster.storage.tree.chains import StoredChains
from hammer2_cluster.storage.tree.content import Content
from hammer2_cluster.storage.tree.lineage import Receipt, read_receipt
from hammer2_cluster.storage.tree.making import open_volume
from hammer2_cluster.storage.tree.members import NOT_THERE, in_one_line
from hammer2_cluster.storage.tree.promises import EPOCH_BITS, read_promise
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_cluster.storage.tree.volume_header import BadVolumeError, confirmed_tid, generations
from hammer2_models.replication.descent import Sighting
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import MAXCLUSTER, PfsType


class _Opened(NamedTuple):
    """The result of opening one node."""

    volume: Volume
    promised: int
    root: Root | None
    receipt: Receipt | Unknown | None


class Mounter:
    """The first mount of all nodes. A node that is left out is disconnected, and returns through ``Failures``."""

    def __init__(
        self,
        runner: Threads | Inline,
        devices: Sequence[Device | None],
        known_trouble: Sequence[str],
        *,
        label: bytes,
        grace: int,
        must_settle: bool,
        content: Content = Content.FILES,
        acknowledged: int = 0,
    ) -> None:
        """Read nothing yet. The arguments are those of ``Engine``."""
        self._runner: Final = runner
        self._devices: Final = devices
        self._label: Final = label
        self._grace: Final = grace
        self._must_settle: Final = must_settle
        self._acknowledged: Final = acknowledged
        self._chains: Final = StoredChains([None] * len(devices))
        self._chains.content = content
        self._successors: Final = Successors()
        self.trouble: Final = [NOT_THERE if device is None else "" for device in devices]
        """Why each node could not be opened, or the empty string."""
        for number, cause in enumerate(known_trouble):
            self.trouble[number] = cause or self.trouble[number]
        self.soft_types: Final[dict[int, int]] = {}
        """The type of each soft member."""
        self.is_wholly_restored = False
        """Whether all masters have gone back behind the acknowledged write."""
        self._known_types: Final[set[int]] = set()
        """The nodes without a root whose marks were found, or were found to be absent."""

    def mount(self) -> Mounted:
        """Open the nodes. Raises NotFoundError, QuorumLostError, DivergedError."""
        return self._runner.run("opener", self._mount(self._runner.client("opener", self._chains)))

    async def _mount(self, on: FrontEnd) -> Mounted:
        present = [node for node, device in enumerate(self._devices) if device is not None]
        found = await self._at_nodes(on, present, lambda node: generations(self._device(node)))
        confirmed = confirmed_tid(found.values())
        sequential = Sequential(self._chains, REPAIRED)

        async def open_node(node: int) -> _Opened:
            volume = await open_volume(
                self._device(node),
                node,
                waiting=self._runner.nodes[node],
                confirmed_tid=confirmed,
                must_settle=self._must_settle,
            )
            if not volume.is_settled:
                volume.fail(WriteError(volume.unreadable or "it is read-only"))
            volume.frees_leaks = self._chains.content is Content.ANY_TREE
            self._chains.volumes[node] = volume
            root = await find_root(sequential, self._chains, volume, self._label)
            promised = max(await read_promise(self._device(node)), volume.highest_tid >> EPOCH_BITS)
            return _Opened(volume, promised, root, await read_receipt(volume) if self._label == LABEL else None)

        opened = await self._at_nodes(on, found, open_node)
        if not opened:
            raise QuorumLostError(in_one_line(self.trouble))
        roots = {node: result.root for node, result in opened.items() if result.root is not None}
        if not roots and any(self.trouble) and self._label == LABEL:
            raise QuorumLostError(in_one_line([cause or Cause.REPLACED.value for cause in self.trouble]))
        if not roots:
            raise NotFoundError(f"no node has a PFS {shown(self._label)}")
        inode = max(roots.values(), key=lambda root: root.mirror_tid).inode
        pmp = self._pfs(roots, inode.pfs_nmasters)
        root = self._chains.kmalloc()
        root.pmp = pmp
        root.refs = 1
        root.nchains = len(self._devices)

        rootless = [node for node in range(pmp.pfs_nmasters, len(self._devices)) if node not in roots]

        async def take(node: int) -> tuple[Chain, dict[int, bytes | LostRecord]]:
            chain = await root_chain(self._chains, opened[node].volume, roots[node], pmp)
            await self._learn_types(chain, rootless)
            return chain, await recorded(chain, self._chains.content)

        for node, (chain, disk_ids) in (await self._at_nodes(on, roots, take)).items():
            root.array[node].chain = chain  # a node that answered too late is remounted instead
            self._successors.learn(roots[node].mirror_tid, disk_ids)
        self._exclude_replaced(root, roots, opened)
        histories = {
            node: History.of(
                opened[node].volume.header,
                chain.bref.mirror_tid,
                opened[node].receipt,
                is_master=node < pmp.pfs_nmasters,
            )
            for node, chain in root.members()
        }
        for node in in_doubt(histories) if self._chains.content is Content.FILES else ():  # only a store has backups
            self._leave_out(root, node, IN_DOUBT)
            del histories[node]
        strays = [node for node in overtaken(histories) if await self._is_stray(on, node, newest_of(histories))]
        evidence = examine(histories, strays)
        for node in too_old(histories, strays):
            self._leave_out(root, node, TOO_OLD)
            del histories[node]
        observed = {}
        for node, history in histories.items():
            is_certain = found[node].is_confirmed and opened[node].volume.is_settled  # no crash can change its tid
            observed[node] = Observed(
                history.receipt, Sighting(history.tid, evidence.committed) if is_certain else None
            )
        self.is_wholly_restored = is_wholly_restored(histories, pmp.pfs_nmasters, self._acknowledged)
        evidence = with_own_write(evidence, histories, pmp.pfs_nmasters, self._acknowledged)
        promised = [opened[node].promised if node in opened else 0 for node in range(len(self._devices))]
        untyped = {*rootless} - self._known_types
        return Mounted(
            self._chains, root, inode, promised, evidence, self._successors, self.soft_types, observed, untyped
        )

    async def _is_stray(self, on: FrontEnd, member: int, newest: int) -> bool:
        """Return whether a node is a soft master with a merge that the newest node lacks."""
        volumes = self._chains.volumes
        marks = await self._at_nodes(on, [newest], lambda node: mark_on(deref(volumes[node]), member))
        results = await self._at_nodes(
            on, [member], lambda node: has_stray_tree(deref(volumes[node]), marks.get(newest, UNKNOWN))
        )
        return results.get(member) is True  # otherwise the mount refuses, which changes nothing

    async def _learn_types(self, root: StoredChain, rootless: list[int]) -> None:
        """Find the soft members among the nodes whose own disks do not tell their types. Runs at the node."""
        node = root.volume.hmp
        for member in rootless:
            mark = await read_mark(Replicas.of({node: root.volume}).rereading(), {node: root.entry()}, member)
            if not isinstance(mark, Unknown):
                self._known_types.add(member)
                if mark is not None:
                    self.soft_types[member] = mark.pfs_type

    def _exclude_replaced(self, cluster: Cluster, roots: dict[int, Root], opened: dict[int, _Opened]) -> None:
        """Disconnect the disks that have a successor, or may have one."""
        for node in roots:
            if objection := self._successors.objection_to(opened[node].volume):
                self._leave_out(cluster, node, objection)

    def _leave_out(self, cluster: Cluster, node: int, cause: str) -> None:
        self.trouble[node] = cause
        self._runner.disconnect(node)
        self._chains.volumes[node] = cluster.array[node].chain = None

    def _pfs(self, roots: dict[int, Root], nmasters: int) -> Pfs:
        """Return the PFS that the newest root describes. Raises UnavailableError unless the masters come first."""
        types = [PfsType.MASTER if node < nmasters else PfsType.SLAVE for node in range(len(self._devices))]
        for node, root in roots.items():
            if node >= nmasters and root.inode.pfs_type in (PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE):
                self.soft_types[node] = root.inode.pfs_type
            elif root.inode.pfs_type != types[node]:
                raise QuorumLostError(f"node {node} has the wrong type for its number: masters must come first")
        return Pfs(0, types + [PfsType.NONE] * (MAXCLUSTER - len(types)), nmasters)

    def _device(self, node: int) -> Device:
        return deref(self._devices[node])

    async def _at_nodes[Result](
        self, on: FrontEnd, nodes: Collection[int], step: Callable[[int], Awaitable[Result]]
    ) -> dict[int, Result]:
        """Run a step at each node, and return the results. Disconnect the nodes that fail or do not answer."""
        handle = self._chains.kmalloc()
        handle.pmp = Pfs(0, [PfsType.MASTER] * MAXCLUSTER, len(self._devices))
        results: dict[int, Result] = {}

        async def attempt(node: int) -> tuple[Result | None, str]:
            try:
                return await step(node), ""
            except (BadVolumeError, DeviceError, FilesystemError) as error:
                return None, str(error)

        silent = set(nodes)
        with on.at_most(self._grace):
            async for node, (answer, cause) in on.ask(handle, attempt, slots=sorted(nodes), even_empty=True):
                silent.remove(node)
                self.trouble[node] = cause
                if not cause:
                    results[node] = cast("Any", answer)
        for node in silent:
            self.trouble[node] = "does not answer"
        for node in set(nodes) - results.keys():
            self._runner.disconnect(node)
        return results
