"""Bugs that a test puts into one function of the running process."""

import inspect
from contextlib import contextmanager
from functools import partial
from pkgutil import resolve_name
from typing import NamedTuple

from hammer2_proofs.engines.mutation.injection import rewritten, with_source


class Bug(NamedTuple):
    function: str
    right: str
    wrong: str

    @contextmanager
    def injected(self):
        """Edit the function's body, and keep its contracts."""
        owner_name, _, name = self.function.replace(":", ".").rpartition(".")
        owner = resolve_name(owner_name)
        checked = inspect.getattr_static(owner, name)
        with with_source(owner, name, partial(rewritten, old=self.right, new=self.wrong)):
            setattr(owner, name, checked)
            yield


HALF_IS_A_QUORUM = Bug("hammer2_cluster.original.resolve:quorum", "pfs_nmasters // 2 + 1", "(pfs_nmasters + 1) // 2")
A_MASTER_AHEAD_IS_BELIEVED = Bug(
    "hammer2_cluster.original.resolve:choose", "slot.tid == agreed.tid", "slot.tid >= agreed.tid"
)
RESYNC_KEEPS_A_NEWER_ELEMENT = Bug(
    "hammer2_cluster.store.replication.disks.tree_diff:Found.is_as",
    "(self.what, self.tid) == (element_of(entry), entry.mirror_tid)",
    "self.what == element_of(entry) and entry.mirror_tid <= self.tid < UNDER_WAY",
)
UNSEEN_CONTENT_IS_OVERWRITTEN = Bug("hammer2_spec.store.merging:verdict", "write.base == present", "True")
MARK_IS_IGNORED = Bug("hammer2_spec.store.merging:covered", "ids.index(mark) + 1 if mark in ids else 0", "0")
