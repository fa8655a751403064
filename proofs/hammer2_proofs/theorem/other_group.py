"""The nodes of the theorem are all soft, or none is. But in any call of the recovery, the PFS may have both groups.

It then has two masters of the other group in further slots: one with an unflushed write, and a marked one with a
dropped write. The call must act as it does without them, and leave them alone.
"""

from hammer2_proofs.theorem.faults import Fault
from hammer2_proofs.theorem.theorem import Client
from hammer2_spec.vocabulary import PfsType


def show(client: Client) -> int | None:
    """Perhaps add those masters. If so, return the tid of the PFS."""
    pfs, first = client.nodes.pfs, len(client.nodes.slots)
    if not client.nodes.happens(Fault.OTHER_GROUP, 0):
        return None
    for _ in range(2):
        pfs.types.append(PfsType.MASTER if client.is_soft else PfsType.SOFT_MASTER)
    pfs.unflushed.add(first)
    pfs.behind.add(first + 1)
    pfs.dropped.add(first + 1)
    tid: int = pfs.tid
    return tid


def hide(client: Client, tid: int | None) -> None:
    """Remove them after the call. ``tid`` is the result of ``show``."""
    pfs, first = client.nodes.pfs, len(client.nodes.slots)
    if tid is None:
        return
    assert not client.is_soft or pfs.tid == tid, "soft masters must leave the tid of the masters alone"
    for noted, slot in ((pfs.unflushed, first), (pfs.behind, first + 1), (pfs.dropped, first + 1)):
        assert noted & {first, first + 1} == {slot}, "the recovery must leave the other group alone"
        noted.remove(slot)
    for _ in range(2):
        pfs.types.pop()
