"""Programs on real disks. They are shrunk and reported as those of the theorem are."""

from collections.abc import Iterator
from typing import Any, Final

from hammer2_proofs.plain.disks.run import Run
from hammer2_proofs.plain.sequences import program
from hammer2_proofs.support.shrinking import without_blocks

LEGEND: Final = "# A fault is (node, kind, n), and comes at its nth chance in that step. A put takes a size and a seed."


class Program(program.Program):
    """The arguments of ``Run``, and the steps."""

    def begin(self) -> Any:
        """Return a new run."""
        return Run(*self.start)

    def simpler(self) -> Iterator["Program"]:
        """Yield the program with fewer steps, with one fault less, or with less data in a put."""
        for steps in without_blocks(self.steps):
            yield self._replace(steps=steps)
        for position, step in enumerate(self.steps):
            others = [step._replace(faults=faults) for faults in without_blocks(step.faults)]
            if step.name == "put" and step.arguments[1] > 1:
                others.append(step._replace(arguments=(step.arguments[0], 1, *step.arguments[2:])))
            for other in others:
                yield self._replace(steps=(*self.steps[:position], other, *self.steps[position + 1 :]))

    def ending(self, run: Any) -> list[str]:
        """Describe the last state."""
        return ["It ends in this state:", *(f"  {line}" for line in str(run.cluster.files).splitlines())]

    def __str__(self) -> str:
        start = f"run = Run({', '.join(map(repr, self.start))})"
        return "\n".join([f"from {__package__} import Run", start, *map(str, self.steps), LEGEND])
