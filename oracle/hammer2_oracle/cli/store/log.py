"""Show the store's log while a command runs as a service."""

import logging
from collections.abc import Iterator
from contextlib import contextmanager

from hammer2_oracle.terminal.words import escaped


class _Formatter(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        return escaped(super().format(record))


@contextmanager
def logged() -> Iterator[logging.Logger]:
    """Write the log to standard error, with the time and the level."""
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
