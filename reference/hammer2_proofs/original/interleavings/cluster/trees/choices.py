"""The small trees, and the changes that a tree allows."""

from collections.abc import Collection, Iterator, Mapping
from random import Random
from typing import Final

from hammer2_cluster.storage.files.catalog import GIVEN_UP, MARKS, RECORDS
from hammer2_cluster.storage.tree.chains import dirhash
from hammer2_proofs.original.interleavings.cluster.trees.model import (
    BLANK,
    BLOCK_BITS,
    ROOT,
    Change,
    Draft,
    Element,
    Kind,
    Path,
    is_within,
    walk,
)
from hammer2_spec.vocabulary import DIRHASH_VISIBLE, INODE_BYTES, KEY_MAX, SET_COUNT, Check, Delete

LABELS: Final = ("low", "higher")
"""The key of the first is below that of the live root, and the key of the second is above it."""
_KEY_OF_A_RECORD: Final = dirhash(LABELS[0].encode()) & ~DIRHASH_VISIBLE
SPECIAL_KEYS: Final = (
    0,
    GIVEN_UP - 1,
    GIVEN_UP,
    MARKS[0],
    *RECORDS,
    _KEY_OF_A_RECORD,
    ROOT - 1,
    ROOT,
    ROOT + 1,
    KEY_MAX,
)
"""At and beside the keys that the store reserves in the root, and that of the root itself."""

Sketch = Mapping[int, "Kind | Sketch"]
"""A dict is a file if it has a block, and else a directory."""
_A: Final = 1 << 32
_B: Final = 2 << 32


def _blocks(count: int, first: int = 0) -> Sketch:
    return {number << BLOCK_BITS: Kind.BLOCK for number in range(first, first + count)}


SMALL_TREES: Final[Mapping[str, Sketch]] = {
    "one file": {dirhash(b"name"): Kind.SMALL},
    "twin directories": {_A: {_A: Kind.SMALL}, _B: dict.fromkeys(range(_A, _A + SET_COUNT + 1), Kind.SMALL)},
    "twin files": {_A: _blocks(2), _B: _blocks(2)},
    "a full table": {number * _A: Kind.SMALL for number in range(1, SET_COUNT + 1)},
    "an indirect block": {_A: _blocks(SET_COUNT + 1, first=12)},  # its keys cross a power of two
    "three levels": {_A: {_B: _blocks(1)}, _B: _blocks(1)},
}
_HOLDS: Final = {
    Kind.DIRECTORY: (Kind.DIRECTORY, Kind.FLAGGED, Kind.FILE, Kind.SMALL),
    Kind.FILE: (Kind.BLOCK, Kind.WIDE),
}
_FEW: Final = 3
_VERBS: Final = ("create", "delete", "edit", "snapshot") * 3 + ("rename", "attach", "snapshot", "other")
_SHARE_OF_THE_LIVE_TREE: Final = 0.8
_USUAL_ELEMENTS: Final = 8
_USUAL_SNAPSHOTS: Final = 6
_KEYS_OF_A_TABLE: Final = 32


def changes_of(draft: Draft, special_keys: Collection[int] = ()) -> Iterator[Change]:
    """Yield each change of each element. The special keys are further places in the live root."""
    elements = dict(_representatives(draft.trees))

    def places(kind: Kind, keybits: int) -> Iterator[Path]:
        for path, table in elements.items():
            if kind in _HOLDS.get(table.kind, ()):
                keys = {*_keys_in(table), *(special_keys if path == (ROOT,) else ())}
                yield from sorted({(*path, key >> keybits << keybits) for key in keys})

    for kind, blank in BLANK.items():
        yield from (Change("create", place, str(kind)) for place in places(kind, blank.keybits))
    for path, element in elements.items():
        yield from _changes_in_place(draft, path)
        if path == (ROOT,):
            continue
        yield Change("delete", path, 0)
        possible = [place for place in places(element.kind, element.keybits) if _can_move(draft.trees, path, place)]
        yield from (Change("rename", path, place) for place in possible)
        yield from (Change("attach", path, place) for place in possible[:1])


