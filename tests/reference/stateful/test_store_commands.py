"""A state machine for the layers that the packaged one omits: the commands, image files and the threaded service."""

import shutil
import tempfile
from collections import Counter
from functools import partial
from pathlib import Path
from typing import NamedTuple

import pytest
from click.testing import Result
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule, run_state_machine_as_test

from hammer2_cluster.core.errors import FilesystemError, NotFoundError, UnavailableError
from hammer2_cluster.replication.session.sessions import Unwritten
from hammer2_cluster.store.api.storage.notes import How
from hammer2_cluster.store.service import Service
from tests.support.opened_store import members_in
from tests.support.sim_kit import read_all
from tests.support.store_command_kit import good, run

NAMES = st.sampled_from([b"a", b"b", b"c"])
LABELS = st.sampled_from([b"daily", b"weekly"])
Content = bytes | None
"""A file's content; None if it does not exist."""


class Frozen(NamedTuple):
    """The model of a snapshot."""

    files: dict[bytes, set[Content]]
    """The possible contents of each file."""
    is_certain: bool
    """Whether it was acknowledged, and no node has dropped it since."""


EXIT_COUNTS: Counter[tuple[str, int]] = Counter()
"""How often each command ended with each exit status."""


def run_counted(command: str, store: Path, *arguments: str | bytes, stdin: bytes = b"") -> Result:
    """Run a command, and count its exit status."""
    result = run(command, store, *arguments, stdin=stdin)
    EXIT_COUNTS[command, result.exit_code] += 1
    assert result.exit_code in (0, 1, 2, 3), result.output
    return result


