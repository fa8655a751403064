"""The first half of ``hammer2-cluster store replace``."""

from contextlib import closing
from pathlib import Path

from hammer2_cluster.api.connection import Connection
from hammer2_cluster.api.directory import Directory
from hammer2_cluster.api.repair import Repair
from hammer2_cluster.store.images import REPLACEMENT
from hammer2_oracle.store.directory import named_errors

UNFINISHED = REPLACEMENT


def put_new_image(directory: Path, node: int, size: int | None) -> None:
    """Give a node an empty image, which the next resync fills. Raises StoreError if the others need the old one."""
    with closing(Connection(Directory(directory))) as connection, named_errors(directory), connection.writing_through():
        Repair(connection).swap(node, size)
