"""Shrink a failing case."""

from collections.abc import Callable, Iterator

from hammer2_proofs.sync.evaluation import at_once
from hammer2_proofs.sync.worlds import with_limit
from hammer2_spec.sync.definitions import chains
from hammer2_spec.sync.runs import DIRENT, Case, Path, Tree
from hammer2_spec.transition_system import replaced
from hammer2_spec.vote.constants import MASTER, TOP


def oddities(case: Case) -> int:
    """Count what an everyday case lacks: hash collisions, the largest key, entries without a file, or an empty tree."""
    nodes = [chains(root) for root in case.nodes]
    entries = [(node, path, it) for node in nodes for path, it in node.items() if it.type == DIRENT]
    collisions = len({(path, it.name) for _, path, it in entries}) - len({path for _, path, _ in entries})
    is_dangling = any((it.target,) not in node for node, _, it in entries)
    return 2 * (collisions + any(it.key == TOP for _, _, it in entries)) + is_dangling + (max(map(len, nodes)) == 1)


def size(case: Case) -> tuple[int, ...]:
    """Order cases from the everyday to the rare, and then by disturbances and faults, slots, chains and passes."""
    every = [it for root in case.nodes for it in chains(root).values()]
    faults = len(case.events) + len(case.refuse) + case.nodes.count(None) + sum(it.error != 0 for it in every)
    return oddities(case), faults, len(case.types), len(every), case.passes, len(case.turns)


def shrink(case: Case, fails: Callable[[Case], bool]) -> Case:
    """Simplify a case step by step, until every further step would make it pass."""
    while simpler := next((it for it in map(with_limit, _simpler(case)) if it != case and fails(it)), None):
        case = simpler
    return case


def _without(tree: Tree, path: Path) -> Tree:
    kept = (it for it in tree.children if (it.key,) != path)
    return tree._replace(children=tuple(_without(it, path[1:]) if it.key == path[0] else it for it in kept))


def _simpler(case: Case) -> Iterator[Case]:
    yield at_once(case)
    for slot in (it for it in range(len(case.types)) if it != case.own):
        kept = [it for it in range(len(case.types)) if it != slot]
        events = (it._replace(slots=tuple(kept.index(i) for i in it.slots if i != slot)) for it in case.events)
        yield case._replace(
            nmasters=max(1, case.nmasters - (case.types[slot] == MASTER)),
            types=tuple(case.types[i] for i in kept),
            own=kept.index(case.own),
            nodes=tuple(case.nodes[i] for i in kept),
            turns=tuple(tuple(turn[i] for i in kept) for turn in case.turns),
            events=tuple(it for it in events if it.slots or it in case.events),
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
        yield case._replace(nodes=tuple(it and _without(it, path) for it in case.nodes))
    for i, event in enumerate(case.events):
        yield case._replace(events=replaced(case.events, i, event._replace(request=max(0, event.request - 1))))
