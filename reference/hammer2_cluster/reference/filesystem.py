"""The store's filesystem on a directory that the operations have changed too."""

import re
from typing import Final

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.data import rdata
from hammer2_cluster.original.locking import unlock
from hammer2_cluster.original.lookups import lookup
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.reference.contents import listed_name
from hammer2_cluster.replication.assembly import Served
from hammer2_cluster.replication.outbox.marks import is_mark
from hammer2_cluster.storage.files.directory import find, trusted
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_spec.vocabulary import DIRHASH_LOMASK, BrefType, Lookup

_KEY_AS_NAME: Final = re.compile(rb"0x[0-9a-f]{1,16}")


def name_of(chain: Chain) -> bytes | None:
    """Return the name by which a loaded element of the directory is listed, or None if it is not listed."""
    if chain.bref.type != BrefType.INODE or is_mark(chain.bref.key, deref(chain.data)):
        return None
    return listed_name(chain.bref.key, deref(chain.data))


def ranges_of(name: bytes) -> list[tuple[int, int]]:
    """Return the keys at which an entry may be listed by a name: those of its hash, and any that it spells."""
    hashed = dirhash(name), dirhash(name) | DIRHASH_LOMASK
    return [hashed, (int(name, 16), int(name, 16))] if _KEY_AS_NAME.fullmatch(name) else [hashed]


class ListedFilesystem(Served):
    """It finds each entry by the name that a listing shows."""

    @staticmethod
    async def _find(on: Runner, cparent: Cluster, name: bytes) -> tuple[Cluster | None, int]:
        entry, key = await find(on, cparent, name)
        for spelled, _ in ranges_of(name)[1:] if entry is None else ():
            found, _ = await lookup(on, cparent, 0, spelled, spelled, Lookup.ALWAYS)
            if found is not None:
                if name_of(rdata(trusted(found))) == name:
                    return found, spelled
                await unlock(on, found)
        return entry, key
