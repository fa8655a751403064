"""The steps on real disks, and the rules that each must keep. The assertions are those rules."""

import errno
import sys
from collections.abc import Callable, Sequence
from random import Random
from typing import Any, Final, NamedTuple

from hammer2_cluster.storage.tree.layout import MAX_RADIX, UNIT_BYTES
from hammer2_cluster.storage.tree.references import unaccounted
from hammer2_proofs.plain.disks import model
from hammer2_proofs.plain.disks.cluster import Cluster
from hammer2_proofs.plain.disks.contents import Contents, files_in, newest_generation, used_bytes
from hammer2_proofs.plain.disks.drives import Crash, Drive, Mishap
from hammer2_proofs.plain.disks.example import real_disks
from hammer2_proofs.plain.disks.model import Tree
from hammer2_proofs.plain.sequences.program import Plan, without_the_contracts_of_the_vote
from hammer2_proofs.support.cpu_timer import restart_cpu_limit
from hammer2_proofs.theorem.media import EPOCH

ON_PATHS: Final = ("get", "list", "mkdir", "put", "remove", "move")
STORING: Final = ("flush", "heal", "resync", "restart", "cut_power")
EVENTS: Final = ("stop", "revive", "land", "rot", "replace")
"""The steps of ``Cluster``."""
SPARE_BYTES: Final = 256 << 10
"""A node that has so much room beyond a call's data must take it."""


class Before(NamedTuple):
    """The state at the start of a step."""

    unmarked: set[int]
    tid: int
    room: int
    """That of the fullest unmarked node."""
    is_flushed: bool
    is_cramped: bool
    """Some disk may lack the room for its own version beside another."""


