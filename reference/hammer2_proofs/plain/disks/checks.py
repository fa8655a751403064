"""The runs on real disks that `hammer2-cluster test` and `make verify` make: a sweep, and runs of the machine."""

from collections.abc import Mapping, Sequence
from functools import partial
from itertools import count, product
from typing import Any, Final

from hammer2_cluster.storage.tree.layout import PROMISE_OFFSET
from hammer2_proofs.common.backend import BACKEND
from hammer2_proofs.plain.disks.drives import Mishap
from hammer2_proofs.plain.disks.machine import DisksMachine
from hammer2_proofs.plain.disks.program import Program
from hammer2_proofs.plain.sequences.checks import Check, draw_runs
from hammer2_proofs.plain.sequences.program import Step, broken_by

RUNS: Final = 25
DEEP_PIECES: Final = 20

START: Final = ("MMM", (1024,), 1024, 0)
FIRST_STEPS: Final = (Step("heal"), Step("mkdir", ("d",)), Step("put", ("d/a", 1500, 1)), Step("flush"))
WRITE: Final = Step("put", ("d/a", 700, 2))
TORN_FLUSH: Final = Step("flush", (), ((1, Mishap.WRITE_FAILS, 1), (2, Mishap.WRITE_FAILS, 1)))
OPERATIONS: Final = {
    "get": (Step("get", ("d/a",)),),
    "list": (Step("list", ("d",)),),
    "mkdir": (Step("mkdir", ("d/e",)),),
    "put": (WRITE,),
    "remove": (Step("remove", ("d", True)),),
    "move": (Step("move", ("d/a", "b")),),
    "flush": (WRITE, Step("flush")),
    "resync": (Step("revive", (0,)), WRITE, Step("flush"), Step("resync", (0,))),
    "restart": (WRITE, TORN_FLUSH, Step("restart")),
}
"""The last step meets the fault."""
DEEP_OPERATIONS: Final = {
    "a put that is written behind": (Step("put", ("d/a", 35_000, 2)),),
    "a heal that erases a disk": (Step("rot", (0, PROMISE_OFFSET, True)), Step("revive", (0,)), Step("heal")),
}

Strike = tuple[tuple[int, ...], Mishap]
STRIKES: Final[tuple[Strike, ...]] = (
    *product([(0,), (1, 2)], [Mishap.READ_FAILS, Mishap.WRITE_FAILS]),
    ((0,), Mishap.POWER_FAILS),
)
DEEP_STRIKES: Final[tuple[Strike, ...]] = tuple(product([(0,), (1, 2), (0, 1, 2)], Mishap))


def disk_checks(seed: int, deep: bool) -> list[Check]:
    """Return the pieces."""
    runs = [partial(run_machine, seed + piece) for piece in range(DEEP_PIECES if deep else 1)]
    if not deep:
        return [*runs, partial(sweep, OPERATIONS, STRIKES)]
    operations = OPERATIONS | DEEP_OPERATIONS
    return [*runs, *(partial(sweep, {name: steps}, DEEP_STRIKES) for name, steps in operations.items())]


def run_machine(seed: int) -> str:
    """Raises Broken."""
    draw_runs(DisksMachine, seed, RUNS, backend=BACKEND)
    return f"Tested on real disks: {RUNS} runs on one to five nodes, with seed {seed}"


def sweep(operations: Mapping[str, Sequence[Step]], strikes: Sequence[Strike]) -> str:
    """Let each fault strike each device call of each operation in turn, and then recover. Raises Broken."""
    runs = 0
    for (*before, last), (slots, mishap) in product(operations.values(), strikes):
        for chance in count(1):
            struck = last._replace(faults=tuple((slot, mishap, chance) for slot in slots))
            program = Program(START, (*FIRST_STEPS, *before, struck, Step("recover")))
            run: Any
            run, error = program.execute()
            if error:
                raise broken_by(program, error)
            if not run.struck:
                break
            runs += 1
    return f"Swept the device calls of {', '.join(operations)}: {runs:,} runs on three masters"
