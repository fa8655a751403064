"""Random days of a cluster: whatever fails, what was acknowledged stays, and every day ends well."""

import random
from collections import Counter
from collections.abc import Callable, Coroutine, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple

import pytest
from hypothesis import seed, settings
from hypothesis import strategies as st
from hypothesis.stateful import (
    RuleBasedStateMachine,
    initialize,
    invariant,
    precondition,
    rule,
    run_state_machine_as_test,
)

from hammer2_cluster.core.retry import Cancelled
from hammer2_cluster.device.faults import Fault, Kind
from hammer2_cluster.filesystem.directory import ExistsError, NotFoundError, UnavailableError
from hammer2_cluster.replication.control import STEPS
from hammer2_cluster.replication.resync import is_out_of_step
from hammer2_cluster.replication.sessions import LOST, Unwritten
from hammer2_cluster.runners.node import QUEUE_LIMIT
from hammer2_cluster.runners.simulated import Event
from tests.support.cluster_kit import FAST, Cluster, equal_nodes, nothing, tids_below
from tests.support.sim_kit import FILES, BusyDevice, by_seed, devices_with, others_now_and_then
from tests.support.store_kit import problems

NAMES = st.sampled_from([b"a", b"b", b"c", b"0", b"7"])
WAYS = st.sampled_from(["put", "write", "remove"])
MANY = FILES | {b"%d" % n: b"%d" % n for n in range(9)}
"""More than an inode has places for: its directory has an indirect block."""
MOST_EVENTS = 1_000_000
"""Of a day: with more it fails, and is shrunk, instead of hanging."""
SLOW = b"slow"
"""The file of a client that pauses: nobody else writes it."""


