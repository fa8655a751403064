"""``hammer2-cluster store merge``."""

from pathlib import Path

from hammer2_cluster.replication.errors import DamagedError, StoreError
from hammer2_cluster.store.api.cluster import Cluster
from hammer2_cluster.store.api.monitoring.roles import roles_of
from hammer2_oracle.cli.store.directory import cluster_in, media_in, within_timeout
from hammer2_oracle.cli.store.log import told_conflicts
from hammer2_oracle.terminal.options import complain
from hammer2_proofs.support.progress import progress_display
from hammer2_spec.semantics import Semantics


def merge_members(directory: Path, semantics: Semantics, node: int | None) -> bool:
    """Merge one soft member, or all that are present. Return whether each is up to date. Raises StoreError."""
    nodes = within_timeout(lambda: _present_members(directory)) if node is None else [node]
    with told_conflicts(), cluster_in(directory, semantics) as cluster, progress_display("merge"):
        results = [_merge(cluster, number) for number in nodes]
    return all(results)


def _present_members(directory: Path) -> list[int]:
    media = media_in(directory)
    with media.observe() as members:
        roles = roles_of(members)
        if roles and (present := roles.soft_members - media.unreachable(members.devices)):
            return sorted(present)
    raise StoreError(f"{directory}: found no soft member; run this where its image is, or give its number")


def _merge(cluster: Cluster, node: int) -> bool:
    try:
        for conflict in cluster.soft(node).merge():
            complain(f"node {node}: conflict: {conflict}")
    except DamagedError as error:
        complain(str(error))
        return False
    return node not in cluster.warnings