class Run:
    """A client beside a dictionary. The arguments are those of ``Cluster``. ``seed`` decides how writes are torn."""

    def __init__(
        self, roles: str = "MMM", sizes: Sequence[int] = (1024,), block_bytes: int = 1024, seed: int = 0
    ) -> None:
        if sys.flags.optimize:
            raise RuntimeError("PYTHONOPTIMIZE or -O removes the assertions that are the rules")
        self.cluster: Final = Cluster(roles, sizes, block_bytes, seed)
        self.tree: Tree = {(): None}
        self.may_return: list[Tree] = [self.tree]
        """The last tree that a quorum has stored, and those that a node may have stored since."""
        self.contents: dict[int, Contents] = {}
        """Those of the unmarked nodes."""
        self.struck: set[int] = set()
        """The nodes on which a fault has come, in the last step that was given any."""
        self._epoch = 0
        self._hidden = 0
        self._most_bytes = 0
        self._leaky: set[int] = set()
        self._has_unreported_changes = False
        """A change was accepted, and no flush has reported its result yet."""
        self._has_lost_changes = False

    @property
    def nodes(self) -> Any:
        """The client's memory."""
        return self.cluster.files.nodes

    def take(
        self, name: str, *arguments: Any, faults: Plan = (), ask: Callable[[int, Drive], None] | None = None
    ) -> None:
        """Take a step, and check it. A fault is (node, mishap, n), and comes at its nth chance in this step.

        ``ask`` is for ``fuzz``. It gets each node with its drive, and lets that choose its own fault.
        """
        restart_cpu_limit()
        cluster = self.cluster
        if name in EVENTS:
            getattr(cluster, name)(*arguments)
            self._observe([self.tree], "a late write must change no unmarked node")
            return
        if name == "recover":
            self._recover()
            return
        if name not in ON_PATHS + STORING:
            raise ValueError(f"there is no step {name!r}; the steps are {', '.join(ON_PATHS + STORING + EVENTS)}")
        for slot, drive in enumerate(cluster.drives):
            drive.plan((Mishap(kind), chance) for node, kind, chance in faults if node == slot)
            if ask is not None:
                ask(slot, drive)
        volumes, crash = [*self.nodes.volumes.values()], None
        try:
            with without_the_contracts_of_the_vote():
                (self._use_paths if name in ON_PATHS else self._store)(self._before(), name, *arguments)
        except Crash as stopped:
            crash = stopped.args[0]
        self._leaky |= {volume.hmp for volume in volumes if volume.has_leak}
        struck = {slot for slot, drive in enumerate(cluster.drives) if drive.is_struck}
        for drive in cluster.drives:
            drive.plan(())
        if crash:
            self.take("cut_power" if crash is Mishap.POWER_FAILS else "restart")
        if faults:
            self.struck = struck

    def _before(self) -> Before:
        unmarked = self.cluster.unmarked()
        volumes = [self.nodes.volumes[slot] for slot in unmarked]
        room = min((each.freemap.usable_bytes(MAX_RADIX) - each.promised for each in volumes), default=0)
        smallest = min(drive.size for drive in self.cluster.drives)
        return Before(
            unmarked,
            self.nodes.pfs.tid,
            room,
            not self.nodes.pfs.unflushed,
            2 * self._most_bytes + SPARE_BYTES > smallest,
        )

    def _observe(self, allowed: Sequence[Tree], rule: str) -> None:
        """Check the unmarked nodes, and take their tree as the next one."""
        cluster, nodes = self.cluster, self.nodes
        unmarked = sorted(cluster.unmarked())
        cluster.erased -= {*unmarked}
        roots = {slot: nodes.root.member(slot) for slot in unmarked}
        left = [*unaccounted((root.volume for root in roots.values()), [*roots.values()], ())]
        assert not left, f"a call must leave no lock and no reference\n{left[0]}"
        assert not any(root.volume.failed for root in roots.values()), "a node whose write has failed must be marked"
        for slot, root in roots.items():
            is_current = root.volume.header.generation == newest_generation(cluster.drives[slot])
            assert is_current, "a node whose memory no longer fits its disk must be marked"
        self.contents = {slot: Contents(root, cluster.drives[slot]) for slot, root in roots.items()}
        if not unmarked:
            return
        first, *others = self.contents.values()
        assert all(other.root == first.root for other in others), "all unmarked nodes must have equal content and tids"
        tree, self._hidden = files_in(first.root)
        assert tree in allowed, f"{rule}\nthey have {_shown(tree)}, and not {' or '.join(map(_shown, allowed))}"
        self.tree = tree
        self._most_bytes = max(self._most_bytes, sum(block.length for block in first.blocks))

    def _check_service(self, before: Before, number: int, size: int = 0) -> None:
        """``number`` is the call's error, or 0."""
        cluster = self.cluster
        working = before.unmarked & cluster.masters & cluster.working()
        has_room = before.room >= 2 * size + SPARE_BYTES
        assert number != errno.ENOSPC or not has_room, "a write must not be refused while all nodes have room"
        if cluster.is_quorum(working) and (has_room or working == before.unmarked & cluster.masters):
            assert number != errno.EIO, "a quorum that works must serve each call"
            assert cluster.is_quorum(cluster.unmarked()), "a quorum that works must stay one, even if it is full"
            assert not has_room or working <= cluster.unmarked(), "a master that works must not be marked"
        if not cluster.is_quorum(before.unmarked):
            assert number == errno.EIO, "a call must be refused without a quorum"

    def _use_paths(self, before: Before, name: str, path: str, *arguments: Any) -> None:
        """A put takes a size and a seed for the content, a move the new path, and a remove whether it is recursive."""
        data = Random(arguments[1]).randbytes(arguments[0]) if name == "put" else b""  # noqa: S311 - it is no secret
        options = {"recursive": arguments[0]} if name == "remove" else {}
        paths = [path, *arguments] if name == "move" else [path]
        content = [data] if name == "put" else []
        try:
            expected, after = getattr(model, name)(self.tree, *map(_split, paths), *content, **options)
        except OSError as error:
            expected, after = _Error(error.errno), self.tree
        try:
            result = getattr(self.cluster.files, name)(*paths, *content, **options)
        except OSError as error:
            if error.errno is None:
                raise
            result = _Error(error.errno)

        hidden, number = self._hidden, result.number if isinstance(result, _Error) else 0
        if number == errno.EIO:
            self._observe([self.tree, after], "a refused change must be whole or absent")
        elif number == errno.ENOSPC:
            assert name != "remove" or not before.is_flushed, "a remove must find room after a flush"
            self._observe([self.tree], "a change that lacks room must be absent")
        else:
            assert result == expected, f"a call must answer as the model does\n{result!r:.60} is not {expected!r:.60}"
            self._has_unreported_changes |= after != self.tree
            self._observe([after], "every unmarked node must hold the model")
            self.tree = after
        if number != errno.EINVAL:  # the root is refused before any node is asked
            self._check_service(before, number, len(data))
        if number != errno.EIO and before.unmarked <= self.cluster.working():
            assert self._hidden <= hidden, "a call without a fault must leave no garbage"

    def _store(self, before: Before, name: str, *arguments: int) -> None:
        cluster, tree = self.cluster, self.tree
        is_restart = name in ("restart", "cut_power")
        if not is_restart and before.unmarked and tree not in self.may_return:
            self.may_return.append(tree)
        if name == "cut_power":
            cluster.cut_power()
        if is_restart:
            self._has_unreported_changes = self._has_lost_changes = False
        result = (
            self._flush(before)
            if name == "flush"
            else getattr(cluster.files, "restart" if is_restart else name)(*arguments)
        )

        has_mounted = is_restart or self.nodes.pfs.tid // EPOCH != before.tid // EPOCH
        if has_mounted and self.nodes.pfs.tid:
            assert self.nodes.pfs.tid // EPOCH > self._epoch, "no two mounts may win the same epoch"
            self._epoch = self.nodes.pfs.tid // EPOCH
        if has_mounted:
            self._observe(self.may_return, "a mount must keep every successful flush")
            self._has_lost_changes |= self._has_unreported_changes and self.tree != tree
        else:
            self._observe([tree], "only a mount may change the content")
        if (has_mounted or self.nodes.pfs.tid != before.tid) and cluster.is_quorum(cluster.unmarked()):
            self.may_return = [self.tree]

        if name == "flush" and result:
            self.may_return = [tree]
            self._check_space()
        elif name == "resync" and result:
            self._check_repair(arguments[0])
        elif name not in ("flush", "resync"):
            self._check_healing(before, result, has_dropped_changes=not is_restart and self.tree != tree)

    def _flush(self, before: Before) -> bool:
        try:
            self.cluster.files.flush()
        except real_disks.WritesLost:
            self._has_unreported_changes = self._has_lost_changes = False
            return False
        except OSError as error:
            if error.errno != errno.EIO:
                raise
            self._check_service(before, errno.EIO)
            return False
        assert not self._has_lost_changes, "a flush must not succeed for a change that a mount has dropped"
        self._has_unreported_changes = False
        self._check_service(before, 0)
        return True

    def _check_space(self) -> None:
        for slot in self.contents.keys() - self._leaky:
            in_use = UNIT_BYTES + sum(block.length for block in self.contents[slot].blocks)  # with the super-root
            assert used_bytes(self.nodes.volumes[slot]) == in_use, "a flush must free every block that is not in use"

    def _check_repair(self, slot: int) -> None:
        blocks, bad = self.contents[slot].blocks, self.cluster.drives[slot].bad
        is_bad = any(block.offset <= offset < block.offset + block.length for block in blocks for offset in bad)
        assert not is_bad, "a resync must repair every bad block"
        self.cluster.rotten.discard(slot)
        self._leaky.discard(slot)

    def _check_healing(self, before: Before, is_healed: bool, has_dropped_changes: bool) -> None:
        cluster = self.cluster
        working, everyone = cluster.working(), {*cluster.slots}
        assert is_healed == (cluster.unmarked() == everyone), "heal must succeed exactly if it leaves no node marked"
        if cluster.is_quorum(before.unmarked & working):
            assert not has_dropped_changes, "heal must drop no change while a quorum works"
        if before.is_cramped or not cluster.is_quorum(working - cluster.erased):
            return
        assert cluster.is_quorum(cluster.unmarked()), "heal must restore a quorum if a majority works and has its disks"
        if working == everyone:
            assert is_healed, "heal must unmark all nodes if they all work"
            assert not (has_dropped_changes and before.unmarked & cluster.masters), (
                "heal must drop no change needlessly"
            )

    def _recover(self) -> None:
        """The faults stop, except for the bad sectors. Then all must heal, and all files must survive a power cut."""
        cluster = self.cluster
        for slot, drive in enumerate(cluster.drives):
            if not drive.has_power:
                cluster.revive(slot)
            cluster.land(slot)
        if not cluster.is_quorum(cluster.masters - cluster.rotten - cluster.erased):
            return  # the client has erased one disk, while another had a bad sector
        for _ in range(2):  # a full disk can be erased only after the others are a quorum
            self.take("heal")
        if not cluster.is_quorum(cluster.unmarked()) and cluster.rotten | cluster.erased and self._before().is_cramped:
            return  # one node is damaged and another may be too full, and neither can be erased without a quorum
        assert cluster.is_quorum(cluster.unmarked()), "a quorum must heal once the faults stop"
        if len({drive.size for drive in cluster.drives}) == 1:
            assert len(cluster.unmarked()) == len(cluster.slots), "disks of one size must all heal once the faults stop"
        for slot in sorted(cluster.rotten):
            self.take("resync", slot)
        self.take("flush")
        self.take("cut_power")
        for path, content in [*self.tree.items()][:: len(self.tree) // 3 + 1]:  # the rules have compared them all
            self.take("list" if content is None else "get", "/".join(path))


class _Error(NamedTuple):
    number: Any


def _split(path: str) -> model.Path:
    return tuple(filter(None, path.split("/")))


def _shown(tree: Tree) -> str:
    def entry(path: model.Path, content: bytes | None) -> str:
        return "/".join(path) + ("/" if content is None else f" ({len(content)} bytes, {content[:2].hex()})")

    return "{" + ", ".join(entry(*each) for each in sorted(tree.items()) if each[0]) + "}"
