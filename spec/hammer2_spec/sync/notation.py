"""Draw trees, events and logs as text."""

from collections.abc import Iterator

from hammer2_spec.sync.runs import DATA, EAGAIN, ENOSPC, Event, LogEntry, Tree
from hammer2_spec.vote import notation
from hammer2_spec.vote.constants import ECHECK, INODE


def code_name(code: int) -> str:
    """Name a return code."""
    return {0: "0", ECHECK: "CHECK", ENOSPC: "ENOSPC", EAGAIN: "EAGAIN"}.get(code) or notation.code_name(code)


def chain_text(it: Tree, is_root: bool = False) -> str:
    """Describe a chain without its children."""
    if it.type == INODE:
        text = f"{'root' if is_root else f'inode {it.key}'}, tid {it.tid}, attr {it.attr}"
        text += "" if it.embedded is None else f", embedded data {it.embedded}"
    elif it.type == DATA:
        text = f"block {it.key}, tid {it.tid}, {it.bytes} bytes, value {it.value}"
    else:
        text = f"entry {it.key}, tid {it.tid}, {'long ' * (it.bytes != 0)}name {it.name} -> inode {it.target}"
    return f"{text}, DAMAGED ({code_name(it.error)})" if it.error else text


def tree_lines(tree: Tree | None) -> Iterator[str]:
    """Draw a node, with one indented line for each chain."""
    if tree is None:
        yield "not there"
    else:
        yield from ("  " * len(path) + chain_text(it, not path) for path, it in tree.walk())


def event_text(it: Event) -> str:
    """Describe an event."""
    slots = f"slot{'s' * (len(it.slots) != 1)} {', '.join(map(str, it.slots))}"
    if it.kind == "fail":
        return f"the scan of {slots} fails with {code_name(it.code)} after {it.after} chain" + "s" * (it.after != 1)
    if it.kind == "write":
        change = f"stores {chain_text(it.chain)}" if it.chain else f"removes key {it.key}"
        return f"a write with tid {it.tid} on {slots} {change} in {f'inode {it.path[-1]}' if it.path else 'the root'}"
    return "the own node is flushed" if it.kind == "flush" else f"the thread is told to {it.kind}"


def entry_text(entry: LogEntry) -> str:
    """Describe an entry of the log."""
    kind, *numbers = entry
    if kind in ("ask", "scan"):
        return f"{kind} {numbers[0]}"
    if kind == "got" and len(numbers) == 3:
        return f"got key {numbers[1]} from slot {numbers[2]}" + f" with {code_name(numbers[0])}" * (numbers[0] != 0)
    if kind in ("got", "pass"):
        return f"{'got' if kind == 'got' else 'pass returns'} {code_name(numbers[0])}"
    text = f"{kind} {numbers[0]}" + ("" if kind == "delete" else f" at tid {numbers[1]}")
    return f"{text} fails with {code_name(numbers[-1])}" if numbers[-1] else text
