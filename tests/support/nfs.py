"""The locks of NFS, without a mount."""

import errno
import fcntl
import os


def lock_as_on_nfs(monkeypatch):
    """Let an exclusive ``flock`` need a writable file, and a shared one a readable file. No call waits."""
    flock = fcntl.flock

    def checked(file, how):
        access = fcntl.fcntl(file, fcntl.F_GETFL) & os.O_ACCMODE
        if (access, how & ~fcntl.LOCK_NB) in ((os.O_RDONLY, fcntl.LOCK_EX), (os.O_WRONLY, fcntl.LOCK_SH)):
            raise OSError(errno.EBADF, os.strerror(errno.EBADF))
        flock(file, how | fcntl.LOCK_NB)

    monkeypatch.setattr(fcntl, "flock", checked)
