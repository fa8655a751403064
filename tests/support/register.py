"""A small replicated register with one lock, from which the tests derive right and wrong designs."""

from typing import NamedTuple


class Unavailable(Exception):
    """The call has changed nothing, and the client has no lock any more."""


class Version(NamedTuple):
    """The content of one replica."""

    number: int
    data: bytes


class Register:
    """It serves a client while a majority of the replicas is up and has the newest version."""

    def __init__(self, replicas: int) -> None:
        self.versions = [Version(0, b"")] * replicas
        self.running = set(range(replicas))
        self.majority = replicas // 2 + 1
        self.drafts: dict[int, bytes] = {}
        """The data that the holder of the lock will commit."""

    def lock(self, client: int) -> bytes:
        """Take the lock, and return the data."""
        if self.drafts:
            raise Unavailable("another client has the lock")
        self.drafts[client] = self.versions[self.quorum()[0]].data
        return self.drafts[client]

    def modify(self, client: int, data: bytes) -> None:
        """Change the data under the lock."""
        self.drafts[client] = data

    def unlock(self, client: int) -> None:
        """Release the lock, and store the data on the quorum."""
        data = self.drafts.pop(client)
        for replica in self.quorum():
            self.versions[replica] = Version(self.versions[replica].number + 1, data)

    def fail(self, replica: int) -> None:
        """Stop a replica."""
        self.running.remove(replica)

    def reconnect(self, replica: int) -> None:
        """Start a replica again."""
        self.running.add(replica)

    def resync(self, replica: int) -> None:
        """Copy the newest version to a replica."""
        self.versions[replica] = self.newest()

    def newest(self) -> Version:
        """Return the last commit. Every majority has a replica that took part in it."""
        if len(self.running) < self.majority:
            raise Unavailable("too few replicas are up")
        return max(self.versions[replica] for replica in self.running)

    def quorum(self) -> list[int]:
        """Return the running replicas that have the newest version."""
        newest = self.newest()
        replicas = [replica for replica in sorted(self.running) if self.versions[replica].number == newest.number]
        if len(replicas) < self.majority:
            raise Unavailable("too few replicas are up to date")
        return replicas