def drawn_change(draft: Draft, dice: Random, *, only_live: bool) -> Change:
    """Return a random change. Most are in the live tree, and trees and snapshots grow until they have a usual size."""
    elements = {path: element for path, element in walk(draft.trees) if path}
    live = {path: element for path, element in elements.items() if path[0] == ROOT}
    snapshots = sorted(draft.trees.below.keys() - {ROOT})
    scope = live if only_live or dice.random() < _SHARE_OF_THE_LIVE_TREE else elements
    tables = [path for path, element in scope.items() if element.has_table]
    path = dice.choice(list(scope))
    verb = dice.choice(_VERBS if len(live) > _USUAL_ELEMENTS else ("create",) * len(_VERBS) + _VERBS)
    if verb == "snapshot" and snapshots and not only_live and dice.randrange(2 * _USUAL_SNAPSHOTS) < len(snapshots):
        return Change("delete", (dice.choice(snapshots),), 0)
    if verb == "snapshot":
        sources = [path for path in tables if scope[path].kind is Kind.DIRECTORY and path in draft.committed]
        return Change(verb, dice.choice([(ROOT,), dice.choice(sources)]), f"label {dice.randrange(100)}")
    if verb == "create":
        table = dice.choice(tables[: dice.randint(1, len(tables))])  # a few tables get most of the elements
        kind = dice.choice(_HOLDS[scope[table].kind])
        return Change(verb, _drawn_place(table, BLANK[kind].keybits, dice), str(kind))
    if verb == "delete" and path != (ROOT,):
        path = dice.choice([path, *(leaf for leaf, element in scope.items() if len(leaf) > 1 and not element.below)])
        return Change(verb, path, dice.choice([0, int(Delete.PERMANENT)]))
    homes = [table for table in tables if scope[path].kind in _HOLDS[scope[table].kind]]
    if verb in ("rename", "attach") and homes and path != (ROOT,):
        place = _drawn_place(dice.choice(homes), scope[path].keybits, dice)
        if _can_move(draft.trees, path, place):
            return Change(verb, path, place)
    if verb == "edit":
        return Change(verb, path)
    return dice.choice([change for change in _changes_in_place(draft, path) if change.verb != "snapshot"])


def _drawn_place(table: Path, keybits: int, dice: Random) -> Path:
    return *table, _A + (dice.randrange(_KEYS_OF_A_TABLE) << keybits)


def _changes_in_place(draft: Draft, path: Path) -> Iterator[Change]:
    element = draft.trees.at(path)
    yield Change("edit", path)
    yield Change("method", path, int(Check.NONE if element.methods else Check.SHA192))
    if path != (ROOT,):
        yield Change("resize", path, 11 if len(element.data) == INODE_BYTES else 10)
    if element.has_table and not element.flags:
        yield Change("retype", path)
    if element.kind is Kind.SMALL or (element.kind is Kind.FILE and not element.below):
        yield Change("convert", path)
    if element.kind is Kind.DIRECTORY and (path in draft.committed or not element.below):
        yield from (Change("snapshot", path, label) for label in LABELS)


def _representatives(table: Element, path: Path = ()) -> Iterator[tuple[Path, Element]]:
    """Yield the elements below one. In a long table, the first and the last stand for all."""
    keys = sorted(table.below)
    for key in keys if len(keys) <= _FEW or not path else (keys[0], keys[-1]):
        yield (*path, key), table.below[key]
        yield from _representatives(table.below[key], (*path, key))


def _keys_in(table: Element) -> tuple[int, ...]:
    """Return the first key, the last one, and a free one."""
    if not table.below:
        return (_A,)
    last = max(table.below)
    following = last + (1 << max(BLOCK_BITS, table.below[last].keybits))
    return min(table.below), last, min(following, KEY_MAX)


def _can_move(trees: Element, path: Path, place: Path) -> bool:
    replaced = trees.in_the_way(place, trees.at(path).keybits)
    return not is_within(place, path) and not any(is_within(path, other) for other in replaced)


def parts_of(change: Change, trees: Element) -> Iterator[Change]:
    """Split a change into ones that have nothing in their way."""
    verb, path, argument = change
    obstacles: set[Path] = set()
    if verb == "plant":
        obstacles.update(*(trees.in_the_way((*path, key), 0) for key in SMALL_TREES[argument]))
    elif verb == "create":
        obstacles.update(trees.in_the_way(path, BLANK[argument].keybits))
    elif verb in ("rename", "attach"):
        obstacles.update(trees.in_the_way(argument, trees.at(path).keybits))
    yield from (Change("delete", obstacle, Delete.PERMANENT) for obstacle in sorted(obstacles))
    yield from _creations(SMALL_TREES[argument], path) if verb == "plant" else [change]


def _creations(sketch: Sketch, path: Path) -> Iterator[Change]:
    for key, below in sketch.items():
        if isinstance(below, Kind):
            yield Change("create", (*path, key), below)
        else:
            yield Change("create", (*path, key), Kind.FILE if Kind.BLOCK in below.values() else Kind.DIRECTORY)
            yield from _creations(below, (*path, key))
