"""A temporary directory that runs full."""

import errno
import io
import os
import tempfile


class _SmallDisk(io.BytesIO):
    def __init__(self, capacity):
        super().__init__()
        self._capacity = capacity

    def write(self, data):
        if (room := self._capacity - self.tell()) <= 0:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        return super().write(data[:room])


def limit_temporary_files(monkeypatch, capacity):
    """Let each temporary file take so many bytes, and return a list that gets the files.

    They are buffered like real ones, so a short rest fails only when it is flushed, and again when it is closed.
    """
    made = []

    def make(**_):
        made.append(io.BufferedRandom(_SmallDisk(capacity)))
        return made[-1]

    monkeypatch.setattr(tempfile, "TemporaryFile", make)
    return made
