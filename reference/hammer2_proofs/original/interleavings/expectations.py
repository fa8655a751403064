"""The contents that the clients may expect, given only the answers that they have had.

The specification of the file, and that of the directory, is a register with atomic writes, each of which replaces
only the content that its writer has read.
"""

from collections.abc import Collection, Iterable, Sequence
from itertools import pairwise
from typing import NamedTuple, cast

from hammer2_models.transition_system import replaced
from hammer2_proofs.original.interleavings.subject import Answer, Content, Merge, Reply, SoftWrite, Target


class Attempt(NamedTuple):
    """One client's way from lock to unlock."""

    target: Target
    read: Content
    written: Content = None

    @property
    def content(self) -> Content:
        """The content that the lock must show."""
        return self.read if self.written is None else self.written


class Register(NamedTuple):
    """The legal contents of one target. A commit is *open* while its outcome is unknown."""

    possible: tuple[Content, ...]
    """The last content that was acknowledged or read, and then those of the open commits that may replace it."""
    submitted: frozenset[Content]
    """Every content whose commit has begun."""

    def after_read(self, content: Content, *, is_final: bool) -> "Register":
        """All open commits have read the same content, so one that takes effect rules out the others.

        An impossible content is left to the invariants.
        """
        if content not in self.possible:
            return self
        if content == self.possible[0] and not is_final:
            return self
        return Register((content,), self.submitted)

    def after_commit(self, attempt: Attempt, *, is_acknowledged: bool) -> "Register":
        """A commit may take effect even without an acknowledgement, unless another write has overtaken it."""
        submitted = self.submitted | {attempt.written}
        if is_acknowledged:
            return Register((attempt.written,), submitted)
        if attempt.read in self.possible:
            return Register((*self.possible, attempt.written), submitted)
        return Register(self.possible, submitted)


class PlainRegister(Register):
    """The legal contents if updates may be lost: an open commit may take effect once, whatever its writer has read."""

    __slots__ = ()

    def after_read(self, content: Content, *, is_final: bool) -> Register:  # noqa: ARG002 - it has no final reads
        """An open commit that takes effect rules out only the content before it."""
        present, *open_commits = self.possible
        if content == present or content not in open_commits:
            return self
        open_commits.remove(content)
        return PlainRegister((content, *open_commits), self.submitted)

    def after_commit(self, attempt: Attempt, *, is_acknowledged: bool) -> Register:
        """The earlier open commits stay open."""
        submitted = self.submitted | {attempt.written}
        if is_acknowledged:
            return PlainRegister((attempt.written, *self.possible[1:]), submitted)
        return PlainRegister((*self.possible, attempt.written), submitted)


class Snapshot(NamedTuple):
    """A snapshot for which the operation has reported success."""

    label: Content
    client: int
    possible: tuple[tuple[Content, ...], ...]
    """By Target: the legal contents when it was taken."""
    outcome: Reply | None = None
    """The answer that has ended its lock."""
    deleters: frozenset[int] = frozenset()
    """The clients that have deleted it under the locks that they hold."""
    deletions: frozenset[Reply] = frozenset()
    """The answers that have ended such locks."""

    def after_lock(self, answer: Answer) -> "Snapshot":
        """Return the snapshot after an answer that ends some client's lock."""
        if answer.client in self.deleters:
            return self._replace(deleters=self.deleters - {answer.client}, deletions=self.deletions | {answer.reply})
        is_its_lock = self.outcome is None and self.client == answer.client
        return self._replace(outcome=answer.reply) if is_its_lock else self


