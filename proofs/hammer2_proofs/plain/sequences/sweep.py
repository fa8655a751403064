"""Call ``heal`` after each way in which a flush can end, while each minority of the nodes has each lasting fault.

On up to three nodes, also call it late in an epoch, on new disks, and with a source that no node can copy.
"""

from collections.abc import Iterator
from itertools import combinations, permutations, product
from typing import Final

from hammer2_proofs.plain.sequences.program import Plan, Program, Step
from hammer2_proofs.theorem.faults import Fault
from hammer2_proofs.theorem.media import EPOCH
from hammer2_spec.vocabulary import MAXCLUSTER

LASTING: Final = (Fault.FLUSH, Fault.COPY, Fault.REMOUNT, Fault.PROMISE, Fault.RESTAMP, Fault.RESTAMP_REPLY, Fault.HANG)
USED_TIDS: Final = (EPOCH // 2 - 1, EPOCH // 2, EPOCH - 2 * MAXCLUSTER - 1, EPOCH - 4, EPOCH - 2, EPOCH - 1)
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
            yield Program((roles, "DATA"), (*outage, Step("heal", (), faults), *SEQUEL))
    if len(nodes) <= 3:
        yield from _on_new_disks(roles)
        yield from _with_one_source(roles)
    if len(nodes) <= 3 and "M" in roles:
        yield from _late_in_an_epoch(roles)


def _on_new_disks(roles: str) -> Iterator[Program]:
    """All disks but at most one are blank, with or without a restart. One node may answer only after the first call."""
    nodes = range(len(roles))
    for kept, late, start in product([None, *nodes], [None, *nodes], ("restart", "heal")):
        replaced = [Step("replace_disk", (node,)) for node in nodes if node != kept]
        faults = () if late is None else ((late, Fault.REMOUNT.value, 1),)
        first = (Step("restart"), *replaced, Step(start, (), faults))
        yield Program((roles, "DATA"), (*first, Step("heal"), Step("lock_directory", (0,)), Step("create", (1,))))


def _with_one_source(roles: str) -> Iterator[Program]:
    """One node has a write, and no other can be copied to. One of those is blank, or does not answer."""
    nodes = range(len(roles))
    for source, other in permutations(nodes, 2):
        marked = [node for node in nodes if node != source]
        outage = (*WRITE, *(Step("disconnect", (node,)) for node in marked))
        faults = tuple((node, Fault.COPY.value, chance) for node in marked for chance in range(1, len(nodes) ** 2))
        for name in ("replace_disk", "stop"):
            yield Program((roles, "DATA"), (*outage, Step(name, (other,)), Step("heal", (), faults), *SEQUEL))


def _late_in_an_epoch(roles: str) -> Iterator[Program]:
    """A write is not yet flushed, and some nodes are marked. They work again, or they stay down."""
    nodes = range(len(roles))
    for count, gone, name in product(USED_TIDS, range(len(nodes)), ("disconnect", "stop")):
        outage = [Step(name, (node,)) for node in nodes[:gone]]
        yield Program(
            (roles, "DATA"), (*WRITE, Step("use_tids", (count,)), *outage, Step("heal"), Step("heal"), *SEQUEL)
        )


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
