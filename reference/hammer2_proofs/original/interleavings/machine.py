"""The Hypothesis state machine: it takes steps on a subject, and checks the invariants after each.

Hypothesis has no weights for rules, so it sees one rule, which draws from the steps that ``rules`` enables.
"""

from abc import abstractmethod
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from hashlib import shake_128
from typing import ClassVar, Final

from hypothesis.stateful import invariant, rule

from hammer2_cluster.reference import NodeState
from hammer2_proofs.original.interleavings import invariants, rules
from hammer2_proofs.original.interleavings.bounds import KNOWN_EXTRAS, Bounds
from hammer2_proofs.original.interleavings.drawing import BLANK, TICKETS, steps_for
from hammer2_proofs.original.interleavings.expectations import Expectations, Register
from hammer2_proofs.original.interleavings.failures import Failure, shortened
from hammer2_proofs.original.interleavings.invariants import HEALING, Situation, violation
from hammer2_proofs.original.interleavings.own_shrinking import EndOfTest, would_hypothesis_shrink
from hammer2_proofs.original.interleavings.raising import is_failure, is_interrupt, raise_unchanged, raised_by
from hammer2_proofs.original.interleavings.subject import Content, Reply, Step, Subject, Target
from hammer2_proofs.support.machines import MachineThatMustRun, own_exception

EMPTY_CONTENTS: Final = (b"", ())
UNFINISHED: Final = "The run was stopped after these steps, or in the last of them."


