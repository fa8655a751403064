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
    """Yield the programs on these nodes."""
    nodes = range(len(roles))
    for outage, faults in product(_outages(nodes), _lasting_faults(nodes)):
        yield Program((roles,), (*outage, Step("heal", (), faults), *SEQUEL))


def _outages(nodes: range) -> Iterator[tuple[Step, ...]]:
    """The flush reaches only some nodes. Those stay, or disconnect, or the first node gets a blank disk."""
    for size in range(len(nodes) + 1):
        for failing in combinations(nodes, size):
            steps = (*WRITE, Step("flush", (), tuple((node, Fault.FLUSH.value, 1) for node in failing)))
            yield steps
            yield *steps, *(Step("disconnect", (node,)) for node in nodes if node not in failing)
            yield *steps, Step("replace_disk", (0,))


def _lasting_faults(nodes: range) -> Iterator[Plan]:
    yield ()
    yield ((0, Fault.OTHER_GROUP.value, 1),)
    chances = range(1, len(nodes) ** 2)  # no call of a node comes more often
    for size in range(1, (len(nodes) + 1) // 2):
        for broken, fault in product(combinations(nodes, size), LASTING):
            yield tuple((node, fault.value, chance) for node in broken for chance in chances)
