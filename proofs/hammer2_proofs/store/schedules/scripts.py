"""Scripted schedules that random search is slow to find. Each shows why a protocol mechanism is needed.

A line lists moves by priority, with * as a wildcard, then "until" and a condition: a protocol action with its indices,
such as "Promise 1 0", or a move that is made as soon as it is possible. The moves are:

    1               node 1 takes a step
    client:0        client 0 resumes; client:sync1 is the resync worker of node 1
    answer:1/0      a message of node 1 reaches client 0
    gone:1, back:1  node 1 disconnects, or returns
    late:1          time passes although node 1 has work
    write-error:1   a write fails in the next step of node 1
    new-medium:1    node 1 gets a blank disk
    cancel:0        the operation of client 0 is cancelled

So "1 2 until Acknowledge" runs node 1 whenever it can, and otherwise node 2, until a write is acknowledged. A move that
is the only possible one is made even if it is not listed. The actions are in
``hammer2_spec.replication.protocol.model``. Their indices are a client, a node, or both in that order: in
"Promise 1 0", node 0 makes a promise to client 1.

A ``Scenario`` takes a name, each client's operations (``W`` is one write, ``WW`` two), and the number and kinds of
faults. ``watched`` adds the resync workers, ``in_flight`` makes answers separate moves, and ``pausing`` lets a client
wait before each operation.
"""

from collections.abc import Sequence
from dataclasses import replace
from fnmatch import fnmatchcase
from typing import Final, NamedTuple

from hammer2_proofs.store.schedules.scenarios import WW, W
from hammer2_proofs.store.schedules.search import Counterexample, must_end, what_breaks
from hammer2_proofs.store.schedules.walks import make_or_step
from hammer2_proofs.store.schedules.world import Move, Scenario, World


class Script(NamedTuple):
    """A script that violates a property without one mechanism."""

    scenario: Scenario
    lines: tuple[str, ...]

    def run(self, *, without: str = "") -> Counterexample | None:
        """Run the script without a mechanism, finish with default moves, and return the violation, if any."""

        def go_on(world: World) -> None:
            for line in self.lines:
                if not _run_line(world, line):
                    break
            while moves := world.moves():
                world.make(moves[0])
                must_end(world)
            world.end()

        return what_breaks(World(replace(self.scenario, without=without)), go_on)


def _run_line(world: World, line: str) -> bool:
    """Run one line. Return False if none of its moves is possible before its condition holds."""
    who, _, end = line.partition("until ")
    made, taken = len(world.moves_made), len(world.control.actions)
    while not _has_occurred(end, world.moves_made[made:], world.control.actions[taken:]):
        moves = world.moves()
        named = (move for pattern in [end, *who.split()] for move in moves if fnmatchcase(str(move), pattern))
        move = next(named, moves[0] if len(moves) == 1 else None)
        if move is None:
            return False
        make_or_step(world, move)
        must_end(world)
    return True


def _has_occurred(end: str, moves: Sequence[Move], actions: Sequence[tuple[str, tuple[int, ...]]]) -> bool:
    """Return whether a move or action has occurred. An action matches by a prefix of its indices."""
    name, *given = end.split()
    indices = tuple(map(int, given))
    return end in map(str, moves) or any((name, indices) == (action, of[: len(indices)]) for action, of in actions)


SCRIPTS: Final = {
    "check_predecessor": Script(
        Scenario("two-nodes-miss-a-write", (WW,), 2, ("write-error",), watched=True),
        (
            "0 1 2 until Begin",
            "0 1 2 until write-error:0",
            "1 2 until write-error:1",  # node 2 alone has the first write, and then gets the second
        ),
    ),
    "blank_is_no_evidence": Script(
        Scenario("new-media-promise", (W, W), 2, ("write-error", "new-medium"), watched=True),
        (
            "0 1 2 until Begin",
            "0 1 2 until write-error:0",
            "1 2 until Acknowledge",  # nodes 1 and 2 have the write
            "until new-medium:1",
            "client:sync1 0 1 until Win 1",  # the other client does not learn of it
        ),
    ),
    "refuse_lower_epochs": Script(
        Scenario(
            "a-pass-of-an-old-session",
            (WW, ("read",)),
            3,
            ("cancel", "late", "gone"),
            watched=True,
            in_flight=True,
            pausing=True,
        ),
        (
            "until client:0",
            "answer:* 0 1 2 until Begin",
            "answer:* 0 1 2 until Flush 0",
            "until cancel:0",  # node 0 alone has the write, which may yet appear
            "answer:* 1 2 client:sync1 client:sync2 until Reconnect 2",
            "answer:* until gone:1",  # so that node 1 forgets the unfinished write
            "answer:* until back:1",
            "until client:1",
            "answer:* 0 1 2 until Flush 0",  # the reader brings that version into its session
            "until client:0",
            "answer:* 1 2 client:sync2 client:sync1 until late:0",
            "client:0 until late:0",  # node 0 does not answer the writer's plan either
            "client:0 answer:*/0 2 1 until Win 0",  # the writer recovers the older one, promised by nodes 1 and 2
            "answer:*/0 answer:*/sync* 1 until Flush 1",
            "answer:*/sync* 0 until SyncBegin 1 2",  # node 2 should refuse this resync for the reader
            "answer:*/sync* 2 0 1 until SyncFinish 2",
            "client:1 answer:*/1 0 1 2 until Read",
        ),
    ),
    "record_replacement": Script(
        Scenario(
            "a-promise-of-a-lost-medium",
            (WW, W),
            3,
            ("late", "gone", "new-medium"),
            watched=True,
            in_flight=True,
        ),
        (
            "answer:* 2 0 1 until Ready",
            "answer:* 0 1 until Acknowledge",
            "until gone:0",
            "answer:* client:1 1 until Promise 1 1",  # node 0 was not asked, node 2 has yet to answer
            "until back:0",
            "answer:* client:sync0 0 1 until SyncFinish 0",
            "until new-medium:1",  # the node forgets its promise, the client does not
            "answer:* client:sync1 1 0 until SyncFinish 1",
            "answer:* 1 0 until late:2",
            "client:0 2 answer:*/0 until Begin 0",
            "answer:*/0 0 1 until Acknowledge 0",  # by nodes that have promised nothing
            "2 answer:*/sync* client:sync* until Reconnect 2",
            "answer:*/1 client:1 0 1 2 until Flush 2",  # the other client's, on the older version
        ),
    ),
}
"""By the name of the mechanism."""
