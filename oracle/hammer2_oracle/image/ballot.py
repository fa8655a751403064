"""Put the copies of one path to the cluster's vote, as a lookup would: first the directory entry, then the inode.

When the images of a cluster are compared, this tells which copy a mount would read. Each copy's blockref is fed to the
reference's ``xop_collect`` as that node's answer. The vote sees tids, sizes and errors but no file contents, so it can
accept copies whose contents differ.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

from hammer2_models.upstream.vote import calls
from hammer2_models.upstream.vote.constants import ECHECK, EDEADLK, EINPROGRESS, EIO, ENOENT, INVALID, OK, PFSBOUNDARY
from hammer2_models.upstream.vote.repairs import Repairs
from hammer2_oracle.image.errors import Damage
from hammer2_oracle.image.pfs import Entry
from hammer2_oracle.image.tree import Node, Scope

CODES: Final = {
    OK: "OK",
    EIO: "EIO",
    ECHECK: "ECHECK",
    ENOENT: "ENOENT",
    EINPROGRESS: "EINPROGRESS",
    EDEADLK: "EDEADLK",
}


class Copy(NamedTuple):
    """One node's copy of a path. All fields are None if the node is known to lack the path."""

    dirent: Node | None = None
    entry: Entry | None = None
    content: str | None = None
    damage: Damage | None = None

    @property
    def tids(self) -> tuple[int, int]:
        """The modify_tid of the directory entry and of the inode, 0 where there is none."""
        return self.dirent.ref.modify_tid if self.dirent else 0, self.entry.node.ref.modify_tid if self.entry else 0


class Answer(NamedTuple):
    """The result of a lookup. After OK, ``focus`` is the node that is read, and ``valid`` has those that match it."""

    code: str
    focus: int | None = None
    valid: tuple[int, ...] = ()


def look_up(copies: Sequence[Copy], types: Sequence[int], nmasters: int, repairs: Repairs) -> Answer:
    """Collect the answers of all nodes, none of which is late. A bad block of a file counts against its inode."""
    from hammer2_cluster.upstream.vote import scan

    rounds = [[_feed(copy.entry.node if copy.entry else None, copy.damage) for copy in copies]]
    if any(copy.dirent for copy in copies):
        rounds.insert(0, [_feed(copy.dirent, None if copy.dirent else copy.damage) for copy in copies])
    valid = tuple(range(len(copies)))
    focus = None
    for feeds in rounds:
        answer = next(scan(types, nmasters, feeds, repairs))
        if answer.code != OK:
            return Answer(CODES.get(answer.code, f"{answer.code:#x}"))
        valid = tuple(index for index in valid if not answer.slot_flags[index] & INVALID)
        focus = answer.focus
    return Answer("OK", focus, valid)


def _feed(node: Node | None, damage: Damage | None) -> list[calls.Entry]:
    error = damage.error if damage else OK
    if not node:
        return [calls.Entry(error=error)]
    # Copies are matched by path, so they share a key even if their inode numbers differ.
    ref = node.ref
    flags = PFSBOUNDARY if node.scope is Scope.SUPERROOT else 0
    return [calls.Entry(calls.Chain(1, ref.keybits, ref.type, ref.size, ref.modify_tid, error, flags), error)]
