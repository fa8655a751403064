"""The report of a deadlock at a node."""

from collections.abc import Iterator

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.runners.node import Node
from hammer2_cluster.storage.tree.chain import StoredChain


def waits_and_locks(node: Node, root: StoredChain) -> Iterator[str]:
    """Yield a line for each client that waits at a node, with the locks that it holds there."""
    names = {chain.name: chain.name.partition(": ")[2] for chain in root.top().subtree()}
    names |= {root.name: "the directory", deref(root.volume.super_root).name: "the super-root"}
    for client, wait in node.waits():
        held = [names[chain.name] for chain in root.top().subtree() if chain.lock.is_held_by(client)]
        wanted = next((plain for name, plain in names.items() if wait.why.endswith(name)), wait.why)
        who = f"client {client}" if isinstance(client, int) else f"the {client}"
        yield f"at node {node.number}, {who} holds {' and '.join(held) or 'nothing'}, and waits for {wanted}"
