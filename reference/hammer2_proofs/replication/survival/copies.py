"""The proof of ``hammer2_models.replication.snapshots``: its inductive invariants, written in the dialect.

A master *keeps* a snapshot if it has a copy, or has lost one with its disk and cannot be filled without taking a turn.
A master stops keeping it only after counting a majority of others that do.

A full node may drop its copy of a snapshot, or *do without* it. Only the node whose *turn* it is may do so; otherwise
two nodes could each rely on the other's copy.
"""

from hammer2_models.replication.snapshots import ACTIONS, THEOREM, Node, State
from hammer2_proofs.replication.survival.machine import Machine


def _keeps(node: Node) -> bool:
    return node.had_copy and (node.has_copy or node.blank)


def copies_are_remembered(s: State) -> bool:
    """A node with a copy has had one."""
    return all(node.had_copy or not node.has_copy for node in s.nodes)


def counted_nodes_are_other_masters_that_keep_it(s: State) -> bool:
    """No node that was counted has dropped its copy since."""
    return s.deleted or all(
        not node.counted or (n < s.masters and n != s.turn and _keeps(node)) for n, node in enumerate(s.nodes)
    )


def a_majority_keeps_it_once_a_master_does_without(s: State) -> bool:
    """Either every master that has had a copy keeps it, or a majority does."""
    keepers = sum(1 for n, node in enumerate(s.nodes) if n < s.masters and _keeps(node))
    none_does_without = all(n >= s.masters or _keeps(node) or not node.had_copy for n, node in enumerate(s.nodes))
    return s.masters >= 1 and s.masters <= len(s.nodes) and (s.deleted or none_does_without or 2 * keepers > s.masters)


def _shown_node(node: Node) -> str:
    return (
        "copy" if node.has_copy else "blank" if node.blank else "part" if node.has_part else "none"
    ) + " (counted)" * node.counted


def shown(s: State) -> str:
    """Format a cluster."""
    nodes = [*map(_shown_node, s.nodes)]
    return f"masters [{', '.join(nodes[: s.masters])}], slaves [{', '.join(nodes[s.masters :])}], turn of {s.turn}"


def machine(nodes: int) -> Machine:
    """Return the machine for so many nodes, of which any number are masters. Idle slaves stand for fewer nodes."""
    initial = [State(masters, (Node(),) * nodes) for masters in range(1, nodes + 1)]
    invariants = (
        copies_are_remembered,
        counted_nodes_are_other_masters_that_keep_it,
        a_majority_keeps_it_once_a_master_does_without,
    )
    return Machine("snapshots", initial, ACTIONS, {"n": range(nodes)}, invariants, THEOREM, shown)
