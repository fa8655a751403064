"""The specification that the machine checks: a linearizable dictionary with snapshots.

*Linearizable* means that each request appears to take effect at one moment between its call and its answer.
``Change.applied`` defines the effect of a request on a plain dictionary. The simulation reports each call and answer to
``Model``, which checks that some order of the requests explains them.
"""

from collections.abc import Callable
from typing import Final, NamedTuple

from hammer2_proofs.common.promises import Promise
from hammer2_spec.vocabulary import INODE_BYTES

Contents = dict[tuple[str, str], bytes]
"""By snapshot label and file name. The live files have the empty label; the empty name marks a snapshot."""


LINEARIZABLE: Final = Promise("every answer fits one order of the changes, in which no refused change happens")


def shown_file(key: tuple[str, str]) -> str:
    """Name a file or a snapshot in a message."""
    label, name = key
    if not name:
        return f"the snapshot {label!r}"
    return f"{name!r} in the snapshot {label!r}" if label else f"the file {name!r}"


def shown_content(data: bytes) -> str:
    """Describe a file's content by its size and its first marker, which tells the change that wrote it."""
    return f"{len(data)} bytes that start with {data[:8]!r}" if data else "0 bytes"


Frozen = frozenset[tuple[tuple[str, str], bytes]]
Outcome = bool | Frozen
"""Whether a change succeeded, or the contents that a read has met."""
READ: Final = "read"


class Change(NamedTuple):
    """One request to the store. One of the kind READ looks at a file, or without a name at everything."""

    number: int
    kind: str
    name: str
    data: bytes
    others: tuple[tuple[str, bytes], ...] = ()
    """The further files of a ``put_many``."""
    offset: int = 0
    """The position in the file at which a "write" starts."""
    new_name: str = ""
    """The target of a "move", which is the API's rename. Unlike the engine's "rename", it replaces a file."""

    @property
    def size(self) -> int:
        """The space that it needs, roughly."""
        return len(self.data) + sum(INODE_BYTES + len(data) for _, data in self.others)

    @property
    def other(self) -> str:
        """The new name in a rename."""
        return "bb" if self.name == "aa" else "aa"

    def met(self, contents: Frozen) -> Frozen:
        """Return the part of the contents that this read looks at."""
        if not self.name:
            return contents
        return frozenset((key, data) for key, data in contents if key == ("", self.name))

    def applied(self, before: Contents) -> Contents | None:
        """Return the contents after this change, or None if it fails as not found or existing."""
        file = ("", self.name)
        snapshot = (self.name, "")
        rest = {key: data for key, data in before.items() if key != file}
        match self.kind:
            case "put" | "put_many":
                return before | {file: self.data} | {("", name): data for name, data in self.others}
            case "overwrite" | "write" if file in before:
                return before | {file: self._written_to(before[file])}
            case "move" if file in before:
                return rest | {("", self.new_name): before[file]}
            case "remove" if file in before:
                return rest
            case "rename" if file in before and ("", self.other) not in before:
                return rest | {("", self.other): before[file]}
            case "snapshot" if snapshot not in before:
                copies = {(self.name, name): data for (label, name), data in before.items() if not label}
                return before | {snapshot: b""} | copies
            case "delete_snapshot" if snapshot in before:
                return {key: data for key, data in before.items() if key[0] != self.name}
        return None

    def _written_to(self, content: bytes) -> bytes:
        if not self.data:
            return content
        return content[: self.offset].ljust(self.offset, b"\0") + self.data + content[self.offset + len(self.data) :]


def _listed(contents: Contents) -> str:
    return str({"/".join(key): data[:8] for key, data in sorted(contents.items())})


class _State(NamedTuple):
    contents: Frozen
    done: frozenset[tuple[Change, Outcome]]
    """The open requests that have had their turn, each with its outcome."""


