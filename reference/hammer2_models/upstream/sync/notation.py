"""Draw trees, events and logs as text.

A parameter ``it`` is the chain or event to describe.
"""

from collections.abc import Iterator

from hammer2_models.upstream.sync.runs import DATA, EAGAIN, ENOSPC, ROOT_NUMBER, Event, LogEntry, Tree
from hammer2_models.upstream.vote import notation
from hammer2_models.upstream.vote.constants import ECHECK, INODE


def code_name(code: int) -> str:
    """Name a return code."""
    return {0: "0", ECHECK: "CHECK", ENOSPC: "ENOSPC", EAGAIN: "EAGAIN"}.get(code) or notation.code_name(code)


def inode_name(number: int) -> str:
    """Name an inode by its number."""
    return "the root" if number == ROOT_NUMBER else f"inode {number}"


def chain_text(it: Tree, is_root: bool = False) -> str:
    """Describe a chain without its children. An inode's mtime stands for all its attributes."""
    if it.type == INODE:
        name = "root" if is_root else f"inode {it.key}"
        text = f"{name}, tid {it.tid}, mtime {it.attr}"
        if it.embedded is not None:
            text += ", a small file"
    elif it.type == DATA:
        content = f"version {it.value}" if it.value else "nothing"
        text = f"block {it.key}, tid {it.tid}, {it.bytes} bytes of {content}"
    else:
        label = "long name" if it.bytes else "name"
        text = f"entry {it.key}, tid {it.tid}, {label} {it.name} -> inode {it.target}"
    return f"{text}, DAMAGED" if it.error else text


def tree_lines(tree: Tree | None) -> Iterator[str]:
    """Draw a node, with one indented line for each chain."""
    if tree is None:
        yield "not there"
    else:
        yield from ("  " * len(path) + chain_text(chain, not path) for path, chain in tree.walk())


def event_text(it: Event) -> str:
    """Describe an event."""
    noun = "node" if len(it.slots) == 1 else "nodes"
    nodes = f"{noun} {', '.join(map(str, it.slots))}"
    if it.kind == "fail":
        chains = "1 chain" if it.after == 1 else f"{it.after} chains"
        return f"the scan of {nodes} fails with {code_name(it.code)} after {chains}"
    if it.is_write:
        change = f"{'stores' if it.chain else 'removes'} key {it.key} in {inode_name((ROOT_NUMBER, *it.path)[-1])}"
        if it.kind == "deliver":
            change += ", without a flush"
        return f"a write with tid {it.tid} reaches {nodes} and {change}"
    if it.kind == "flush":
        return f"a flush of {nodes if it.slots else 'the own node'}"
    return f"the thread is told to {it.kind}"


def entry_text(entry: LogEntry) -> str:
    """Describe an entry of the log."""
    kind, *numbers = entry
    if kind in ("ask", "scan"):
        return f"{kind} {numbers[0]}"
    if kind == "got" and len(numbers) == 3:
        code, key, slot = numbers
        text = f"got key {key} from slot {slot}"
        return f"{text} with {code_name(code)}" if code else text
    if kind in ("got", "pass"):
        return f"{'got' if kind == 'got' else 'pass returns'} {code_name(numbers[0])}"
    text = f"{kind} {numbers[0]}" + ("" if kind == "delete" else f" at tid {numbers[1]}")
    return f"{text} fails with {code_name(numbers[-1])}" if numbers[-1] else text
