"""Find the PFS that several images replicate, the type of each node, and the number of masters."""

from collections.abc import Sequence
from typing import NamedTuple

from hammer2_oracle.image.errors import ImageError
from hammer2_oracle.image.pfs import Pfs
from hammer2_oracle.image.reader import Image
from hammer2_oracle.terminal.words import counted
from hammer2_spec.vocabulary import MAXCLUSTER
from hammer2_spec.vote.constants import MASTER, VOTERS


class Membership(NamedTuple):
    """The nodes of a comparison, in the order of the images."""

    pfs: str
    members: list[Pfs | None]
    types: list[int]
    nmasters: int
    derivation: str
    """How ``nmasters`` was found."""
    problems: list[str]
    """Reasons, apart from paths, why the images do not agree."""

    @property
    def quorum(self) -> int:
        """The number of masters that decide."""
        return self.nmasters // 2 + 1


def membership(images: Sequence[Image], name: str | None, nmasters: int | None) -> Membership:
    """Describe the cluster. Raise ImageError."""
    if not 2 <= len(images) <= MAXCLUSTER:
        raise ImageError(f"expected 2 to {MAXCLUSTER} images, got {len(images)}")
    names = list(dict.fromkeys(name for it in images for name in it.filesystems))
    chosen = _default(images, names) if name is None else name
    if chosen is None or (chosen not in names and not any(it.lost for it in images)):
        cause = "the images have no default PFS" if name is None else f"no image has a PFS {name}"
        raise ImageError(f"{cause}; choose one with --pfs: {', '.join(names) or 'none is readable'}")
    members = [it.filesystems.get(chosen) for it in images]
    # Taking a node of unknown type for a master can only make the quorum larger.
    types = [it.root.inode.pfs_type if it else MASTER for it in members]
    count, derivation = _masters(members, sum(it in VOTERS for it in types), nmasters)
    return Membership(chosen, members, types, count, derivation, _problems(members, chosen))


def _default(images: Sequence[Image], names: list[str]) -> str | None:
    """Prefer a PFS whose cluster id is shared, then one that is not empty."""
    copies = {name: [it.filesystems[name] for it in images if name in it.filesystems] for name in names}
    names = [name for name in names if len({it.cluster_id for it in copies[name]}) < len(copies[name])] or names
    names = [name for name in names if not all(it.empty for it in copies[name])] or names
    partial = [name for name, found in copies.items() if len(found) < len(images)]
    # Choosing a healthy PFS must not conceal that another is missing somewhere.
    return names[0] if len(names) == 1 and (not partial or names[0] in partial) else None


def _masters(members: list[Pfs | None], voters: int, given: int | None) -> tuple[int, str]:
    if given is not None:
        if given < voters:
            raise ImageError(f"--nmasters is {given}, but {voters} of the images are masters; expected at least that")
        return given, "given by --nmasters"
    stored = max((it.root.inode.pfs_nmasters for it in members if it), default=0)
    if stored >= max(voters, 1):
        return stored, "from pfs_nmasters"
    unknown = " or unknown" if None in members else ""
    return max(voters, 1), f"pfs_nmasters is {stored}; counted {counted(voters, 'image')} of type MASTER{unknown}"


def _problems(members: list[Pfs | None], name: str) -> list[str]:
    problems = [f"node {node} has no readable PFS {name}" for node, it in enumerate(members) if not it]
    present = {node: it for node, it in enumerate(members) if it}
    counts = {node: str(it.root.inode.pfs_nmasters) for node, it in present.items() if it.root.inode.pfs_nmasters}
    ids = {node: it.cluster_id for node, it in present.items()}
    for subject, values in (("cluster id", ids), ("pfs_nmasters", counts)):
        if len(set(values.values())) > 1:
            problems.append(f"{subject} mismatch: " + ", ".join(f"node {node} has {it}" for node, it in values.items()))
    return problems