class Days(RuleBasedStateMachine):
    """Good days and bad ones of two clients and three nodes, which are resynchronized now and then."""

    @initialize(seed=st.integers(0, 2**16))
    def begin(self, seed: int) -> None:
        limit = QUEUE_LIMIT if seed % 4 else 60  # where nodes that do not answer are overrun
        files = MANY if seed % 2 else FILES
        memories, every = devices_with(3, files), 1 + seed % 3
        busy = [BusyDevice(memory) for memory in memories] if seed % 5 < 2 else []
        self.cluster = Cluster(clients=2, watched=True, memories=busy or memories, checkpoint_every=every, limit=limit)
        self.choose = by_seed(seed)
        self.patience = FAST._replace(again=seed % 3 == 0)
        for device in busy:
            device.meanwhile = others_now_and_then(self.cluster.sim, random.Random(seed))
        self.may_be: dict[bytes, set[bytes | None]] = {name: {data} for name, data in files.items()}
        self.count = 0
        self.slow: tuple[int, set[bytes | None]] | None = None
        """A client that pauses in the middle of a write, and what there may be when it has ended."""

    def pick(self, events: Sequence[Event]) -> Event:
        assert len(self.cluster.sim.happened) < MOST_EVENTS, f"a day without an end: {self.cluster.sim.who_waits()}"
        return self.choose(events)

    def client(self, c: int, operation: Callable[[], Coroutine[Any, Any, object]]) -> object:
        cluster = self.cluster
        try:
            return cluster.sim.run(c, cluster.ons[c].perform(operation, LOST, self.patience), self.pick)
        finally:
            cluster.sim.exhaust(self.pick)
            cluster.media_agree_with_the_control_state()

    def awake(self, c: int) -> int:
        """This client, or the other one if it is slow."""
        return c if self.slow is None or self.slow[0] != c else 1 - c

    @rule(c=st.integers(0, 1), name=NAMES, size=st.sampled_from([5, 700, 70000]))
    def put(self, c: int, name: bytes, size: int) -> None:
        self.put_together(c, [name], size)

    def put_together(self, c: int, names: Sequence[bytes], size: int) -> None:
        """Files that are written at once."""
        c, data = self.awake(c), {name: self.new_data(size) for name in names}
        files = self.cluster.filesystems[c]

        async def put() -> None:
            for name in names:
                await files.put(name, [data[name]], size)

        try:
            self.change(c, put)
            self.may_be |= {name: {data[name]} for name in names}
        except Unwritten:
            self.may_be |= {name: {*self.may_be.get(name, {None}), data[name]} for name in names}
        except UnavailableError:
            pass

    @rule(c=st.integers(0, 1), name=NAMES)
    def write_in_place(self, c: int, name: bytes) -> None:
        """The first bytes of a file."""
        c, data, before = self.awake(c), self.new_data(3), self.may_be.get(name, {None})
        after = written_in_place(before, data)
        try:
            self.change(c, partial(self.cluster.filesystems[c].write, name, 0, data))
        except NotFoundError:
            assert None in before
            self.may_be[name] = {None}
        except Unwritten:
            self.may_be[name] = before | after
        except UnavailableError:
            pass
        else:
            self.may_be[name] = after

    @rule(c=st.integers(0, 1), name=NAMES)
    def remove(self, c: int, name: bytes) -> None:
        c, before = self.awake(c), self.may_be.get(name, {None})
        try:
            self.change(c, partial(self.cluster.filesystems[c].remove, name))
        except NotFoundError:
            assert None in before
        except Unwritten:
            self.may_be[name] = {*before, None}
            return
        except UnavailableError:
            return
        self.may_be[name] = {None}

    @rule(c=st.integers(0, 1), old=NAMES, new=NAMES)
    def rename(self, c: int, old: bytes, new: bytes) -> None:
        c, before, there = self.awake(c), self.may_be.get(old, {None}), self.may_be.get(new, {None})
        try:
            self.change(c, partial(self.cluster.filesystems[c].rename, old, new))
            self.may_be[old], self.may_be[new] = {None}, before - {None}
        except NotFoundError:
            assert None in before
            self.may_be[old] = {None}
        except ExistsError:
            self.may_be[new] = there - {None}
        except Unwritten:
            self.may_be[old], self.may_be[new] = {*before, None}, {*before, *there}
        except UnavailableError:
            pass
        assert all(self.may_be.values())

    @rule(c=st.integers(0, 1), names=st.permutations([b"a", b"b", b"c"]), n=st.integers(0, 2))
    def take_over(self, c: int, names: list[bytes], n: int) -> None:
        """While a node is away, a file takes the name of one that was written together with it."""
        old, new, _ = names
        self.put_together(c, [old, new], 700)
        self.disconnect(n)
        self.remove(c, new)
        self.rename(c, old, new)
        self.come_back()

    def change(self, c: int, change: Callable[[], Coroutine[Any, Any, None]]) -> None:
        self.client(c, self.cluster.sessions[c].writing(change))

    @rule(c=st.integers(0, 1))
    def list_names(self, c: int) -> None:
        with suppress(UnavailableError, Unwritten):
            self.judge_names(self.awake(c))

    def judge_names(self, c: int) -> None:
        """Who is there may be there, and who is not may not."""

        async def names() -> set[bytes]:
            return {listed.name async for listed in self.cluster.filesystems[c].names()}

        found: Any = self.client(c, partial(self.cluster.sessions[c].read, names))
        for name in {*self.may_be, *found}:
            may_be = self.may_be.get(name, {None})
            self.now_known(name, {data for data in may_be if (data is not None) == (name in found)})

    def now_known(self, name: bytes, found: set[bytes | None]) -> None:
        """What is read stays (P06); but somebody who pauses may still write it."""
        assert found, f"{name!r} is there, or not, against all that was acknowledged"
        self.may_be[name] = found if self.slow is None or name != SLOW else found | self.slow[1]

    def new_data(self, size: int) -> bytes:
        self.count += 1
        return (b"%d." % self.count * size)[:size]

    @rule(c=st.integers(0, 1), name=NAMES | st.just(SLOW))
    def get(self, c: int, name: bytes) -> None:
        with suppress(UnavailableError, Unwritten):
            self.judge(self.awake(c), name)

    @precondition(lambda self: self.slow is None)
    @rule(c=st.integers(0, 1), how=WAYS, size=st.sampled_from([5, 700, 70000]), events=st.integers(0, 150))
    def pause(self, c: int, how: str, size: int, events: int) -> None:
        """A client begins a write, and takes as long as it likes in the middle of it."""
        cluster, data, before = self.cluster, self.new_data(size), self.may_be.get(SLOW, {None})
        files, session = cluster.filesystems[c], cluster.sessions[c]
        after: set[bytes | None] = {data}
        change = partial(files.put, SLOW, [data], size)
        if how == "write" and None not in before:
            after, change = written_in_place(before, data[:3]), partial(files.write, SLOW, 0, data[:3])
        elif how == "remove" and None not in before:
            after, change = {None}, partial(files.remove, SLOW)
        self.slow = c, after
        self.may_be[SLOW] = before | after
        cluster.sim.start(c, cluster.ons[c].perform(partial(session.write, change), UnavailableError, FAST))
        self.pause_after(events, c)

    @precondition(lambda self: self.slow is not None)
    @rule(is_cancelled=st.booleans())
    def resume(self, is_cancelled: bool) -> None:
        """It goes on, with what it believed before, or is told to end."""
        assert self.slow is not None
        (c, after), self.slow = self.slow, None
        self.cluster.sim.paused.remove(c)
        if is_cancelled:
            self.cluster.sim.cancel(c)
        self.cluster.sim.exhaust(self.pick)
        try:
            self.cluster.sim.result(c)
            self.may_be[SLOW] = after
        except (Cancelled, Unwritten):
            pass
        except UnavailableError:
            self.may_be[SLOW] -= after
            assert self.may_be[SLOW], "somebody has read what was never written"

    @precondition(lambda self: self.slow is None)
    @rule(c=st.integers(0, 1), how=WAYS, events=st.integers(20, 120), n=st.integers(0, 2), looks=st.integers(0, 2))
    def cancel(self, c: int, how: str, events: int, n: int, looks: int) -> None:
        """A client is told to end in the middle of a write, and goes on; a slow node comes to that write later."""
        self.pause(c, how, 700, events)
        self.stall(n)
        self.resume(is_cancelled=True)
        for _ in range(looks):
            self.get(c, b"a")
        self.go_on()

    @rule(n=st.integers(0, 2), events=st.integers(0, 40))
    def pause_resynchronization(self, n: int, events: int) -> None:
        """A node is away for a moment, and its resynchronization pauses in the middle."""
        self.cluster.failures.disconnected(n)
        self.cluster.failures.returned(n)
        self.pause_after(events, f"synchronization of {n}")

    def pause_after(self, events: int, me: int | str) -> None:
        sim = self.cluster.sim
        for _ in range(events):
            if sim.events():
                sim.happen(self.pick)
        sim.paused.add(me)

    def judge(self, c: int, name: bytes) -> None:
        """What is read is what was acknowledged, or may have been."""
        look = partial(self.cluster.get, c, name)
        try:
            found = self.client(c, partial(self.cluster.sessions[c].read, look))
        except NotFoundError:
            found = None
        assert found in self.may_be.get(name, {None})
        self.now_known(name, {found})

    @rule(n=st.integers(0, 2))
    def stall(self, n: int) -> None:
        self.cluster.sim.stalled.add(n)

    @rule()
    def go_on(self) -> None:
        self.cluster.sim.stalled.clear()
        self.cluster.sim.paused &= {0, 1}

    @rule(n=st.integers(0, 2), kind=st.sampled_from([Kind.WRITE_ERROR, Kind.FULL, Kind.READ_ERROR, Kind.CORRUPTION]))
    def fault(self, n: int, kind: Kind) -> None:
        self.cluster.devices[n].faults.append(Fault(kind, times=1))

    @rule(n=st.integers(0, 2))
    def disconnect(self, n: int) -> None:
        self.cluster.failures.disconnected(n)

    @precondition(lambda self: not any(is_out_of_step(self.cluster.control, n) for n in self.cluster.replaced))
    @rule(n=st.integers(0, 2))
    def replace(self, n: int) -> None:
        """A node has a new medium. Where two are lost at once, what only they had is lost indeed."""
        self.cluster.replace_medium(n)

    @precondition(lambda self: self.cluster.failures.away)
    @rule()
    def come_back(self) -> None:
        cluster = self.cluster
        for n in list(cluster.failures.away):
            cluster.devices[n].faults.clear()
            cluster.failures.returned(n)
        cluster.media_agree_with_the_control_state()

    @invariant()
    def count_the_step(self) -> None:
        """Hypothesis ends some days early: how much was really done is told at the end."""
        DONE["steps"] += 1

    def teardown(self) -> None:
        """When failures stop, every node ends synchronized, and whatever was acknowledged is there (C97)."""
        if not hasattr(self, "cluster"):
            return
        cluster = self.cluster
        self.go_on()
        if self.slow is not None:
            self.resume(is_cancelled=False)
        cluster.sim.settle(self.pick)
        for n, device in enumerate(cluster.devices):
            device.faults.clear()
            cluster.failures.returned(n)
        for _ in range(ROUNDS):
            with suppress(UnavailableError, Unwritten):
                self.client(0, lambda: cluster.sessions[0].write(nothing))
            cluster.sim.settle(self.pick)
        assert not any(is_out_of_step(cluster.control, n) for n in range(3))
        for name in list(self.may_be):
            self.judge(0, name)
        self.judge_names(0)
        assert equal_nodes(cluster, (0, 1, 2))
        assert not cluster.unaccounted()
        assert len({tuple(tids_below(cluster.failures.root(n))) for n in range(3)}) == 1
        assert not problems(cluster.devices)
        TAKEN.update(cluster.control.taken)
        DONE["days"] += 1


