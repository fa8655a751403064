"""The judge of a sweep. It knows only the calls that were made, and how each has ended."""

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from hammer2_cluster.replication.errors import (
    ClusterError,
    DivergedError,
    ExistsError,
    NotFoundError,
    UnknownOutcomeError,
)
from hammer2_proofs.original.interleavings.cluster.striking import Striker
from hammer2_proofs.original.interleavings.invariants import violation

NOT_ABSENT: Final = "no_failed_access_loses_or_revives_data"
SERVES: Final = "a_sound_quorum_serves_every_request"

Files = Mapping[bytes, bytes]


class Version(NamedTuple):
    """The content of a cluster."""

    files: Files
    snapshots: Mapping[bytes, Files]

    def with_files(self, changes: Mapping[bytes, bytes | None]) -> "Version":
        """Return the version after some puts, and with None removals."""
        files = {**self.files, **changes}
        return self._replace(files={name: data for name, data in files.items() if data is not None})

    def with_snapshot(self, label: bytes) -> "Version":
        """Return the version with one more snapshot."""
        return self._replace(snapshots={**self.snapshots, label: self.files})

    def without_snapshot(self, label: bytes) -> "Version":
        """Return the version after the deletion of a snapshot."""
        return self._replace(snapshots={other: files for other, files in self.snapshots.items() if other != label})


class Ledger:
    """The versions that a cluster may have. There is one, unless a call has had an unknown outcome."""

    def __init__(self, version: Version, striker: Striker | None = None) -> None:
        """Start at a version. Without a striker, every call must succeed."""
        self.versions = [version]
        self._striker: Final = striker

    def call(
        self, call: Callable[[], object], effect: Callable[[Version], Version] = lambda same: same, *, may_fail: bool
    ) -> bool:
        """Make a call, and return whether it has succeeded. may_fail: whether it needs the disk that is struck."""
        after = [*map(effect, self.versions)]
        try:
            call()
        except (DivergedError, ExistsError, NotFoundError) as error:
            raise violation(NOT_ABSENT, f"a call has the wrong answer {error!r}") from error
        except ClusterError as error:
            if not (may_fail and self._striker and self._striker.excuses_errors):
                raise violation(SERVES, f"a call raises {error!r}") from error
            if isinstance(error, UnknownOutcomeError):
                self.versions += after
            return False
        self.versions = after
        return True

    def require(self, found: Version, where: str) -> None:
        """Raise AssertionError unless this is a possible version. No other one is possible from then on."""
        if found not in self.versions:
            wanted = self.versions[-1]
            differences = [
                f"{kind} {name!r} is {mine.get(name)!r:.60}, not {theirs.get(name)!r:.60}"
                for kind, mine, theirs in zip(("the file", "the snapshot"), found, wanted, strict=True)
                for name in sorted({*mine, *theirs})
                if mine.get(name) != theirs.get(name)
            ]
            raise violation(NOT_ABSENT, f"{where}: {'; '.join(differences)}")
        self.versions = [found]


def require_no_conflict(conflicts: object) -> None:
    """Raise AssertionError for a conflict. In these programs, each writer has seen the last write."""
    if conflicts:
        raise violation(NOT_ABSENT, f"a merge reports {conflicts}")
