"""The runs of one program: one for each access, and for each way in which that can fail."""

from collections.abc import Sequence
from functools import partial
from typing import Final, NamedTuple, Protocol

from hammer2_proofs.original.interleavings.cluster.striking import FLIPS, Strike, Striker
from hammer2_proofs.original.interleavings.failures import Failure, failure_of

STANDARD_STRIKES: Final = (Strike.ONCE, Strike.TWICE, Strike.FOR_GOOD, Strike.FLIP)


class Program(Protocol):
    """A few calls from a prepared state. Its ``repr`` is an expression with the names of its module."""

    def run(self, striker: Striker) -> None:
        """Make the calls, stop the faults, and heal the cluster. Raises AssertionError for a wrong result."""


class Sweep(NamedTuple):
    """The runs of a program with one kind of fault."""

    program: Program
    strike: Strike

    def __str__(self) -> str:
        return f"each access of {self.program!r} {self.strike}"

    def places(self) -> list[int]:
        """Run the program without a fault, and return the numbers of the accesses that this one can strike."""
        self.program.run(striker := Striker(self.strike, None))
        return [after for after, access in enumerate(striker.accesses) if access.is_read or self.strike not in FLIPS]

    def run(self, after: int | None) -> None:
        """Let the fault strike after so many accesses. Raises AssertionError for a wrong result."""
        self.program.run(Striker(self.strike, after))

    def failure(self) -> Failure | None:
        """Let each access fail in turn, and return the first failure, if any."""
        places: list[int] = []
        if failure := failure_of(lambda: places.extend(self.places()), self._reproduction(None)):
            return failure
        failures = (failure_of(partial(self.run, after), self._reproduction(after)) for after in places)
        return next(filter(None, failures), None)

    def _reproduction(self, after: int | None) -> str:
        return (
            f"from {type(self.program).__module__} import *\n"
            f"from {__name__} import Strike, Sweep\n"
            f"Sweep({self.program!r}, Strike.{self.strike.name}).run(after={after})"
        )


def sweeps_of(programs: Sequence[Program], strikes: Sequence[Strike] = STANDARD_STRIKES) -> list[Sweep]:
    """Return a sweep for each program and each kind of fault."""
    return [Sweep(program, strike) for program in programs for strike in strikes]
