"""The programs of the search: the common ones, and those that only a late or returning node makes worth running."""

from typing import Final

from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.original.runner import Runner
from hammer2_proofs.original.operations.caller import Caller
from hammer2_proofs.original.operations.chain_model import EDITED
from hammer2_proofs.original.operations.lateness.sequential import Program
from hammer2_proofs.original.operations.programs import PROGRAMS
from hammer2_spec.vocabulary import Lookup

BOUNDED_SCAN: Final = "scan up to a key"
RETRY: Final = "retry after a reconnect"


async def reconnect(on: Runner, top: Cluster) -> None:
    """The lost nodes return before this call, and rejoin the root. No write may precede it."""
    await on.known(top)


def bounded_scan(client: Caller) -> None:
    """Scan a range whose last key has an element."""
    top = client.top()
    if parent := client.open(top):
        client.scan(parent, 1, 2)
        client.close(parent)
    client.drop(top)


def retry(client: Caller) -> None:
    """Make the same calls on the same root before and after a reconnect, and then write."""
    top = client.top()
    _read(client, top)
    client.call(reconnect, top)
    _read(client, top)
    if client.lock(top):
        if client.modify(top):
            client.edit(top, EDITED, 0x99)
        client.unlock(top)
    client.drop(top)


def _read(client: Caller, top: Cluster) -> None:
    if client.lock(top):
        client.unlock(top)
    if parent := client.open(top):
        found, _ = client.lookup(parent, 2, 2, Lookup.NODATA)
        if found:
            client.load(found)
            client.unlock(found)
        client.close(parent)


LATE_PROGRAMS: Final[dict[str, Program]] = {**PROGRAMS, BOUNDED_SCAN: bounded_scan, RETRY: retry}
