"""Two models of the contents that files may have after a sequence of operations.

The checker of sequential scenarios uses one of them to decide whether a read from the cluster under test is right. They
differ only for changes with an unknown outcome, such as those that timed out. ``Linearizable`` suits any replicated
store, and ``NestedVersions`` is stricter.
"""

from collections.abc import Iterator
from typing import NamedTuple

from hammer2_oracle.history import History, check_history

type Change = tuple[str, str | None]
"""A file name and its new content, or None for a removal."""
type Files = frozenset[tuple[str, str]]


class Linearizable:
    """Allows every linearizable result: a change with an unknown outcome may take effect at any later time."""

    def __init__(self) -> None:
        self._operations: list[tuple[str, str, str | None, str]] = []

    def change(self, change: Change, *, acknowledged: bool) -> bool:
        """Record an acknowledged or unknown change. Return whether it certainly altered the file."""
        altered = change[1] not in self.possible(change[0])
        self._operations.append(("write", *change, "ok" if acknowledged else "info"))
        return altered

    def read(self, name: str, content: str | None) -> bool:
        """Record a read if its result is possible, and return whether it is."""
        if allowed := self._allows(name, content):
            self._operations.append(("read", name, content, "ok"))
        return allowed

    def possible(self, name: str) -> set[str | None]:
        """Return the results that a read may have now."""
        written = {None, *(value for _, key, value, _ in self._operations if key == name)}
        return {value for value in written if self._allows(name, value)}

    def _allows(self, name: str, content: str | None) -> bool:
        history = History()
        for f, key, value, outcome in (*self._operations, ("read", name, content, "ok")):
            if key == name:
                history.invoke(0, f, key, value)
                history.complete(0, outcome, value)
        return check_history(history, explain=False).linearizable is not False


class Possible(NamedTuple):
    """One state that the files may be in."""

    files: Files
    pending: tuple[Change, ...]
    """Changes with an unknown outcome. Any subset may still take effect, in this order."""


class NestedVersions:
    """Allows the results of our protocol, in which each version contains the previous one.

    Unknown changes take effect in order, and never after a later change was acknowledged or read without them.
    """

    def __init__(self) -> None:
        self._states = {Possible(frozenset(), ())}

    def change(self, change: Change, *, acknowledged: bool) -> bool:
        """Record an acknowledged or unknown change. Return whether it certainly altered the file."""
        altered = change[1] not in self.possible(change[0])
        if acknowledged:
            self._states = {
                Possible(_changed(files, change), ()) for state in self._states for files in _outcomes(state)
            }
        else:
            self._states = {Possible(files, (*pending, change)) for files, pending in self._states}
        return altered

    def read(self, name: str, content: str | None) -> bool:
        """Record a read if its result is possible, and return whether it is."""
        states = {
            later for state in self._states for later in _successors(state) if dict(later.files).get(name) == content
        }
        self._states = states or self._states
        return bool(states)

    def possible(self, name: str) -> set[str | None]:
        """Return the results that a read may have now."""
        return {dict(files).get(name) for state in self._states for files in _outcomes(state)}


def _changed(files: Files, change: Change) -> Files:
    name, content = change
    rest = frozenset(file for file in files if file[0] != name)
    return rest if content is None else rest | {(name, content)}


def _outcomes(state: Possible) -> set[Files]:
    """Return the files after each subset of the pending changes."""
    outcomes = {state.files}
    for change in state.pending:
        outcomes |= {_changed(files, change) for files in outcomes}
    return outcomes


def _successors(state: Possible) -> Iterator[Possible]:
    """Yield the state, and each one in which a pending change has taken effect and those before it are settled."""
    yield state
    for n, last in enumerate(state.pending):
        for files in _outcomes(Possible(state.files, state.pending[:n])):
            yield Possible(_changed(files, last), state.pending[n + 1 :])
