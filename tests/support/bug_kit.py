"""Bugs that a test puts into one function of the running process."""

import ast
import inspect
import textwrap
from contextlib import contextmanager
from pkgutil import resolve_name
from typing import NamedTuple


class Bug(NamedTuple):
    function: str
    right: str
    wrong: str

    @contextmanager
    def injected(self):
        """Replace the function's code, so that every module that has imported it gets the bug."""
        function = inspect.unwrap(resolve_name(self.function))
        source = textwrap.dedent(inspect.getsource(function))
        if source.count(self.right) != 1:
            raise LookupError(f"{self.function} must contain {self.right!r} once")
        tree = ast.parse(source.replace(self.right, self.wrong))
        tree.body[0].decorator_list = []
        scope = dict(function.__globals__)
        exec(compile(tree, "<bug>", "exec"), scope)  # noqa: S102 - our own source
        original = function.__code__
        function.__code__ = scope[function.__name__].__code__
        try:
            yield
        finally:
            function.__code__ = original


HALF_IS_A_QUORUM = Bug("hammer2_cluster.original.resolve:quorum", "pfs_nmasters // 2 + 1", "(pfs_nmasters + 1) // 2")
A_MASTER_AHEAD_IS_BELIEVED = Bug("hammer2_cluster.original.resolve:choose", "tid == agreed.tid", "tid >= agreed.tid")
RESYNC_KEEPS_A_NEWER_ELEMENT = Bug(
    "hammer2_cluster.store.replication.tree_diff:Found.is_as",
    "(self.what, self.tid) == (element_of(entry), entry.mirror_tid)",
    "self.what == element_of(entry) and entry.mirror_tid <= self.tid < UNDER_WAY",
)
