"""Shrink a failing case.

A case is an input for the resynchronization thread. A candidate drops a node, an option, a pass, an event or a subtree,
or moves an event earlier. ``size`` and ``oddities`` let ``examples`` prefer cases that an ordinary installation could
meet.
"""

from collections.abc import Callable, Iterator

from hammer2_models.transition_system import replaced
from hammer2_models.upstream.sync.definitions import chains
from hammer2_models.upstream.sync.runs import DIRENT, Case, Path, Tree
from hammer2_models.upstream.vote.constants import MASTER, TOP
from hammer2_proofs.support import shrinking
from hammer2_proofs.upstream.sync.evaluation import at_once
from hammer2_proofs.upstream.sync.worlds import with_limit


def oddities(case: Case) -> int:
    """Count what an everyday case lacks: hash collisions, the largest key, entries without a file, or an empty tree."""
    nodes = [chains(root) for root in case.nodes]
    entries = [(node, path, chain) for node in nodes for path, chain in node.items() if chain.type == DIRENT]
    collisions = len({(path, entry.name) for _, path, entry in entries}) - len({path for _, path, _ in entries})
    is_dangling = any((entry.target,) not in node for node, _, entry in entries)
    return (
        2 * (collisions + any(entry.key == TOP for _, _, entry in entries)) + is_dangling + (max(map(len, nodes)) == 1)
    )


def size(case: Case) -> tuple[int, ...]:
    """Order cases from the everyday to the rare, and then by disturbances and faults, slots, chains and passes."""
    every = [chain for root in case.nodes for chain in chains(root).values()]
    faults = len(case.events) + len(case.refuse) + case.nodes.count(None) + sum(chain.error != 0 for chain in every)
    return oddities(case), faults, len(case.types), len(every), case.passes, len(case.turns)


def shrink(case: Case, fails: Callable[[Case], bool]) -> Case:
    """Simplify a case step by step, until every further step would make it pass."""
    return shrinking.shrink(case, lambda larger: map(with_limit, _simpler(larger)), fails)


def _without(tree: Tree, path: Path) -> Tree:
    kept = (child for child in tree.children if (child.key,) != path)
    return tree._replace(children=tuple(_without(child, path[1:]) if child.key == path[0] else child for child in kept))


def _simpler(case: Case) -> Iterator[Case]:
    yield at_once(case)
    for slot in (slot for slot in range(len(case.types)) if slot != case.own):
        kept = [other for other in range(len(case.types)) if other != slot]
        events = (event._replace(slots=tuple(kept.index(i) for i in event.slots if i != slot)) for event in case.events)
        yield case._replace(
            nmasters=max(1, case.nmasters - (case.types[slot] == MASTER)),
            types=tuple(case.types[i] for i in kept),
            own=kept.index(case.own),
            nodes=tuple(case.nodes[i] for i in kept),
            turns=tuple(tuple(turn[i] for i in kept) for turn in case.turns),
            events=tuple(event for event in events if event.slots or event in case.events),
        )
    yield case._replace(indirect=False)
    yield case._replace(on_disk=False)
    yield case._replace(halfway=False)
    yield case._replace(passes=max(1, case.passes - 1))
    for field in ("events", "refuse", "turns"):
        items = getattr(case, field)
        for i in reversed(range(len(items)) if field != "turns" or len(items) > 1 else ()):
            yield case._replace(**{field: items[:i] + items[i + 1 :]})
    for path in sorted({path for root in case.nodes for path in chains(root) if path}):
        yield case._replace(nodes=tuple(root and _without(root, path) for root in case.nodes))
    for i, event in enumerate(case.events):
        yield case._replace(events=replaced(case.events, i, event._replace(request=max(0, event.request - 1))))