class StoreCommands(RuleBasedStateMachine):
    """Acknowledged data stays, and deleted data stays deleted, across commands and services."""

    @initialize(masters=st.sampled_from([2, 3, 5]), slaves=st.sampled_from([0, 1]))
    def begin(self, masters: int, slaves: int) -> None:
        self.place = tempfile.TemporaryDirectory()
        self.store, self.old = Path(self.place.name) / "store", Path(self.place.name) / "old"
        good("init", self.store, "--masters", str(masters), "--slaves", str(slaves), "--size", "1M")
        self.masters, self.nodes, self.count = masters, masters + slaves, 0
        self.failing: set[int] = set()
        self.replaced: set[int] = set()
        """Nodes with an old copy of their image."""
        self.stale: set[int] = set()
        """Nodes whose image is an old one."""
        self.files: dict[bytes, set[Content]] = {}
        self.snapshots: dict[bytes, Frozen] = {}
        for name in (b"a", b"b"):
            self.write(name, 700)

    # ---- files

    def change(self, name: bytes, content: Content, command: str, *arguments: str | bytes) -> None:
        before = self.files.get(name, {None})
        result = run_counted(command, self.store, *arguments, stdin=content or b"")
        if result.exit_code == 0:
            self.files[name] = {content}
        elif result.exit_code == 3:
            self.files[name] = {*before, content}
        elif command == "rm" and "there is no" in result.stderr:
            self.found(self.files, name, None)

    @rule(name=NAMES, size=st.sampled_from([None, 5, 700, 70000]))
    def write(self, name: bytes, size: int | None) -> None:
        """Put or remove a file."""
        if size is None:
            self.change(name, None, "rm", name)
        else:
            self.change(name, self.new_content(size), "put", "-", name)

    def new_content(self, size: int) -> bytes:
        self.count += 1
        return (b"%d." % self.count * size)[:size]

    def found(self, files: dict[bytes, set[Content]], name: bytes, content: Content) -> None:
        """Check a read, which fixes the file's content until its next change."""
        assert content in files.get(name, {None}), f"{name!r} is {content and content[:20]!r}"
        files[name] = {content}

    @rule(name=NAMES, label=st.one_of(st.none(), LABELS))
    def read(self, name: bytes, label: bytes | None) -> None:
        """Read a live file, or one in a snapshot."""
        if label is None:
            self.get(name)
        else:
            self.get_from_snapshot(label, name)

    def get(self, name: bytes) -> None:
        result = run_counted("get", self.store, name)
        if not self.is_found(name, result):
            assert self.failing or self.is_behind(), result.stderr

    def is_found(self, name: bytes, result: Result) -> bool:
        """Check the result of ``get``, and return whether it answered."""
        if result.exit_code == 0:
            self.found(self.files, name, result.stdout_bytes)
        elif "there is no" in result.stderr:
            self.found(self.files, name, None)
        else:
            return False
        return True

    def is_behind(self) -> bool:
        """Return whether a node cannot be brought in sync."""
        return run_counted("resync", self.store).exit_code != 0

    # ---- snapshots

    @rule(label=LABELS, is_over=st.booleans())
    def snapshot(self, label: bytes, is_over: bool) -> None:
        """Create or delete a snapshot."""
        if is_over:
            self.thaw(label)
        else:
            self.freeze(label)

    def freeze(self, label: bytes) -> None:
        result = run_counted("snapshot", self.store, label)
        files = {name: {*contents} for name, contents in self.files.items()}
        if result.exit_code == 0:
            assert label not in self.snapshots or not self.snapshots[label].is_certain
            self.snapshots[label] = Frozen(files, True)
        elif result.exit_code == 3:
            self.snapshots[label] = Frozen(files, False)

    def thaw(self, label: bytes) -> None:
        result = run_counted("snapshot", self.store, label, "--delete")
        if result.exit_code == 0:
            self.snapshots.pop(label, None)
        elif result.exit_code == 3 and label in self.snapshots:
            self.snapshots[label] = self.snapshots[label]._replace(is_certain=False)
        elif "there is no" in result.stderr:
            assert label not in self.snapshots or not self.snapshots[label].is_certain

    def get_from_snapshot(self, label: bytes, name: bytes) -> None:
        result = run_counted("get", self.store, name, "--snapshot", label)
        known = self.snapshots.get(label)
        if result.exit_code == 0 or "there is no '" in result.stderr:
            assert known is not None, f"{label!r} was deleted, or never made"
            self.found(known.files, name, result.stdout_bytes if result.exit_code == 0 else None)
        elif "there is no snapshot" in result.stderr:
            assert known is None or not known.is_certain

    # ---- nodes

    @rule(nodes=st.sets(st.integers(0, 5), max_size=2), how=st.sampled_from([how.value for how in How]))
    def strike(self, nodes: set[int], how: str) -> None:
        """Fail these nodes, and reconnect the others."""
        while self.failing:
            self.reconnect()
        for n in {n % self.nodes for n in nodes}:
            self.failing.add(n)
            good("fail", self.store, str(n), "--how", how)

    def reconnect(self) -> None:
        good("reconnect", self.store, str(self.failing.pop()))

    @rule()
    def resynchronize(self) -> None:
        result = run_counted("resync", self.store)
        if "snapshots removed" in result.stdout:
            self.snapshots_may_be_gone()

    def snapshots_may_be_gone(self) -> None:
        for label, known in self.snapshots.items():
            self.snapshots[label] = known._replace(is_certain=False)

    @rule(n=st.integers(0, 5))
    def replace(self, n: int) -> None:
        """Replace an image, after copying all images once."""
        n %= self.nodes
        if not self.replaced:
            shutil.copytree(self.store, self.old, dirs_exist_ok=True)
        result = run_counted("replace", self.store, str(n))
        if result.exit_code != 2 or "cannot be replaced" not in result.stderr:
            self.replaced.add(n)
            self.failing.discard(n)
            self.stale.discard(n)
            self.snapshots_may_be_gone()

    @precondition(lambda self: self.replaced and not self.stale | self.failing)
    @rule(for_good=st.booleans())
    def put_back(self, for_good: bool) -> None:
        """Restore one old image permanently, or several temporarily."""
        if self.is_behind():
            return
        right = Path(self.place.name) / "right"
        shutil.copytree(self.store, right)
        images = [f"{n}.img" for n in sorted(self.replaced)[: 1 if for_good else self.masters - 1]]
        for image in images:
            shutil.copy(self.old / image, self.store)
        if for_good:
            self.stale.add(min(self.replaced))
        else:
            for name in (b"a", b"b", b"c"):
                self.is_found(name, run_counted("get", self.store, name))
            for image in images:
                shutil.copy(right / image, self.store)
        shutil.rmtree(right)
        self.replaced.clear()

    # ---- services

    @rule(names=st.lists(NAMES, min_size=1, max_size=3), lost=st.integers(0, 9))
    def serve(self, names: list[bytes], lost: int) -> None:
        """Write and read through a service, which may lose a node meanwhile."""
        with members_in(self.store, must_write=True) as members:
            devices = [None if why else device for device, why in zip(members.devices, members.trouble, strict=True)]
            try:
                service = Service(devices, trouble=members.trouble, grace=20)
            except FilesystemError:
                return
            try:
                for turn, name in enumerate(names):
                    if turn == 1 and lost < self.nodes:
                        service.failures.disconnected(lost)
                    self.put_by(service, name, self.new_content(700))
                    self.get_by(service, name)
            finally:
                service.close()

    def put_by(self, service: Service, name: bytes, content: bytes) -> None:
        before = self.files.get(name, {None})
        put = partial(service.clients[0].filesystem.put, name, [content], len(content))
        try:
            service.write(0, put)
            self.files[name] = {content}
        except Unwritten:
            self.files[name] = {*before, content}
        except FilesystemError:
            pass

    def get_by(self, service: Service, name: bytes) -> None:
        try:
            found = service.read(0, lambda: read_all(service.clients[0].filesystem, name))
        except NotFoundError:
            found = None
        except UnavailableError:
            return
        self.found(self.files, name, found)

    # ---- final check

    def teardown(self) -> None:
        """Once failures stop, all data is there, every node is in sync, and a spare master can be replaced."""
        if not hasattr(self, "place"):
            return
        with self.place:
            while self.failing:
                self.reconnect()
            for n in list(self.stale):
                self.replace(n)
            result = [run_counted("resync", self.store) for _ in range(3)]
            assert result[-1].exit_code == 0, result[-1].output
            for name in (b"a", b"b", b"c"):
                self.get(name)
            for label, known in self.snapshots.items():
                for name in known.files if known.is_certain else ():
                    self.get_from_snapshot(label, name)
            assert run_counted("fsck", self.store).exit_code == 0, run_counted("fsck", self.store).output
            if self.masters > 2:  # the rule may have tried only nodes that a quorum needed
                replaced = run_counted("replace", self.store, "0")
                assert replaced.exit_code == 0, replaced.output
                self.get(b"a")


@pytest.mark.long
@pytest.mark.hypothesis
@pytest.mark.claims("C80", "C94", "C97")
def test_acknowledged_writes_and_deletions_persist_across_commands() -> None:
    runs = 100 if settings.get_current_profile_name() in ("fuzz", "nightly") else 20
    run_state_machine_as_test(StoreCommands, settings=settings(max_examples=runs, stateful_step_count=30))
    counts = (f"{command} {status} {count}" for (command, status), count in sorted(EXIT_COUNTS.items()))
    print(f"{runs} runs: {', '.join(counts)}")
    assert {"put", "get", "rm", "snapshot", "replace", "resync"} <= {
        command for command, status in EXIT_COUNTS if status == 0
    }
