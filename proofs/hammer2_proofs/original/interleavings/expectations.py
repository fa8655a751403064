"""The contents that the clients may expect, given only the answers that they have had.

The specification of the file, and that of the directory, is a register with atomic writes.
"""

from collections.abc import Iterable
from typing import NamedTuple

from hammer2_proofs.original.interleavings.subject import Answer, Content, Reply, Target
from hammer2_spec.transition_system import replaced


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
    """The legal contents of one target."""

    possible: tuple[Content, ...]
    """The last content that was acknowledged or read, and then that of each later write of unknown outcome."""
    submitted: frozenset[Content]
    """Every content whose commit has begun."""

    def after_read(self, content: Content, *, is_final: bool) -> "Register":
        """A read rules out all older contents. An impossible content is left to the invariants."""
        if content not in self.possible:
            return self
        possible = (content,) if is_final else self.possible[self.possible.index(content) :]
        return Register(possible, self.submitted)

    def after_commit(self, attempt: Attempt, *, is_acknowledged: bool) -> "Register":
        """A commit may take effect even without an acknowledgement, unless another write has overtaken it."""
        submitted = self.submitted | {attempt.written}
        if is_acknowledged:
            return Register((attempt.written,), submitted)
        if attempt.read in self.possible:
            return Register((*self.possible, attempt.written), submitted)
        return Register(self.possible, submitted)


class Expectations(NamedTuple):
    """A summary of all answers so far."""

    registers: tuple[Register, ...]
    """By Target."""
    attempts: tuple[Attempt | None, ...]
    """By client."""

    @classmethod
    def at_start(cls, contents: Iterable[Content], clients: int) -> "Expectations":
        """Return the expectations of a new cluster."""
        return cls(tuple(Register((content,), frozenset({content})) for content in contents), (None,) * clients)

    def acknowledged_change(self, answer: Answer) -> Attempt | None:
        """Return the attempt that an answer acknowledges, if it has changed anything."""
        if answer.reply is not Reply.ACKNOWLEDGED or answer.client is None:
            return None
        attempt = self.attempts[answer.client]
        return attempt if attempt and attempt.written is not None else None

    def after(self, answer: Answer) -> "Expectations":
        """Return the expectations after one more answer."""
        if answer.client is None:
            return self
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
            case _:
                attempt = None
        return Expectations(
            replaced(self.registers, answer.target, register), replaced(self.attempts, answer.client, attempt)
        )
