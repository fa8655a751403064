"""Each check can fail: for each there is a world that only it rejects.

All start from one correct idle world, with a recorded replacement and an acknowledged write, and then corrupt one
thing.
"""

import ast
from collections.abc import Callable
from functools import cache
from pathlib import Path
from traceback import extract_tb

import pytest

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.core.waiting import at_once
from hammer2_cluster.runners.node import Suspended, suspended
from hammer2_cluster.storage.tree.making import open_volume
from hammer2_cluster.storage.tree.volume import Volume
from hammer2_proofs.store.schedules import judge
from hammer2_proofs.store.schedules.judge import MAX_COUNTED, MAX_IN_A_STEP, Outcome, Violation
from hammer2_proofs.store.schedules.media import PAGE, SIZE, new_image
from hammer2_proofs.store.schedules.world import Scenario, World


def idle_world(*program: str) -> World:
    """Return the world after this program. The first medium is replaced after the first operation."""
    world = World(Scenario("", (program,), faults=1, kinds=("new-medium",), watched=True))
    while moves := world.moves():
        replaced = (move for move in moves if move.what == "new-medium" and world.judge.outcomes)
        world.make(next(replaced, moves[0]))
    return world


def volume(world: World) -> Volume:
    return deref(world.chains.volumes[0])


def loop_endlessly(world: World) -> None:
    for _ in range(MAX_IN_A_STEP):
        world.control.take("Disconnect", 0)
        world.control.take("Reconnect", 0)


def begin_nothing(world: World) -> None:
    world.control.take("CrashClient", 0)
    world.judge.begun(0, 0)


def write_it_again(world: World) -> None:
    world.control.take("Begin", 0)
    world.judge.begun(0, 1)


def read_what_was_refused(world: World) -> None:
    world.judge.ended(0, 2, "write", Outcome.REFUSED)
    world.judge.read(0b110, world.judge.known)


def acknowledge_too_early(world: World) -> None:
    world.control.weaken("flush_before_ack")
    world.control.take("Begin", 0)
    for n in range(2):
        world.control.take("Deliver", 0, n)
    with pytest.raises(AssertionError):  # a caller may catch it and continue
        world.control.take("Acknowledge", 0)


def leave_behind(world: World) -> None:
    world.control.take("Disconnect", 0)
    world.control.take("Reconnect", 0)
    world.judge.nobody_is_left_behind([0])


def resync_without_a_worker(world: World) -> None:
    world.control.take("Disconnect", 0)
    world.control.take("Reconnect", 0)
    world.control.take("SyncBegin", 0, 0)


def replace_undetected(world: World) -> None:
    world.media[0].replace(new_image(0, 3, 1))
    world.chains.volumes[0] = at_once(open_volume(world.media[0], 0))


def have_another_write(world: World) -> None:
    other = idle_world("read", "read", "write")
    other.close()
    world.media[0] = other.media[0]


def write_when_disabled(world: World) -> None:
    async def step(n: int) -> None:
        world.failures.disconnected(n)
        await world.media[n].write(0, await world.media[n].read(0, PAGE))

    client = world.clients[0]
    at_once(client.on.tell(client.root, step, slots=[1]))
    world.sim.nodes[1].carry_on()


def restart_on_an_erased_medium(world: World) -> None:
    world.media[0].replace(bytes(SIZE))
    world.judge.restart_loses_nothing()


def restart_after_a_forgotten_epoch(world: World) -> None:
    world.control.now.epochs[world.control.state.clients[0].epoch] += 5
    world.judge.restart_loses_nothing()


CORRUPTIONS: dict[str, Callable[[World], object]] = {
    "an endless step": loop_endlessly,
    "write 0 began without new ghost content": begin_nothing,
    "write 1 is applied twice": write_it_again,
    "the read lacks write 1, which was acknowledged or read": lambda world: world.judge.read(0, world.judge.known),
    "the read is writes 1, 2: with write 2, which was refused": read_what_was_refused,
    "every intact majority has all acknowledged writes": acknowledge_too_early,
    "Acknowledge(0,) was taken although its guard is false": lambda world: world.control.actions.append(
        ("Acknowledge", (0,))
    ),
    "changed without a protocol action": lambda world: setattr(
        world.judge, "state", world.judge.state._replace(known=0)
    ),
    "node 1 is write-disabled but writes to its medium": write_when_disabled,
    "node 1 is write-disabled but eligible in the control state": lambda world: world.sim.disconnect(1),
    "the medium of node 0 is blank but counts as a voter": replace_undetected,
    "node 0 has tid 1.2 with write 1 on its medium, but the control state says 1.2 with no write": (
        lambda world: world.judge.bits.clear()
    ),
    "node 0 lacks the record that the medium of node 0 was replaced": lambda world: setattr(
        volume(world).header, "volume_id", bytes(16)
    ),
    "tid 1.2 is write 2, and on node 1 it is write 1": have_another_write,
    "the data on nodes 0, 1 lacks write 0, which was acknowledged or read": lambda world: setattr(
        world.judge, "known", 0b11
    ),
    "the data on nodes 0, 1 is write 1: with write 1, which was refused": lambda world: setattr(
        world.judge, "refused", 0b10
    ),
    "nodes (0, 1) cannot restart": restart_on_an_erased_medium,
    "is used again after a restart": restart_after_a_forgotten_epoch,
    "stuck: client 0 waits for Godot": lambda world: world.sim.start(0, suspended(Suspended(lambda: False, "Godot"))),
    "node 0 stays out of sync": leave_behind,
    "node 0 has a resync without a worker": resync_without_a_worker,
    "node 0 keeps a pinned snapshot without an owner": lambda world: volume(world).pin(world),
    ": 0 locks, ": lambda world: volume(world).ref(deref(world.failures.root(0))),
    ": 1 locks, ": lambda world: setattr(world.failures.root(0), "locks", 1),
}


@cache
def violation_of(message: str) -> tuple[str, int]:
    """Return the checker's message for a corrupted world, and the line that raised it."""
    world = idle_world("read", "write")
    try:
        CORRUPTIONS[message](world)
        world.judge.after()
        world.end()
    except Violation as violation:
        return str(violation), extract_tb(violation.__traceback__)[-1].lineno or 0
    finally:
        world.close()
    return "", 0


def test_correct_idle_world_passes_all_checks() -> None:
    world = idle_world("read", "write")
    world.judge.after()
    world.end()
    world.close()
    assert world.judge.outcomes == ["0: read 0 done", "0: write 1 done"]
    assert world.control.taken["BeginReplacement"] == 1


def test_fault_and_election_counts_saturate() -> None:
    world = idle_world("read")
    for _ in range(2 * MAX_COUNTED):
        world.control.take("Elect", 0)
        world.control.take("CrashClient", 0)
    world.judge.after()
    world.close()
    assert world.judge.state.faults == world.judge.state.elections == MAX_COUNTED


@pytest.mark.slow
@pytest.mark.parametrize("message", CORRUPTIONS)
def test_corrupted_world_raises_the_expected_violation(message: str) -> None:
    assert message in violation_of(message)[0]


def test_every_violation_has_an_example() -> None:
    tree = ast.parse(Path(judge.__file__).read_text(encoding="utf-8"))
    raised = (node for node in ast.walk(tree) if isinstance(node, ast.Raise) and isinstance(node.exc, ast.Call))
    assert {node.lineno for node in raised} == {violation_of(message)[1] for message in CORRUPTIONS}