class Machine(MachineThatMustRun):
    """The part that all running subjects share. A subclass creates its subject, and passes it to ``_begin``."""

    rules_per_run: ClassVar[int] = 60

    def __init__(self) -> None:
        super().__init__()
        self.steps: Final[list[Step]] = []
        """The steps so far."""
        self.counts: Final = Counter[str]()
        """The statistics of a finished run, which ``fuzz`` adds up."""
        self._unchecked: Final[list[Situation]] = []
        self._failure: Failure | None = None
        self._calls: Final = Counter[str]()
        self._writing_steps = 0
        self._failing_steps = 0
        self._commits = 0
        self._faults = 0

    def _begin(
        self, subject: Subject, bounds: Bounds, opening_lines: list[str], kind: type[Register] = Register
    ) -> None:
        self.bounds = bounds
        self._subject = subject
        self._opening_lines = opening_lines
        self._features = subject.offers.difference(set(KNOWN_EXTRAS) - set(bounds.extras))
        self._now = Situation(subject.observe(), Expectations.at_start(self._first_contents(), bounds.clients, kind))
        self._unchecked.append(self._now)

    def _first_contents(self) -> tuple[Content, Content]:
        return EMPTY_CONTENTS

    # ---- the six basic rules

    def lock(self, client: int, shared: bool = False) -> None:
        """A client asks for the lock. If it must wait, a later step grants it."""
        self.take(Step.of("lock", client=client, shared=shared))

    def modify(self, client: int, size: int | None = None) -> None:
        """The holder of an exclusive lock writes the text "write N", or arbitrary bytes of a given size."""
        self.take(Step.of("modify", client=client, size=size))

    def unlock(self, client: int) -> None:
        """A client unlocks and commits, or stops waiting."""
        self.take(Step.of("unlock", client=client))

    def fail(self, node: int, during: str | None = None) -> None:
        """A node crashes: now, or inside a later lock, commit or resync."""
        self.take(Step.of("fail", node=node, during=during))

    def reconnect(self, node: int) -> None:
        """A failed node restarts from its disk."""
        self.take(Step.of("reconnect", node=node))

    def resync(self, node: int, halfway: bool = False) -> None:
        """A node catches up with the quorum, or its copy is left half done."""
        self.take(Step.of("resync", node=node, halfway=halfway))

    # ---- the extra rules

    def rollback(self, client: int) -> None:
        """A client unlocks, and discards its changes."""
        self.take(Step.of("rollback", client=client))

    def restart(self) -> None:
        """All clients and nodes lose their memory, and start again from the disks."""
        self.take(Step.of("restart"))

    def lock_directory(self, client: int, shared: bool = False) -> None:
        """A client asks for the lock of the directory."""
        self.take(Step.of("lock_directory", client=client, shared=shared))

    def create(self, client: int, entries: int = 1) -> None:
        """The holder of the directory creates entries."""
        self.take(Step.of("create", client=client, entries=entries))

    def delete(self, client: int, entries: int = 1) -> None:
        """The holder of the directory deletes its first entries."""
        self.take(Step.of("delete", client=client, entries=entries))

    def rename(self, client: int) -> None:
        """The holder of the directory gives its last entry a new name."""
        self.take(Step.of("rename", client=client))

    def overwrite(self, client: int) -> None:
        """The holder of the directory gives its last entry a new content, in place."""
        self.take(Step.of("overwrite", client=client))

    def move(self, client: int, by: str = "rename") -> None:
        """The holder of the directory moves its last entry, unedited, with the operation "rename" or "create".

        It takes the key of the first entry, which is deleted. A single entry takes a free key.
        """
        self.take(Step.of("move", client=client, by=by))

    def inspect(self, client: int) -> None:
        """A holder of the file reads its attributes and its data through a second cluster."""
        self.take(Step.of("inspect", client=client))

    def touch(self, client: int) -> None:
        """The holder of the file climbs to its parent, resizes it, and sets its flags and its check algorithm."""
        self.take(Step.of("touch", client=client))

    def snapshot(self, client: int) -> None:
        """The holder of the directory takes a snapshot of the last commit."""
        self.take(Step.of("snapshot", client=client))

    def fill(self, client: int) -> None:
        """The holder of the directory creates a first entry that takes half of a disk, so that two do not fit."""
        self.take(Step.of("fill", client=client))

    def delete_snapshot(self, client: int) -> None:
        """The holder of the directory deletes the oldest snapshot."""
        self.take(Step.of("delete_snapshot", client=client))

    def change(self, client: int, change: tuple[object, ...]) -> None:
        """The holder of the directory changes any element of a tree or a snapshot: a verb, a path and an argument."""
        self.take(Step.of("change", client=client, change=change))

    def lock_read_only(self, client: int) -> None:
        """A client asks for a read-only lock of the file, which it holds like a shared one."""
        self.take(Step.of("lock_read_only", client=client))

    def read_entries(self, client: int) -> None:
        """A client reads the first few names of the directory, each under a read-only lock. Some may be absent."""
        self.take(Step.of("read_entries", client=client))

    def dawdle(self, client: int) -> None:
        """The holder of an exclusive lock makes over a thousand calls, which queue up at a late node."""
        self.take(Step.of("dawdle", client=client))

    def cut(self, node: int, after: int | None = None) -> None:
        """The link to a node is lost: now, or after so many more messages."""
        self.take(Step.of("cut", node=node, after=after))

    def disk_error(self, node: int, kind: str, after: int = 0, paused: bool = False) -> None:
        """After so many accesses, a disk has one "read error", "write error" or "corruption", which flips a bit.

        With ``paused``, a master's resync worker begins no work until no lock is held.
        """
        self.take(Step.of("disk_error", node=node, kind=kind, after=after, paused=paused))

    def repair_sectors(self) -> None:
        """All blocks can be read again, except for those in the trees of one of three or more masters."""
        self.take(Step.of("repair_sectors"))

    def soft_write(self, client: int, node: int, from_memory: bool = False) -> None:
        """A client locks a soft master alone, writes the text "soft N", and unlocks.

        With ``from_memory`` it does not read first. It has seen only the node's last soft write, or the first content.
        """
        self.take(Step.of("soft_write", client=client, node=node, from_memory=from_memory))

    def soft_save(self, client: int, node: int) -> None:
        """A soft write without a read. Its client has seen what it last read or wrote there, or the first content."""
        self.take(Step.of("soft_save", client=client, node=node))

    def merge(self, client: int, node: int, halfway: bool = False) -> None:
        """A client merges the writes of a soft master, which follows unless the merge stops halfway."""
        self.take(Step.of("merge", client=client, node=node, halfway=halfway))

    # ---- taking and checking steps

    def enabled_steps(self) -> Iterator[Step]:
        """Yield every step that Hypothesis could draw next."""
        return rules.enabled_steps(self._now.seen, self._limits())

    def take_if_enabled(self, step: Step) -> bool:
        """Take a step and check the invariants, and return True; or return False if it is not enabled."""
        if not self._is_enabled(step):
            return False
        self.take(step)
        self.check()
        return True

    def _is_enabled(self, step: Step) -> bool:
        return rules.is_enabled(step, self._enabled_rules())

    @rule(ticket=TICKETS)
    def _take_drawn_step(self, ticket: bytes) -> None:
        if ticket != BLANK:
            for step in self._steps_for(ticket):
                self._take_drawn(step)
                self.check()

    def _take_drawn(self, step: Step) -> None:
        self.take(step)

    def _steps_for(self, ticket: bytes) -> Iterator[Step]:
        return steps_for(ticket, self._now, self._enabled_rules())

    def _enabled_rules(self) -> dict[str, rules.Choices]:
        return rules.enabled_rules(self._now.seen, self._limits())

    def take(self, step: Step) -> None:
        """Take one step."""
        self.steps.append(step)
        self._calls[step.rule] += 1
        self._writing_steps += step.rule in rules.WRITES
        self._failing_steps += step.rule in rules.FAULTS
        earlier, before_step = self._now, self._now.seen
        answers = self._subject.take(self._with_data(step))
        now = earlier.after(answers, self._subject.observe())
        self._now = now._replace(past=invariants.past_after(earlier, now, is_fault=step.rule in rules.FAULTS))
        self._unchecked.append(self._now)
        self._commits += sum(bool(before.acknowledged_change(answer)) for answer, before in self._now.answers)
        self._commits += sum(
            answer.reply is Reply.MERGED and bool(before.soft_writes) for answer, before in self._now.answers
        )
        if self._now.seen.nodes != before_step.nodes:
            failed = set(self._now.seen.nodes_in(NodeState.FAILED))
            self._faults += len(failed.difference(before_step.nodes_in(NodeState.FAILED)))

    @invariant()
    def check(self) -> None:
        """Check all invariants. Raises AssertionError, with the name of the first one that is violated."""
        while self._unchecked:
            self._check_situation(self._unchecked[0])
            del self._unchecked[0]

    def _check_situation(self, now: Situation) -> None:
        invariants.check(now)

    def count(self, rule: str) -> int:
        """Return how often a rule was called."""
        return self._calls[rule]

    def _limits(self) -> rules.Limits:
        may_write = self._writing_steps < self.bounds.writes
        may_fail = self._failing_steps < self.bounds.faults
        return rules.Limits(self.bounds.clients, self._features, may_write, may_fail, self.bounds.phases)

    def _with_data(self, step: Step) -> Step:
        """A subject's ``modify`` gets the data itself, while the program shows only its size."""
        arguments = dict(step.arguments)
        if step.rule in ("soft_write", "soft_save"):
            number = self.count("soft_write") + self.count("soft_save")
            return Step.of(step.rule, **arguments, data=b"soft %d" % number)
        if step.rule != "modify":
            return step
        data = b"write %d" % self.count("modify")
        if (size := arguments.get("size")) is not None:
            data = shake_128(data).digest(size)
        return Step.of("modify", client=arguments["client"], data=data)

    # ---- the end of a run

    def recover(self) -> None:
        """End all faults, and require that every node catches up and that every client can write again."""
        while self._now.seen.locks:
            self.unlock(self._now.seen.locks[0].client)
        self._subject.cancel_planned_faults()
        for node in self._now.seen.nodes_in(NodeState.FAILED):
            self.reconnect(node)
        self._catch_up()  # before any write, which would hide a wrong copy
        for node in self._now.seen.soft_masters:
            self._require_merge(node)
        for client in range(self.bounds.clients):
            self._get_lock(client)
            self.modify(client)
            self._require_lock(client)
            self.unlock(client)
            self._catch_up()

    def _require_merge(self, node: int) -> None:
        self._get_lock(0)  # a merge does not wait for the copies that a new session needs
        self.unlock(0)
        self.merge(0, node)
        self._catch_up()
        soft_master = self._now.seen.nodes[node]
        is_unmerged = any(write.node == node for write in self._now.expected.soft_writes)
        if is_unmerged or soft_master.soft_content != soft_master.contents[Target.FILE]:
            raise violation(HEALING, f"soft master {node} keeps writes of its own")

    def _get_lock(self, client: int) -> None:
        self.lock(client)
        if not self._now.seen.held_locks:  # its session may need copies of the last version
            self._resync_all()
        self._require_lock(client)

    def _require_lock(self, client: int) -> None:
        self.check()
        if not self._now.seen.held_locks:
            raise violation(HEALING, f"client {client} cannot write")

    def _catch_up(self) -> None:
        self._resync_all()
        self.check()
        if lagging := self._now.seen.lagging_nodes:
            raise violation(HEALING, f"nodes {lagging} do not catch up")

    def _resync_all(self) -> None:
        for _ in range(2):  # a resync may open a session, which shows that further nodes lag
            for node in self._now.seen.lagging_nodes:
                self.resync(node)

    def teardown(self) -> None:
        """Check recovery after a good run, and attach a program to the error of a bad one."""
        if not hasattr(self, "_subject"):
            return
        try:
            self._end_run(own_exception(self))
        except BaseException as error:
            if is_interrupt(error) and would_hypothesis_shrink():  # it would take pytest's timeout for a failure
                raise EndOfTest(error) from error
            raise

    def _end_run(self, error: BaseException | None) -> None:
        if error is None:
            self._count_run()
            self._failure = self._failure_of_run(lambda: None)
        else:
            self._failure = self._failure_with(error)
            raised_by(self._close)
        if self._failure is None:
            return
        if not is_failure(self._failure.error):
            self._failure.annotated(UNFINISHED)
        elif not would_hypothesis_shrink():
            self._failure.annotated()
        elif repeated := self._repeated(self._failure):
            shortest = self._shortened(repeated).annotated()
            raise EndOfTest(shortest) from shortest
        else:
            self._failure.annotated("These steps alone do not always repeat the failure.")
        if error is None or is_interrupt(error):
            raise_unchanged(self._failure.error)

    def _close(self) -> None:
        self._subject.close()

    def _count_run(self) -> None:
        is_productive = self._commits >= 2 and self._faults >= 2
        self.counts.update({"steps": len(self.steps), "whole runs": 1, "productive runs": int(is_productive)})

    def _failure_of_run(self, take_steps: Callable[[], None], *, recovers: bool = True) -> Failure | None:
        """Take steps, check the recovery, and close the subject. Return the first failure, which may cause others."""
        try:
            if (error := raised_by(take_steps)) is not None:
                return self._failure_with(error)
            steps = tuple(self.steps)
            if recovers and (failure := self._failure_of_recovery()):
                return failure
        except BaseException as interrupt:
            self._failure_with(interrupt).annotated(UNFINISHED)
            raise
        finally:
            error = raised_by(self._close)
        return None if error is None else Failure(error, steps, self._program_of(steps, "teardown"))

    # ---- failures

    def program(self, last_call: str = "check") -> str:
        """Return the run so far as Python source."""
        return self._program_of(self.steps, last_call)

    def _program_of(self, steps: Sequence[Step], last_call: str) -> str:
        lines = [*self._opening_lines, f"machine.start({self.bounds!r})"]
        for number, step in enumerate(steps, 1):
            lines += [f"machine.{step}", *self._comments_on(number)]
        return "\n".join([*lines, f"machine.{last_call}()"])

    def _comments_on(self, _step_number: int) -> Iterable[str]:
        return ()

    def _failure_with(self, error: BaseException) -> Failure:
        return Failure(error, tuple(self.steps), self.program())

    def replay(
        self, steps: Sequence[Step], *, prepared: Sequence[Step] = (), recovers: bool = True
    ) -> Failure | list[Step]:
        """Take the prepared steps, then those of the others that are enabled in their turn, and discard the cluster.

        Returns the failure, or else the steps that could have come next.
        """
        following: list[Step] = []

        def take_steps() -> None:
            self.check()
            for step in prepared:
                self.take(step)
                self.check()
            for step in steps:
                self.take_if_enabled(step)
            following.extend(self.enabled_steps())

        return self._failure_of_run(take_steps, recovers=recovers) or following

    def shortened_error(self) -> BaseException | None:
        """After a failed run, return the error of a similar run from which no step can be left out."""
        if self._failure is None:
            return None
        return self._shortened(self._failure).annotated()

    def _repeated(self, failure: Failure) -> Failure | None:
        """Return the same failure of a new machine, unless it needs more than the steps, such as a subclass's rule."""
        result = self._restarted().replay(failure.steps)
        return result if isinstance(result, Failure) and result.kind == failure.kind else None

    def _shortened(self, failure: Failure) -> Failure:
        return shortened(failure, lambda steps: self._restarted().replay(steps))

    @abstractmethod
    def _restarted(self) -> "Machine":
        """Return a machine on a new subject with the same bounds."""

    def _failure_of_recovery(self) -> Failure | None:
        steps = tuple(self.steps)
        error = raised_by(self.recover)
        return None if error is None else Failure(error, steps, self._program_of(steps, "recover"))
