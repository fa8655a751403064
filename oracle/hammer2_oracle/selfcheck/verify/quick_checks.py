"""Tell the user of a long run when the checks of ``--quick``, with which it begins, have passed."""

from collections.abc import Sequence
from threading import Lock
from typing import Final

import click

from hammer2_oracle.selfcheck.verify.step import Step
from hammer2_oracle.terminal.words import listed


class QuickChecks:
    """The quick steps and the samples of one run."""

    def __init__(self, steps: Sequence[Step]) -> None:
        self._lock: Final = Lock()
        samples = [f"a sample of {step.name}" for step in steps if step.sample]
        self._names: Final = [step.name for step in steps if step.quick] + samples
        self._awaited: Final = {step for step in steps if step.quick_form}
        self._unfinished: Final = set(steps)

    def note_sample(self, step: Step) -> None:
        """Note that the sample of a running step has passed."""
        with self._lock:
            self._note_pass(step)

    def note_end(self, step: Step, *, has_passed: bool) -> None:
        """Note the result of a step. After a failure, a line about a pass would mislead."""
        with self._lock:
            self._unfinished.remove(step)
            if has_passed:
                self._note_pass(step)
            else:
                self._awaited.clear()

    def _note_pass(self, step: Step) -> None:
        is_the_last = self._awaited == {step}
        self._awaited.discard(step)
        if is_the_last and not all(other.quick for other in self._unfinished):
            click.echo(f"verify: the quick checks have passed, and the run goes on: {listed(self._names)}", err=True)
