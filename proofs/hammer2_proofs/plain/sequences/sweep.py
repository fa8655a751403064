"""Call ``heal`` after each way in which a flush can end, while each minority of the nodes has each lasting fault."""

from collections.abc import Iterator
from itertools import combinations, product
from typing import Final

from hammer2_proofs.plain.sequences.faults import Fault
from hammer2_proofs.plain.sequences.program import Plan, Program, Step

LASTING: Final = (Fault.FLUSH, Fault.COPY, Fault.REMOUNT, Fault.PROMISE, Fault.RESTAMP, Fault.RESTAMP_REPLY, Fault.HANG)
WRITE: Final = (Step("look_up"), Step("write"), Step("unlock"))
SEQUEL: Final = (Step("flush"), Step("restart"))


def programs(roles: str) -> Iterator[Program]:
    """Yield the programs on these nodes. On more than three, the flush reaches exactly the largest minority."""
    nodes = range(len(roles))
    minorities = [broken for size in range(1, (len(nodes) + 1) // 2) for broken in combinations(nodes, size)]
    if len(nodes) <= 3:
        reached = [some for size in range(len(nodes) + 1) for some in combinations(nodes, size)]
        cases = [*product(reached, [(), *minorities])]
    else:
        cases = [(broken, broken) for broken in minorities if len(broken) == len(minorities[-1])]
    for newest, broken in cases:
        for outage, faults in product(_outages(nodes, newest), _lasting_faults(nodes, broken)):
            yield Program((roles,), (*outage, Step("heal", (), faults), *SEQUEL))


def _outages(nodes: range, newest: tuple[int, ...]) -> Iterator[tuple[Step, ...]]:
    """The flush reaches only some nodes. Those stay, or disconnect, or the first node gets a blank disk."""
    steps = (*WRITE, Step("flush", (), tuple((node, Fault.FLUSH.value, 1) for node in nodes if node not in newest)))
    yield steps
    yield *steps, *(Step("disconnect", (node,)) for node in newest)
    yield *steps, Step("replace_disk", (0,))


def _lasting_faults(nodes: range, broken: tuple[int, ...]) -> list[Plan]:
    if not broken:
        return [(), ((0, Fault.OTHER_GROUP.value, 1),)]
    chances = range(1, len(nodes) ** 2)  # no call of a node comes more often
    return [tuple((node, fault.value, chance) for node in broken for chance in chances) for fault in LASTING]
