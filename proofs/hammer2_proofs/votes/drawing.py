"""Show the arguments and the result of a call of the plain port, as a table of slots and a few rows."""

from collections.abc import Iterator, Mapping
from enum import IntEnum
from typing import Any, Final

from hammer2_proofs.votes.theorems import owner
from hammer2_spec.vocabulary import CHAIN_DAMAGED, INODE_BYTES, BrefType, ClusterFlag, Error, PfsType

WIDTH: Final = 10


def call(function: str, arguments: Mapping[str, Any]) -> list[str]:
    """Return the lines that show a call. A field that they leave out is 0."""
    lines: list[str] = []
    written = []
    for name, value in arguments.items():
        if hasattr(value, "nchains"):
            lines += _cluster(value)
            written.append("cluster")
            continue
        if hasattr(value, "types"):
            lines += _table(_nodes(value, len(value.types)))
        elif hasattr(value, "bref") or isinstance(value, bytearray):
            lines.append(row(name, value))
        else:
            written.append(f"{name}={_flags(value) if name == 'access' else _text(value)}")
            continue
        written.append(name)
    return [*lines, row("call", f"{function}({', '.join(written)})")]


def row(label: str, value: Any) -> str:
    """Return the line that shows one value."""
    return f"{label:{WIDTH - 1}} {_text(value)}"


def _text(value: Any) -> str:
    if all(hasattr(value, name) for name in ("focus", "error", "flags")):
        return f"focus {value.focus}, error {_named(Error, value.error)}, flags {_flags(value.flags)}"
    if hasattr(value, "bref"):
        return _chain(value)
    if isinstance(value, bytearray) or (isinstance(value, tuple) and len(value) == INODE_BYTES):
        return ", ".join(f"{byte:#04x} at {offset:#x}" for offset, byte in enumerate(value) if byte) or "zeros"
    if isinstance(value, set):
        return f"{{{', '.join(sorted(map(str, value)))}}}"
    return hex(value) if isinstance(value, int) and value > 0xFFFF else str(value)


def _cluster(cluster: Any) -> Iterator[str]:
    pfs = cluster.pmp
    count = max(cluster.nchains, 0 if pfs is None else len(pfs.types))
    chains = [item.chain for item in cluster.array[: cluster.nchains]]
    chains += [None] * (count - len(chains))
    rows = {"slot": [*map(str, range(count))]} if pfs is None else _nodes(pfs, count)
    rows["tid"] = ["absent" if chain is None else _text(owner(chain).bref.mirror_tid) for chain in chains]
    rows["error"] = [_named(Error, chain.error) if chain and chain.error else "" for chain in chains]
    rows["damaged"] = ["yes" if chain and owner(chain).flags & CHAIN_DAMAGED else "" for chain in chains]
    rows["details"] = ["" if chain is None else _details(chain) for chain in chains]
    yield from _table(rows)
    if pfs is None:
        yield row("pmp", "None, so each member is a super-root")
    else:
        yield row("nmasters", pfs.nmasters)
    if cluster.nchains != count or len(cluster.array) != count:
        yield row("nchains", f"{cluster.nchains} of {len(cluster.array)}")
    if cluster.focus is not None or cluster.error or cluster.flags:
        yield row("before", cluster)


def _nodes(pfs: Any, count: int) -> dict[str, list[str]]:
    return {
        "slot": [*map(str, range(count))],
        "role": [_named(PfsType, role).lower() for role in pfs.types] + [""] * (count - len(pfs.types)),
        "marked": ["yes" if slot in pfs.behind else "" for slot in range(count)],
    }


def _table(rows: Mapping[str, list[str]]) -> list[str]:
    widths = [max(map(len, column)) + 2 for column in zip(*rows.values(), strict=True)]
    used = {label: cells for label, cells in rows.items() if any(cells)}
    lines = [
        f"{label:{WIDTH}}{''.join(map(str.ljust, cells, widths, strict=True))}".rstrip()
        for label, cells in used.items()
    ]
    return lines or [row("slot", "none")]


def _details(chain: Any) -> str:
    """Describe the fields of a member that a right vote ignores."""
    is_indirect = chain.bref.type == BrefType.INDIRECT
    ignored = {
        "type": chain.bref.type != BrefType.INODE and _named(BrefType, chain.bref.type),
        "own tid": is_indirect and str(chain.bref.mirror_tid),
        "flags": (flags := chain.flags if is_indirect else chain.flags & ~CHAIN_DAMAGED) and hex(flags),
        "key": chain.bref.key,
        "keybits": chain.bref.keybits,
        "bytes": chain.bytes,
    }
    return ", ".join(f"{name} {value}" for name, value in ignored.items() if value)


def _chain(chain: Any) -> str:
    bref = chain.bref
    fields = {
        "keybits": bref.keybits,
        "bytes": chain.bytes,
        "error": chain.error,
        "flags": chain.flags and hex(chain.flags),
    }
    others = "".join(f", {name} {value}" for name, value in fields.items() if value)
    above = "" if chain.parent is None else f"; its parent: {_chain(chain.parent)}"
    return f"{_named(BrefType, bref.type)} with key {bref.key}, tid {bref.mirror_tid}{others}{above}"


def _named(names: type[IntEnum], number: int | None) -> str:
    if not isinstance(number, int):
        return str(number)
    is_named = number in set(names) and (number or names is not Error)
    return names(number).name if is_named else str(int(number))


def _flags(flags: int | None) -> str:
    if not isinstance(flags, int):
        return str(flags)
    return " ".join([f"{flags:#x}", *(flag.name for flag in ClusterFlag if flags & flag)])
