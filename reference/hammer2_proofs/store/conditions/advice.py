"""The advice in the store's messages, as actions that an operator can take."""

import re
from enum import Enum
from typing import Final, NamedTuple


class Action(Enum):
    """What an operator does. Of several in one message, the operator tries the earlier one here first."""

    RECONNECT = "reconnect"
    FREE_SPACE = "free space"
    RESYNC = "resync"
    RESCUE = "save the files with rescue"
    MOVE_AWAY = "move the image away"
    ENLARGE = "replace with a larger size"
    REPLACE = "replace"
    REMOVE_FILE = "remove the file"
    REMOVE_ENTRY = "remove the entry that ls names"


WORDING: Final = {
    Action.RECONNECT: r"reconnect(?: node (?P<node>\d))?",
    Action.FREE_SPACE: r"free (?:some )?space(?: on (?:the disk of )?node (?P<node>\d))?",
    Action.RESYNC: r"run resync|read the other nodes",
    Action.RESCUE: r"save [^;]*rescue",
    Action.MOVE_AWAY: r"move its image away",
    Action.ENLARGE: r"replace (?:it|node (?P<node>\d)) with a larger size",
    Action.REPLACE: r"replace (?:it|the node|its node|node (?P<node>\d))(?! with a larger size)",
    Action.REMOVE_FILE: r"remove or overwrite",
    Action.REMOVE_ENTRY: r"remove the entry",
}
"""The only place that knows the words of the messages."""
_NODE: Final = re.compile(r"\bnodes? (\d)")


class Advice(NamedTuple):
    """An action, and the node that it concerns."""

    action: Action
    node: int | None = None
    """None stands for every node that the action applies to."""

    def __str__(self) -> str:
        return self.action.value if self.node is None else f"{self.action.value} (node {self.node})"


def advice_in(message: str) -> list[Advice]:
    """Return the advice in a message. "Replace it" means the node that was named last."""
    found = []
    for action in Action:
        for match in re.finditer(WORDING[action], message):
            node = match.groupdict().get("node")
            if node is None and action in (Action.MOVE_AWAY, Action.ENLARGE, Action.REPLACE):
                node = next(reversed(_NODE.findall(message[: match.start()])), None)
            found.append(Advice(action, None if node is None else int(node)))
    return found


def names_what_is_missing(message: str, files: list[str]) -> bool:
    """Return whether a message names a node or one of these files."""
    names_nodes = bool(_NODE.search(message)) or "all nodes" in message
    return names_nodes or any(re.search(rf"\b{re.escape(name)}\b", message) for name in files)
