"""A failing run, and the removal of its needless steps."""

from collections.abc import Callable, Iterator, Sequence
from typing import Final, NamedTuple

from hammer2_proofs.original.interleavings.faults import simpler_faults
from hammer2_proofs.original.interleavings.raising import notes_of
from hammer2_proofs.original.interleavings.subject import Step
from hammer2_proofs.support.broken_rule import (
    BROKEN_RULE,
    NO_CRASH,
    Identity,
    first_exception,
    first_frames,
    identity_of,
    rule_broken_by,
)

BLOCK_LENGTHS: Final = (64, 32, 16, 8)


class Failure(NamedTuple):
    """A run that has violated an invariant or a contract, or has crashed."""

    error: BaseException
    steps: tuple[Step, ...]
    program: str

    @property
    def kind(self) -> Identity:
        """The type of the error, and its invariant or the place that raised it."""
        return identity_of(self.error)

    def report(self, where: str) -> str:
        """Return the broken rule, the search that has found it, the details of the error, and the program."""
        details = [*str(self.error).splitlines()[1:], *origin_of(self.error)]
        return "\n".join([f"{BROKEN_RULE}{rule_broken_by(self.error)}", *details, f"# {where}", self.program])

    def annotated(self, heading: str = "This program repeats the failure.") -> BaseException:
        """Attach the program to the error, in place of an earlier note with it, and return the error."""
        ending = f"\n{self.program}\n"
        notes = notes_of(self.error)
        notes[:] = [note for note in notes if not note.endswith(ending)]
        notes.append(f"\n# {heading}{ending}")
        return self.error


def failure_of(run: Callable[[], object], program: str) -> Failure | None:
    """Make a run that has no steps of the machine, and return its failure, if any. The program repeats it."""
    try:
        run()
    except Exception as error:  # noqa: BLE001 - a crash of the code under test is a failure too
        return Failure(error, (), program)
    return None


def origin_of(error: BaseException) -> list[str]:
    """Return comments with the frames of the first exception, unless a broken rule is the only one."""
    if first_exception(error) is error and not rule_broken_by(error).startswith(NO_CRASH):
        return []
    return [f"# {line}" for line in first_frames(error).splitlines()]


def shortened(failure: Failure, replay: Callable[[Sequence[Step]], object]) -> Failure:
    """Leave out blocks, and then one step or two neighbours, for as long as the run still fails in the same way.

    Hypothesis rarely removes steps that belong together. Here, a lock takes its modify and its unlock with it, because
    ``replay`` skips the steps that are no longer enabled.
    """
    for length in BLOCK_LENGTHS:
        for position in reversed(range(0, len(failure.steps) - length, length)):
            result = replay(failure.steps[:position] + failure.steps[position + length :])
            if isinstance(result, Failure) and result.kind == failure.kind:
                failure = result
    start = None
    while failure is not start:
        start = failure
        for position in reversed(range(len(start.steps))):
            for steps in _simplifications(failure.steps, position):
                result = replay(steps)
                if isinstance(result, Failure) and result.kind == failure.kind:
                    failure = result
                    break
    return failure


def _simplifications(steps: tuple[Step, ...], position: int) -> Iterator[tuple[Step, ...]]:
    if position >= len(steps):
        return
    before, step, after = steps[:position], steps[position], steps[position + 1 :]
    yield before + after
    yield before + after[1:]
    arguments = dict(step.arguments)
    if arguments.get("size") is not None:  # the text of a plain write is easier to read
        yield (*before, Step.of("modify", client=arguments["client"], size=None), *after)
    for simpler in simpler_faults(step):
        yield (*before, simpler, *after)