class Expectations(NamedTuple):
    """A summary of all answers so far."""

    registers: tuple[Register, ...]
    """By Target."""
    attempts: tuple[Attempt | None, ...]
    """By client."""
    soft_writes: tuple[SoftWrite, ...] = ()
    """Those that the quorum is not known to have, the oldest first."""
    snapshots: tuple[Snapshot, ...] = ()

    @classmethod
    def at_start(cls, contents: Iterable[Content], clients: int, kind: type[Register] = Register) -> "Expectations":
        """Return the expectations of a new cluster."""
        return cls(tuple(kind((content,), frozenset({content})) for content in contents), (None,) * clients)

    def acknowledged_change(self, answer: Answer) -> Attempt | None:
        """Return the attempt that an answer acknowledges, if it has changed anything."""
        if answer.reply is not Reply.ACKNOWLEDGED or answer.client is None:
            return None
        attempt = self.attempts[answer.client]
        return attempt if attempt and attempt.written is not None else None

    def after(self, answer: Answer) -> "Expectations":
        """Return the expectations after one more answer."""
        if answer.reply is Reply.SOFT_WRITTEN:
            return self._replace(soft_writes=(*self.soft_writes, cast("SoftWrite", answer.content)))
        if answer.reply in (Reply.MERGED, Reply.MERGE_UNKNOWN):
            return self._after_merge(cast("Merge", answer.content))
        if answer.client is None:
            return self
        if answer.reply is Reply.SNAPSHOT_TAKEN:
            taken = Snapshot(answer.content, answer.client, tuple(register.possible for register in self.registers))
            return self._replace(snapshots=(*self.snapshots, taken))
        if answer.reply is Reply.SNAPSHOT_DELETED:
            snapshots = (
                each._replace(deleters=each.deleters | {answer.client}) if each.label == answer.content else each
                for each in self.snapshots
            )
            return self._replace(snapshots=tuple(snapshots))
        register = self.registers[answer.target]
        attempt = self.attempts[answer.client]
        match answer.reply:
            case Reply.GRANTED:
                register = register.after_read(answer.content, is_final=answer.is_final)
                attempt = Attempt(answer.target, answer.content)
            case Reply.MODIFIED if attempt:
                attempt = attempt._replace(written=answer.content)
            case Reply.ACKNOWLEDGED | Reply.UNKNOWN if attempt and attempt.written is not None:
                register = register.after_commit(attempt, is_acknowledged=answer.reply is Reply.ACKNOWLEDGED)
                attempt = None
            case Reply.REFUSED if attempt and answer.may_leave_traces:
                register = register._replace(submitted=register.submitted | {attempt.written})
                attempt = None
            case _:
                attempt = None
        is_read = answer.reply is Reply.GRANTED and answer.target is Target.FILE
        return Expectations(
            replaced(self.registers, answer.target, register),
            replaced(self.attempts, answer.client, attempt),
            _without_effective(self.soft_writes, [answer.content]) if is_read else self.soft_writes,
            self.snapshots if attempt else tuple(snapshot.after_lock(answer) for snapshot in self.snapshots),
        )

    def unmerged(self, merge: Merge) -> list[SoftWrite]:
        """Return the soft writes that a merge must deal with."""
        return [
            write for write in _without_effective(self.soft_writes, merge.before.copies) if write.node == merge.node
        ]

    def _after_merge(self, merge: Merge) -> "Expectations":
        register = self.registers[Target.FILE]
        read = merge.before.content
        if merge.after is not None:
            register = register.after_commit(Attempt(Target.FILE, read, merge.after.content), is_acknowledged=True)
            soft_writes = tuple(write for write in self.soft_writes if write.node != merge.node)
        else:
            soft_writes = _without_effective(self.soft_writes, merge.before.copies)
            writes = self.unmerged(merge)
            for content in last_contents(writes) if any(write.base == read for write in writes) else ():
                if content not in register.possible:
                    register = register.after_commit(Attempt(Target.FILE, read, content), is_acknowledged=False)
        return self._replace(registers=replaced(self.registers, Target.FILE, register), soft_writes=soft_writes)


def last_contents(writes: Sequence[SoftWrite]) -> list[Content]:
    """Return the contents of one node's writes that their writer has not replaced."""
    replaced_contents = {write.content for write, following in pairwise(writes) if following.base == write.content}
    return [write.content for write in writes if write.content not in replaced_contents]


def required_contents(writes: Sequence[SoftWrite], merge: Merge) -> list[Content]:
    """Return those of the last contents that a merge must store. With one writer and without damage, they are all.

    A client that saves again after another's write may still replace its own. A write whose only copy can be read
    neither by the next write nor by the merge is given up.
    """
    optional = {write.base for write in writes}
    if merge.has_met_damage:
        optional |= {write.content for write, following in pairwise(writes) if following.has_met_damage}
    return [content for content in last_contents(writes) if content not in optional]


def _without_effective(writes: tuple[SoftWrite, ...], committed: Collection[Content]) -> tuple[SoftWrite, ...]:
    """Leave out the writes whose contents the quorum has, and the earlier ones of their nodes."""
    last_effective = {write.node: index for index, write in enumerate(writes) if write.content in committed}
    return tuple(write for index, write in enumerate(writes) if index > last_effective.get(write.node, -1))
