"""The released location of ``hammer2_cluster.api.timed_device``."""

from hammer2_cluster.api.timed_device import ANSWER_SECONDS, SYNC_SECONDS, TimedDevice

__all__ = ["ANSWER_SECONDS", "SYNC_SECONDS", "TimedDevice"]
