"""A sequence of the theorem's steps, as a divergence holds it."""

from typing import Annotated, Final, Self

from msgspec import Meta

from hammer2_oracle.conform.port.messages import Message, Node
from hammer2_oracle.conform.recovery.groups import Groups
from hammer2_oracle.terminal.words import counted
from hammer2_proofs.plain.sequences.faults import OF_ANY_PORT, Fault
from hammer2_proofs.plain.sequences.program import Program, Step

STEPS: Final = (
    *("disconnect", "scramble", "write", "unlock", "look_up", "lock_kept", "flush", "resync", "mount", "raise_epoch"),
    *("restart", "stop", "revive", "land"),
)
"""The steps on one file."""
Small = Annotated[int, Meta(ge=0, le=1_000)]


class SavedStep(Message):
    """A step, and the faults in it."""

    do: Annotated[str, Meta(description=", ".join(STEPS))]
    arguments: Annotated[tuple[Small, ...], Meta(description="a node; for raise_epoch also the epoch")] = ()
    faults: Annotated[
        tuple[tuple[Node, Fault, Small], ...], Meta(description="[node, kind, n]: it comes at its nth chance")
    ] = ()


class SavedSequence(Message):
    """The nodes, and the steps that one client takes on them."""

    roles: Annotated[str, Meta(pattern="^[MSms]{1,8}$", description="M: master, S: slave; m and s are soft ones")]
    file_type: Annotated[str, Meta(pattern="^(DATA|INODE)$")]
    nmasters: Annotated[int, Meta(ge=0, le=255, description="the stored count of masters")]
    steps: Annotated[list[SavedStep], Meta(max_length=10_000)]
    groups: Groups = Groups.ONE

    @classmethod
    def of(cls, program: Program, groups: Groups) -> Self:
        """Convert a program."""
        roles, file_type, *count = program.start
        steps = [
            SavedStep(name, arguments, tuple((node, Fault(kind), chance) for node, kind, chance in faults))
            for name, arguments, faults in program.steps
        ]
        return cls(roles, file_type, count[0] if count else roles.count("M"), steps, groups)

    @property
    def program(self) -> Program:
        """The program to execute."""
        steps = tuple(Step(step.do, step.arguments, step.faults) for step in self.steps)
        return Program((self.roles, self.file_type, self.nmasters), steps)

    def require_possible(self) -> None:
        """Raise ValueError for what no check can have found, so that no port is blamed for it."""
        if not {step.do for step in self.steps} <= {*STEPS}:
            raise ValueError(f"Expected only the steps {', '.join(STEPS)} - at `$.question.steps`")
        if any(kind not in OF_ANY_PORT for step in self.steps for _, kind, _ in step.faults):
            raise ValueError("Expected only faults of a file or a disk - at `$.question.steps`")
        _, error = self.program.execute()
        if error:
            raise ValueError(f"the plain port cannot take these steps: {error}")

    def __str__(self) -> str:
        return f"{self.roles}, {counted(len(self.steps), 'step')}"
