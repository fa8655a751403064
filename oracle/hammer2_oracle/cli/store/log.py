"""Show the store's log while a command runs."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager

from hammer2_cluster.replication.outbox.marks import Conflict
from hammer2_cluster.replication.outbox.member import CONFLICT_LOG
from hammer2_cluster.replication.outbox.restores import RESTORE_LOG
from hammer2_cluster.storage.tree.images import IMAGE_LOG
from hammer2_oracle.terminal.options import complain
from hammer2_oracle.terminal.words import escaped
from hammer2_proofs.support.progress import end_progress_log


class _Formatter(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        return escaped(super().format(record))


class _ConflictHandler(logging.Handler):
    def __init__(self) -> None:
        super().__init__()
        self.conflicts: list[tuple[int, Conflict]] = []

    def emit(self, record: logging.LogRecord) -> None:
        if record.name == CONFLICT_LOG.name:
            self.conflicts.append(vars(record)["conflict"])
        complain(record.getMessage())


@contextmanager
def told_conflicts() -> Iterator[list[tuple[int, Conflict]]]:
    """Print conflicts, restores and kept images, and yield a list that collects the conflicts with their nodes."""
    handler = _ConflictHandler()
    logs = CONFLICT_LOG, RESTORE_LOG, IMAGE_LOG
    for log in logs:
        log.addHandler(handler)
    try:
        yield handler.conflicts
    finally:
        for log in logs:
            log.removeHandler(handler)


@contextmanager
def logged() -> Iterator[logging.Logger]:
    """Write the log of a service to standard error, with the time and the level."""
    end_progress_log()  # a service has no end to approach
    logger = logging.getLogger("hammer2_cluster")
    handler = logging.StreamHandler()
    handler.setFormatter(_Formatter("%(asctime)s %(levelname)s %(message)s"))
    level = logger.level
    logger.addHandler(handler)
    logger.setLevel(logging.INFO)
    try:
        yield logger
    finally:
        logger.removeHandler(handler)
        logger.setLevel(level)
