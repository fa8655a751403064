"""The steps of the theorem, when each is possible, and the operations of the port that they call."""

import inspect
from collections.abc import Callable
from typing import Final

from hammer2_proofs.theorem import directory, liveness, recovery
from hammer2_proofs.theorem.media import EPOCH
from hammer2_proofs.theorem.theorem import Client

STEPS: Final[dict[str, Callable[..., None]]] = {
    step.__name__: step
    for step in (
        *(recovery.flush, recovery.resync, recovery.mount, recovery.store, recovery.read_roots, liveness.heal),
        *(recovery.disconnect, recovery.scramble, recovery.raise_epoch, recovery.land, recovery.replace_disk),
        *(directory.lock_directory, directory.lock_kept, directory.read, directory.add_reference),
        *(directory.unlock, directory.unlock_directory, directory.forget),
        *(directory.write, directory.look_up, directory.scan_on, directory.peek, directory.parent),
        *(directory.create, directory.delete, directory.rename, directory.attach, directory.move),
    )
}
PARAMETERS: Final = {name: [*inspect.signature(step).parameters][1:] for name, step in STEPS.items()}
"""Those of each step, after the client."""

OPERATIONS: Final = (
    *("locking.lock", "locking.unlock", "locking.copy", "locking.ref", "locking.drop"),
    *("lookups.lookup_init", "lookups.lookup", "lookups.next", "lookups.lookup_done", "ascent.parent"),
    *("accessors.bref", "accessors.rdata", "accessors.wdata", "writes.modify", "writes.modsync"),
    *("topology.create", "topology.delete", "topology.rename", "topology.move"),
    *("failures.disconnect", "failures.flush", "failures.resync", "failures.mount", "healing.heal"),
)
"""A copy is proved only if the proof has reached each of these in the copy's own files."""


def is_possible(client: Client, name: str, *arguments: int) -> bool:
    """Return whether a step can be taken now. These are the duties of a caller."""
    has_directory, has_file = client.directory is not None, client.file is not None
    has_entry = has_directory and has_file and client.nodes.places[client.place].directory == client.number
    is_idle = not has_directory and not has_file
    match name:
        case "flush" | "store" | "resync":
            is_allowed = is_idle and (client.is_soft or client.flushes <= EPOCH - 2)  # heal renews the epoch
        case "mount" | "read_roots" | "heal":
            is_allowed = is_idle
        case "lock_directory":
            is_allowed = not has_directory
        case "unlock_directory":
            is_allowed = has_directory
        case "look_up" | "peek":
            is_allowed = has_directory and not has_file
        case "scan_on":
            is_allowed = has_entry and client.is_found and asks_every_node(client, *arguments)
        case "lock_kept" | "forget":
            is_allowed = client.kept is not None and not has_file
        case "read" | "write" | "unlock":
            is_allowed = has_file
        case "add_reference":
            is_allowed = has_file and not client.has_second_reference
        case "parent":
            is_allowed = has_file and not has_directory and not client.is_deleted
        case "create":
            is_allowed = has_directory and not has_file and is_free(client, client.number, *arguments)
        case "delete":
            is_allowed = has_entry and not client.is_deleted
        case "rename" | "attach":
            is_allowed = has_directory and has_file and client.is_deleted and is_free(client, client.number, *arguments)
        case "move":
            is_allowed = has_entry and not client.is_deleted and is_free(client, *arguments)
        case _:
            is_allowed = True
    return is_allowed


def asks_every_node(client: Client, key_end: int) -> bool:
    """At the last key of its range, a scan does not ask a node that lacks the file, and may then find no quorum."""
    return key_end > client.nodes.places[client.place].key or client.sound & client.unkept <= client.unlisted


def is_free(client: Client, number: int, key: int) -> bool:
    """Return whether a directory can have a file at a key, and has none."""
    place = client.nodes.place_of(number, key)
    return place is not None and client.expected[place] is None