class Model:
    """Every state that the answers so far allow.

    This checks linearizability while the store runs. A request is open from ``begin`` until its outcome is known, and
    may take effect at any moment in between. The model therefore keeps a state for each result of running some of the
    open requests in some order. An answer removes the states that contradict it. If none remains, no order explains
    the answers, and the model raises Violation.

    A change with an unknown outcome stays open until a change that began afterwards is acknowledged. Closing it sooner
    would report a permitted late commit as a bug.
    """

    def __init__(self, contents: Contents) -> None:
        """Start with these contents."""
        self._states = {_State(frozenset(contents.items()), frozenset())}
        self._open: Final[dict[Change, frozenset[Change]]] = {}
        """Changes that may yet take effect, each with the unknown outcomes that its acknowledgement settles."""
        self._unknown: Final[set[Change]] = set()

    def possible(self) -> list[Contents]:
        """Return all contents that the store may have."""
        return [dict(contents) for contents in {state.contents for state in self._states}]

    @property
    def undecided(self) -> int:
        """The number of requests that may yet take effect."""
        return len(self._open)

    def begin(self, change: Change) -> None:
        """Allow a change to take effect from now on."""
        self._open[change] = frozenset(self._unknown)
        self._expand()

    def _expand(self) -> None:
        """Add every state that is reached when further open requests take effect."""
        waiting = [*self._states]
        for contents, done in waiting:  # grows meanwhile
            settled = [earlier for change, outcome in done if outcome is True for earlier in self._open.get(change, ())]
            for change in self._open.keys() - {change for change, _ in done} - {*settled}:
                if change.kind == READ:
                    state = _State(contents, done | {(change, change.met(contents))})
                elif (after := change.applied(dict(contents))) is None:
                    state = _State(contents, done | {(change, False)})
                else:
                    state = _State(frozenset(after.items()), done | {(change, True)})
                if state not in self._states:
                    self._states.add(state)
                    waiting.append(state)

    def _keep(self, allowed: Callable[[_State], bool], message: str) -> None:
        """Drop the states that contradict an observation, and fail if none remains."""
        self._states = {*filter(allowed, self._states)}
        LINEARIZABLE.require(self._states, message)
        self._expand()

    def _close(self, *changes: Change) -> None:
        for change in changes:
            self._open.pop(change, None)
            self._unknown.discard(change)
        self._states = {
            _State(contents, frozenset((request, outcome) for request, outcome in done if request not in changes))
            for contents, done in self._states
        }

    def answered(self, change: Change, *, succeeded: bool) -> None:
        """Record an acknowledgement, or the answer "not found" or "exists"."""
        refusal = "the answer that the name is missing or taken"
        found, expected = ("success", refusal) if succeeded else (refusal, "success")
        wrong = f"the {change.kind} of {change.name!r} ended with {found}; every order of the changes gives {expected}"
        self._keep(lambda state: (change, succeeded) in state.done, wrong)
        settled = self._open[change] if succeeded else ()
        self._close(change, *settled)

    def refused(self, change: Change) -> None:
        """Record that a change must never take effect."""
        del self._open[change]
        self._keep(
            lambda state: (change, True) not in state.done, f"the refused {change.kind} of {change.name!r} took effect"
        )
        self._close(change)

    def unknown(self, change: Change) -> None:
        """Record that a change may take effect until a later one is acknowledged."""
        if change.kind == READ:
            self._close(change)
        elif change in self._open:
            self._unknown.add(change)

    def returned(
        self,
        read: Change,
        matches: Callable[[Contents], bool],
        seen: object,
        expected: Callable[[Contents], str] = _listed,
    ) -> None:
        """Record the result of a read that took time: it must match the contents at some moment since it began.

        expected: describes the right result for some contents.
        """

        def is_possible(state: _State) -> bool:
            return any(
                request == read and not isinstance(met, bool) and matches(dict(met)) for request, met in state.done
            )

        self._keep(is_possible, f"a read gave {seen}; expected {self._alternatives(expected)}")
        self._close(read)

    def observed(self, matches: Callable[[Contents], bool], seen: object) -> None:
        """Record a look at the store that took no time."""
        self._keep(lambda state: matches(dict(state.contents)), f"found {seen}; expected {self._alternatives(_listed)}")

    def _alternatives(self, describe: Callable[[Contents], str]) -> str:
        return ", or ".join(sorted({*map(describe, self.possible())}))
