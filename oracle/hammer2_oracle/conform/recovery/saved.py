"""A sequence of the theorem's steps, as a divergence holds it."""

from typing import Annotated, Final, Self

from msgspec import Meta

from hammer2_oracle.conform.port.messages import Message, Node
from hammer2_oracle.conform.recovery.groups import Groups
from hammer2_oracle.operations.record import U64
from hammer2_proofs.plain.sequences.mistakes import FORMS
from hammer2_proofs.plain.sequences.program import Program, Step
from hammer2_proofs.support.words import counted
from hammer2_proofs.theorem.faults import Fault

STEPS: Final = [name for name in FORMS if name not in ("store", "read_roots")]
"""The two others are parts of heal, which a port need not have."""
MAX_EPOCH: Final = 1_000
Small = Annotated[int, Meta(ge=0, le=1_000)]


class SavedStep(Message):
    """A step, and the faults in it."""

    do: Annotated[str, Meta(description=", ".join(STEPS))]
    arguments: Annotated[tuple[U64, ...], Meta(description="those of Run.take")] = ()
    faults: Annotated[
        tuple[tuple[Node, Fault, Small], ...], Meta(description="[node, kind, n]: it comes at its nth chance")
    ] = ()


class SavedSequence(Message):
    """The nodes, and the steps that one client takes on them."""

    roles: Annotated[str, Meta(pattern="^[MSms]{1,8}$", description="M: master, S: slave; m and s are soft ones")]
    file_type: Annotated[str, Meta(pattern="^(DATA|INODE|LARGE)$")]
    nmasters: Annotated[int, Meta(ge=0, le=255, description="the stored count of masters")]
    steps: Annotated[list[SavedStep], Meta(max_length=10_000)]
    groups: Groups = Groups.ONE

    @classmethod
    def of(cls, program: Program, groups: Groups) -> Self:
        """Convert a program."""
        roles, file_type, *count = program.start
        steps = [
            SavedStep(
                name, tuple(map(int, arguments)), tuple((node, Fault(kind), chance) for node, kind, chance in faults)
            )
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
        for name, arguments, _ in self.program.steps:
            if name == "raise_epoch" and max(arguments, default=0) > MAX_EPOCH:
                raise ValueError(f"Expected an epoch of at most {MAX_EPOCH:,} - at `$.question.steps`")
            if name == "mount" and arguments:
                raise ValueError("Expected a mount without arguments - at `$.question.steps`")
        _, error = self.program.execute()
        if error:
            raise ValueError(f"the plain port cannot take these steps: {error}")

    def __str__(self) -> str:
        return f"{self.roles}, {counted(len(self.steps), 'step')}"
