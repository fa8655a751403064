"""The keys of a super-root that belong to its node alone. Under ``Content.ANY_TREE``, a resync copies all others."""

from typing import Final

from hammer2_cluster.replication.outbox.batches import LAST_KEY
from hammer2_cluster.storage.files.pfs import LABEL
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_cluster.storage.tree.insertion import Range
from hammer2_spec.vocabulary import DIRHASH_VISIBLE

_CHECKPOINT: Final = Range(dirhash(LABEL) & ~DIRHASH_VISIBLE, 0)
_OUTBOX: Final = Range(0, LAST_KEY.bit_length())


def own_keys(*, has_soft_members: bool) -> list[Range]:
    """Return the keys that some node of a cluster needs for itself."""
    return [_CHECKPOINT, _OUTBOX] if has_soft_members else [_CHECKPOINT]
