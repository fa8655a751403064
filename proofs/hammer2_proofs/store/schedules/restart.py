"""Cut the power in a state of the search, and restart the store on what was synced."""

from collections.abc import Sequence
from contextlib import closing
from typing import Final, NamedTuple

from hammer2_cluster.core.retry import FAIL
from hammer2_cluster.replication.engine import Engine
from hammer2_cluster.runners.inline import Inline
from hammer2_proofs.store.schedules.media import FILE, Medium, content_in


class Restarted(NamedTuple):
    """The first session after a restart."""

    epoch: int
    content: int
    """The writes that it reads, one bit each."""


RESULTS: Final[dict[tuple[bytes | None, ...], Restarted]] = {}
"""By the digests of the media. Must be cleared when the code changes."""


def restarted(media: Sequence[Medium | None]) -> Restarted:
    """Open a session on copies of the synced state of these media, and read the file. Raises FilesystemError."""
    key = tuple(medium.synced.digest if medium else None for medium in media)
    if key not in RESULTS:
        with closing(Engine(Inline(len(media)), [medium and medium.synced.copy() for medium in media])) as engine:
            _, session, files, _ = engine.clients[0]

            async def read() -> bytes:
                return b"".join([piece async for piece in files.read(FILE)])

            engine.run(0, session.open, FAIL)
            epoch = engine.control.now.epochs[session.client.epoch]
            RESULTS[key] = Restarted(epoch, content_in(engine.read(0, read, FAIL)))
    return RESULTS[key]