def written_in_place(before: set[bytes | None], data: bytes) -> set[bytes | None]:
    """What may be there when the first bytes have been written."""
    return {data + content[len(data) :] for content in before if content is not None}


TAKEN: Counter[str] = Counter()
"""How often the code took each action of the protocol, in all days."""
DONE: Counter[str] = Counter()
RARE = {"BeginAgain", "FreeSpace", "NoSpace", "NoSpaceForCopy", "Read", "SyncRefused"}
"""Actions that few days do not come to."""
FAULTS = {"FlushFail", "SyncInterrupt", "WriteFail"}
"""What a fault that strikes at one moment brings about: a few short days may not come to it."""
ENOUGH = 100
"""So many days do."""
ROUNDS = 3
"""Sessions that it may take until all is well: one may still be refused by a node that has promised to another."""


class Amount(NamedTuple):
    """How much is done in all, and in how many parts, which processes of their own can do."""

    parts: int
    runs: int
    steps: int
    """Of each run."""


AMOUNT = {"fuzz": Amount(1, 200, 200), "nightly": Amount(50, 10_000, 200)}.get(
    settings.get_current_profile_name(), Amount(6, 540, 60)
)


@pytest.mark.slow
@pytest.mark.hypothesis
@pytest.mark.claims("C80", "C90", "C97")
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("part", range(AMOUNT.parts))
def test_days_end_well_and_take_the_actions_of_the_protocol(
    part: int, run_seed: str, record_property: Callable[[str, object], None]
) -> None:
    runs, before = AMOUNT.runs // AMOUNT.parts, TAKEN.copy()
    DONE.clear()
    several = AMOUNT.parts > 1
    days = seed(f"{run_seed}, part {part}")(type("Days", (Days,), {})) if several else Days
    run_state_machine_as_test(days, settings=settings(max_examples=runs, stateful_step_count=AMOUNT.steps))
    record_property("amount", dict(DONE))
    record_property("actions", dict(TAKEN - before))
    assert DONE["days"] >= runs
    assert {*STEPS} - RARE - (FAULTS if runs < ENOUGH else set()) <= {*TAKEN}


def test_what_a_node_did_for_a_session_that_has_ended_is_thrown_away() -> None:
    days = Days()
    days.begin(seed=964)
    days.put(c=0, name=b"c", size=70000)
    days.fault(n=0, kind=Kind.FULL)
    days.stall(n=2)
    days.put(c=0, name=b"c", size=5)
    days.fault(n=2, kind=Kind.FULL)
    days.fault(n=1, kind=Kind.READ_ERROR)
    days.get(c=0, name=b"b")
    days.get(c=1, name=b"b")
    days.come_back()
    days.teardown()
