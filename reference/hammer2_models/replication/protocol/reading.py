"""Hard reads: a majority of masters answers with one durable version (L69-77, L404-430).

A read counts flushed versions only. A version in memory could be lost in a crash after the read has returned it.

``m`` is the setup, ``s`` the state, and ``i`` the index of a node. An action returns the next state, or None if it is
not enabled.

A content is a bit set of writes, in which the bit ``mixture`` marks a half-copied version. A write is *known* once it
was acknowledged or read. A test such as ``m.read_flushed`` is a switch, which ``model`` describes.
"""

from hammer2_models.replication.protocol.state import Node, Setup, State, majority, mixture, usable
from hammer2_models.transition_system import replaced


def answers(m: Setup, node: Node, i: int) -> bool:
    """Return whether a node answers a hard read: any connected master with a complete version does."""
    if m.eligible_votes and not node.eligible:
        return False
    return i < m.masters and node.connected and (usable(node) or not m.sound_votes)


def answer_tid(m: Setup, node: Node) -> int:
    """Return the tid that a node answers with."""
    if m.read_flushed:
        return node.durable_tid
    return node.volatile_tid


def answer_content(m: Setup, node: Node) -> int:
    """Return the writes in the version that a node answers with."""
    if m.read_flushed:
        return node.durable_content
    return node.volatile_content


def quorum_needed(m: Setup, s: State) -> int:
    """Return the number of equal answers that a read needs."""
    if m.fixed_majority:
        return majority(m)
    return sum(1 for i, node in enumerate(s.nodes) if i < m.masters and node.connected) // 2 + 1


def agreeing(m: Setup, s: State, i: int) -> int:
    """Count the nodes that give the same answer as this one."""
    tid = answer_tid(m, s.nodes[i])
    return sum(1 for j, node in enumerate(s.nodes) if answers(m, node, j) and answer_tid(m, node) == tid)


def higher_tid_exists(m: Setup, s: State, i: int) -> bool:
    """Return whether another master shows a higher tid, which defeats the quorum if the highest tid decides (L422)."""
    tid = answer_tid(m, s.nodes[i])
    return not m.majority_tid and any(
        answers(m, node, j) and answer_tid(m, node) > tid for j, node in enumerate(s.nodes)
    )


def quorum_answers(m: Setup, s: State, i: int) -> bool:
    """Return whether a quorum gives the same answer as this node."""
    return answers(m, s.nodes[i], i) and agreeing(m, s, i) >= quorum_needed(m, s) and not higher_tid_exists(m, s, i)


def has_new_write(m: Setup, s: State, i: int) -> bool:
    """Return whether a quorum gives this node's answer, and that answer has a write that is not yet known."""
    return quorum_answers(m, s, i) and answer_content(m, s.nodes[i]) & ~s.known != 0


def read(m: Setup, s: State) -> State | None:
    """Perform an atomic hard read. The writes that it returns become known, as if acknowledged."""
    for i in range(m.masters):
        if has_new_write(m, s, i):
            return s._replace(known=s.known | answer_content(m, s.nodes[i]) & ~mixture(m))
    return None


def read_again(m: Setup, s: State) -> State | None:
    """Perform an atomic hard read that returns only known writes. It changes nothing, so the explorer omits it."""
    if read(m, s) is not None or not any(quorum_answers(m, s, i) for i in range(m.masters)):
        return None
    return s


def read_start(m: Setup, s: State) -> State | None:
    """Start a read that collects answers one by one."""
    if not m.reader or s.reading:
        return None
    return s._replace(reading=True, read_since=s.known, nodes=tuple(node._replace(read=False) for node in s.nodes))


def read_answer(m: Setup, s: State, i: int) -> State | None:
    """Receive one answer, and discard the earlier ones if it differs from them."""
    node = s.nodes[i]
    if not s.reading or node.read or not answers(m, node, i):
        return None
    tid = answer_tid(m, node)
    content = answer_content(m, node)
    if tid != s.read_tid:
        s = s._replace(nodes=tuple(other._replace(read=False) for other in s.nodes))
    s = s._replace(read_tid=tid, read_content=content)
    return s._replace(nodes=replaced(s.nodes, i, node._replace(read=True)))


def read_end(m: Setup, s: State) -> State | None:
    """Finish the read once a majority has given the same answer."""
    if not s.reading or sum(1 for node in s.nodes if node.read) < majority(m):
        return None
    s = s._replace(nodes=tuple(node._replace(read=False) for node in s.nodes))
    known = s.known | s.read_content & ~mixture(m)
    return s._replace(known=known, reading=False, read_tid=0, read_content=0, read_since=0)
