"""Check the entries that ``snapshot`` has left below the super-roots."""

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.objects import Chain
from hammer2_cluster.reference import operations
from hammer2_proofs.original.interleavings.invariants import (
    a_failed_snapshot_leaves_nothing,
    a_snapshot_holds_the_acknowledged_content,
    violation,
)
from hammer2_proofs.original.interleavings.model.memory import IDS, OP_FLAGS_AT, TABLE_AT, Memory
from hammer2_proofs.original.interleavings.model.runner import CheckingRunner
from hammer2_spec.vocabulary import BrefFlag, OpFlag, Resolve


def check_no_other_copies(memory: Memory, holders: set[int]) -> None:
    """Require that only these nodes have a snapshot, and those on which the chain layer has failed to delete it."""
    undeleted = {error.node for error in memory.plan.errors if error.name == "failed delete"}
    if others := _copies(memory).keys() - holders - undeleted:
        raise violation(a_failed_snapshot_leaves_nothing.__name__, f"nodes {sorted(others)} keep a copy")


def read_copies(on: CheckingRunner, memory: Memory, holders: set[int]) -> int:
    """Require that each of these nodes has flushed a snapshot of its own version. Return the stamp of its file."""
    copies = _copies(memory)
    blocks = []
    for node in sorted(holders):
        if node not in copies or (block := memory.flushed.get(copies[node])) is None:
            raise _wrong(f"node {node} has flushed no copy")
        copies[node].refs += 1  # as a lookup below the super-root would
        on.run(memory.lock(copies[node], Resolve.NEVER | Resolve.NOREF))
        alone = on.apply(operations.from_chain, copies[node])
        bref = operations.bref(alone)
        on.call(operations.unlock, alone)
        if block[TABLE_AT:] != memory.stored(memory.nodes[node].root)[TABLE_AT:]:
            raise _wrong(f"the copy on node {node} lacks that node's block table")
        if bref.mirror_tid != memory.disks[node].tid:
            raise _wrong(f"the copy on node {node} lacks the tid of its source")
        if not (bref.flags & BrefFlag.PFSROOT and block[OP_FLAGS_AT] & OpFlag.PFSROOT):
            raise _wrong(f"the copy on node {node} is no PFS root")
        blocks.append(block)
    if len({block[IDS] for block in blocks}) != 1:
        raise _wrong("the copies differ in their ids")
    return blocks[0][TABLE_AT]


def _copies(memory: Memory) -> dict[int, Chain]:
    return {deref(chain.hmp): chain for chain in memory.chains if chain.pmp is memory.spmp and chain.parent}


def _wrong(reason: str) -> AssertionError:
    return violation(a_snapshot_holds_the_acknowledged_content.__name__, reason)
