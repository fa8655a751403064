"""Compare the states in which two runs of an operation end, and name the first field that differs.

A reply's ``state`` is laid over the initial one. It may list only the changes, or restate objects and fields that are
as before. ``changes_in`` reduces both forms to the same record.
"""

from collections.abc import Iterable, Sequence
from itertools import groupby
from operator import itemgetter
from typing import Any, Final

from msgspec import UNSET, structs

from hammer2_oracle.conform.port.messages import AskedCall, GivenWorld
from hammer2_oracle.operations import record as records
from hammer2_oracle.operations.kind import plain
from hammer2_oracle.operations.recorded import Diverged
from hammer2_spec.vocabulary import INODE_BYTES

_ALLOCATING: Final = ("kmalloc", "inode_create")


def changes_in(state: records.State, before: GivenWorld, calls: Sequence[AskedCall]) -> records.State:
    """Return a state without all that it restates. ``calls`` are those that the operation has made."""
    allocated = sum(call.__struct_config__.tag in _ALLOCATING for call in calls)
    freed = {*(state.freed or ())}
    clusters = {
        number: cluster
        for number, cluster in (state.clusters or {}).items()
        if cluster != before.clusters.get(number) and number not in freed
    }
    # To free a cluster that did not exist before changes nothing, but one that never existed cannot be freed.
    freed = {number for number in freed if number in before.clusters or number >= before.next_cluster + allocated}
    chains = {
        number: change
        for number, chain in (state.chains or {}).items()
        if (change := _change_of_chain(chain, _item(before.chains, number))) is not None
    }
    flags_before = [inode.flags for inode in before.inodes]
    inodes = {number: flags for number, flags in (state.inodes or {}).items() if flags != _item(flags_before, number)}
    stated = {number: sorted({*slots}) for number, slots in (state.behind or {}).items()}
    marks = {number: slots for number, slots in stated.items() if slots != _marks_in(before).get(number)}
    return records.State(clusters or UNSET, sorted(freed) or UNSET, chains or UNSET, inodes or UNSET, marks or UNSET)


def _marks_in(world: GivenWorld) -> dict[int, list[int]]:
    return {number: sorted({*(pfs.behind or ())}) for number, pfs in enumerate(world.pmps)}


def _item[Item](objects: Sequence[Item], number: int) -> Item | None:
    return objects[number] if number < len(objects) else None


def _change_of_chain(stated: records.ChainChange, before: records.ChainRecord | None) -> records.ChainChange | None:
    if before and structs.astuple(stated) == structs.astuple(before):
        return None
    old = structs.asdict(before) if before else {}
    new = {name: value for name, value in structs.asdict(stated).items() if value is not UNSET}
    size = max(INODE_BYTES, (old | new).get("bytes", 0))
    for fields in (old, new):
        if fields.get("data"):
            fields["data"] = maximal_runs(fields["data"], size)
    changed = {name: value for name, value in new.items() if value != old.get(name, UNSET)}
    return records.ChainChange(**changed) if changed or before is None else None


def maximal_runs(runs: records.Runs, size: int) -> records.Runs:
    """Return the one encoding of the first ``size`` bytes. Memory beyond a chain's size is no part of its state."""
    maximal = []
    for byte, equal_runs in groupby(runs, key=itemgetter(1)):
        if count := min(size, sum(count for count, _ in equal_runs)):
            maximal.append((count, byte))
            size -= count
    return maximal


def compare_states(before: GivenWorld, expected: records.State, got: records.State) -> None:
    """Compare the states to which two results of ``changes_in`` lead. Raise Diverged."""
    if expected == got:
        return
    if expected.freed != got.freed:
        raise Diverged("state.freed", expected.freed or [], got.freed or [])
    initial: dict[str, dict[int, Any]] = {
        "behind": _marks_in(before),  # first, because wrong marks also lead to a wrong vote
        "clusters": before.clusters,
        "chains": dict(enumerate(before.chains)),
        "inodes": {number: inode.flags for number, inode in enumerate(before.inodes)},
    }
    for kind, objects in initial.items():
        right, other = getattr(expected, kind) or {}, getattr(got, kind) or {}
        for number in sorted(right.keys() | other.keys()):
            old = plain(objects.get(number))
            results = (_overlaid(old, plain(changes.get(number))) for changes in (right, other))
            compare_values(f"state.{kind}[{number}]", *results)
    raise Diverged("state", plain(expected), plain(got))


def _overlaid(old: object, change: object) -> object:
    if isinstance(old, dict) and isinstance(change, dict):
        return old | change
    return old if change is None else change


def compare_values(path: str, expected: object, got: object) -> None:
    """Compare two values of the protocol. Raise Diverged with the path of the innermost part that differs."""
    if expected == got:
        return
    expected, got = plain(expected), plain(got)
    if isinstance(expected, dict) and isinstance(got, dict):
        for key in expected | got:
            compare_values(f"{path}.{key}", expected.get(key, UNSET), got.get(key, UNSET))
    elif isinstance(expected, list) and isinstance(got, list):
        if path.endswith(".data"):
            _compare_data(path, expected, got)
        elif len(expected) == len(got) and not path.startswith("state.behind"):  # marks are a set
            for index, pair in enumerate(zip(expected, got, strict=True)):
                compare_values(f"{path}[{index}]", *pair)
    raise Diverged(path, expected, got)


def _compare_data(path: str, expected: records.Runs, got: records.Runs) -> None:
    """Raise Diverged at the first byte that differs. Maximal runs differ where one begins or ends."""
    offset = 0
    for right, other in zip(expected, got, strict=False):
        if right != other:
            offset += min(right[0], other[0]) if right[1] == other[1] else 0
            break
        offset += right[0]
    compare_values(f"{path}[{offset}]", _byte_at(expected, offset), _byte_at(got, offset))


def _byte_at(runs: Iterable[tuple[int, int]], offset: int) -> int | None:
    for count, byte in runs:
        if offset < count:
            return byte
        offset -= count
    return None
