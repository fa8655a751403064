"""Find the PFS that several images replicate, the type of each node, and the number of masters.

This is the first step in comparing images, since the vote needs the types and the quorum. The replicas of a PFS share a
*cluster id*, though their labels may differ. An image without a readable replica still counts as a node. Unless the
user gives it, the number of masters is the larger of the stored number and the number found.
"""

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from hammer2_models.upstream.vote.constants import MASTER, VOTERS
from hammer2_oracle.image.errors import ImageError
from hammer2_oracle.image.pfs import Pfs
from hammer2_oracle.image.reader import Image
from hammer2_proofs.support.words import counted
from hammer2_spec.vocabulary import MAXCLUSTER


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
    images: Sequence[int] = range(MAXCLUSTER)
    """The image of each node. One image can hold several members."""

    @property
    def quorum(self) -> int:
        """The number of masters that decide."""
        return self.nmasters // 2 + 1

    def at_quorum_tid(self) -> dict[int, Pfs]:
        """Return the nodes whose root has the tid of a quorum. Resynchronization takes them for up to date."""
        present = {node: pfs for node, pfs in enumerate(self.members) if pfs}
        votes = Counter(pfs.root.node.ref.modify_tid for node, pfs in present.items() if self.types[node] in VOTERS)
        return {node: pfs for node, pfs in present.items() if votes[pfs.root.node.ref.modify_tid] >= self.quorum}


_Nodes = list[tuple[int, Pfs | None]]
"""The members of one cluster, each with the index of its image. None stands for an image without one."""


def membership(images: Sequence[Image], name: str | None, nmasters: int | None) -> Membership:
    """Describe the cluster of the PFS that has this label or cluster id in some image. Raise ImageError."""
    clusters = _clusters(images)
    nodes = (
        _default(clusters) if name is None else next((cluster for cluster in clusters if name in _names(cluster)), None)
    )
    if nodes is None and name is not None and any(image.lost for image in images):
        nodes = [(index, None) for index in range(len(images))]
    if not 2 <= len(nodes or images) <= MAXCLUSTER:
        found = counted(len(nodes), "member") if nodes and len(nodes) > len(images) else len(images)
        raise ImageError(f"expected 2 to {MAXCLUSTER} images, got {found}")
    if nodes is None:
        labels = dict.fromkeys(label for image in images for label in image.filesystems)
        cause = "the images have no default PFS" if name is None else f"no image has a PFS {name}"
        raise ImageError(f"{cause}; choose one with --pfs: {', '.join(labels) or 'none is readable'}")
    members = [pfs for _, pfs in nodes]
    label = _present(nodes)[0].name if name is None else name
    # Taking a node of unknown type for a master can only make the quorum larger.
    types = [member.root.inode.pfs_type if member else MASTER for member in members]
    count, derivation = _masters(members, sum(pfs_type in VOTERS for pfs_type in types), nmasters)
    return Membership(
        label, members, types, count, derivation, _problems(members, label), [image for image, _ in nodes]
    )


def _present(nodes: _Nodes) -> list[Pfs]:
    return [pfs for _, pfs in nodes if pfs]


def _names(nodes: _Nodes) -> set[str]:
    return {name for pfs in _present(nodes) for name in (pfs.name, pfs.cluster_id)}


def _clusters(images: Sequence[Image]) -> list[_Nodes]:
    """Group the PFSs by cluster id, as the kernel does, with the largest group first.

    In an image without a member, a PFS of the same label stands in, so that its cluster id is reported as a mismatch.
    """
    by_id: dict[str, _Nodes] = {}
    for index, image in enumerate(images):
        for pfs in image.filesystems.values():
            by_id.setdefault(pfs.cluster_id, []).append((index, pfs))
    clusters = []
    placed = set[Pfs]()
    for nodes in sorted(by_id.values(), key=len, reverse=True):
        if not placed.issuperset(_present(nodes)):
            labels = [pfs.name for pfs in _present(nodes)]
            for index in set(range(len(images))) - {image for image, _ in nodes}:
                namesakes = filter(None, map(images[index].filesystems.get, labels))
                nodes.append((index, next((pfs for pfs in namesakes if pfs not in placed), None)))
            placed.update(_present(nodes))
            clusters.append(sorted(nodes, key=lambda choice: choice[0]))
    return clusters


def _default(clusters: list[_Nodes]) -> _Nodes | None:
    """Leave out snapshots. Prefer a PFS whose cluster id is shared, then one that is not empty."""
    clusters = [cluster for cluster in clusters if not all(pfs.snapshot for pfs in _present(cluster))] or clusters
    choices = [
        cluster for cluster in clusters if len({pfs.cluster_id for pfs in _present(cluster)}) < len(_present(cluster))
    ] or clusters
    choices = [choice for choice in choices if not all(pfs.empty for pfs in _present(choice))] or choices
    partial = [cluster for cluster in clusters if len(_present(cluster)) < len(cluster)]
    # Choosing a healthy PFS must not conceal that another is missing somewhere.
    return choices[0] if len(choices) == 1 and (not partial or choices[0] in partial) else None


def _masters(members: list[Pfs | None], voters: int, given: int | None) -> tuple[int, str]:
    if given is not None:
        if given < voters:
            raise ImageError(f"--nmasters is {given}, but {voters} of the images are masters; expected at least that")
        return given, "given by --nmasters"
    stored = max((member.root.inode.pfs_nmasters for member in members if member), default=0)
    if stored >= max(voters, 1):
        return stored, "from pfs_nmasters"
    unknown = " or unknown" if None in members else ""
    return max(voters, 1), f"pfs_nmasters is {stored}; counted {counted(voters, 'image')} of type MASTER{unknown}"


def _problems(members: list[Pfs | None], name: str) -> list[str]:
    problems = [f"node {node} has no readable PFS {name}" for node, member in enumerate(members) if not member]
    present = {node: member for node, member in enumerate(members) if member}
    counts = {
        node: str(member.root.inode.pfs_nmasters) for node, member in present.items() if member.root.inode.pfs_nmasters
    }
    ids = {node: member.cluster_id for node, member in present.items()}
    for subject, values in (("cluster id", ids), ("pfs_nmasters", counts)):
        if len(set(values.values())) > 1:
            problems.append(
                f"{subject} mismatch: " + ", ".join(f"node {node} has {value}" for node, value in values.items())
            )
    return problems
