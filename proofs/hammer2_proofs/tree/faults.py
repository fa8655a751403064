"""The schedule of one client, which has no threads to choose from, but only faults."""

from collections import Counter
from collections.abc import Callable
from typing import Final, NamedTuple

from hammer2_proofs.threads.schedules import Schedule

UNREADABLE: Final = "cannot be read"
UNWRITABLE: Final = "cannot be written"
UNFILLED: Final = "is created, but not written"
FULL: Final = "has no room"
FILLED_UP: Final = "is on a full disk"
DISCONNECTS: Final = "disconnects"
DISK_FAILS: Final = "fails to"
"""The text of each fault contains one of these kinds."""


class Fault(NamedTuple):
    """A fault that comes at its nth chance in a step."""

    text: str
    chance: int

    def __str__(self) -> str:
        return self.text if self.chance == 1 else f"{self.text}, at chance {self.chance}"


class Faults(Schedule):
    """Only the faults that are chosen for the present step occur."""

    def __init__(self) -> None:
        super().__init__({})
        self.before_waiting: Callable[[str], None] = lambda _action: None
        self.begin("", lambda _fault: False)

    def begin(self, name: str, is_chosen: Callable[[Fault], bool]) -> None:
        """Begin a step. Its name becomes part of the names of the elements that it creates."""
        self.current = name
        self.is_chosen = is_chosen
        self.occurred: list[Fault] = []
        self._chances: Counter[str] = Counter()
        self.options.clear()  # the limit on their number applies to each step

    def has_fault(self, fault: str) -> bool:
        """Return whether this fault occurs now."""
        self._chances[fault] += 1
        chance = Fault(fault, self._chances[fault])
        if not self.is_chosen(chance):
            return False
        self.occurred.append(chance)
        return True

    def pause(self, action: str) -> None:
        """A node can disconnect wherever another thread could run."""
        self.before_waiting(action)
