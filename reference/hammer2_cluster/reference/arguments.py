"""Check the arguments of the reference cluster's calls, before they can change its state."""

import inspect
from collections.abc import Callable, Mapping, Sequence
from types import UnionType
from typing import Any, get_args, get_origin

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.reference.contents import MAX_DATA_BYTES
from hammer2_cluster.reference.disk import Phase
from hammer2_cluster.reference.links.engine import at_its_node
from hammer2_cluster.reference.operations import OPERATIONS, narrowed
from hammer2_cluster.storage.tree.inode_data import NAME_MAX, is_direct
from hammer2_cluster.storage.tree.insertion import KEY_SPACE_BITS
from hammer2_cluster.storage.tree.layout import MAX_RADIX, MIN_RADIX
from hammer2_spec.vocabulary import KEY_MAX, BrefType, ChainFlag


def check_number(name: str, value: object, least: int, most: int) -> None:
    """Raise TypeError or ValueError unless the value is an integer in the range."""
    if isinstance(value, bool) or not isinstance(value, int):
        raise TypeError(f"{name} must be an integer, not {value!r}")
    if not least <= value <= most:
        raise ValueError(f"{name} must be from {least} to {most}, not {value}")


def check_switches(**switches: object) -> None:
    """Raise TypeError unless each value is True or False."""
    for name, value in switches.items():
        if not isinstance(value, bool):
            raise TypeError(f"{name} must be True or False, not {value!r}")


def check_data(data: object) -> None:
    """Raise TypeError or ValueError unless the data fits into an inode."""
    if not isinstance(data, bytes | bytearray):
        raise TypeError(f"data must be bytes, not {type(data).__name__}")
    if len(data) > MAX_DATA_BYTES:
        raise ValueError(f"data has {len(data)} bytes, and a file holds at most {MAX_DATA_BYTES}")


def check_entry_name(name: object) -> None:
    """Raise TypeError or ValueError unless an inode can have this name."""
    if not isinstance(name, bytes):
        raise TypeError(f"a name must be bytes, not {type(name).__name__}")
    check_number("the length of a name", len(name), 1, NAME_MAX)
    if b"\0" in name:
        raise ValueError("a name cannot contain a zero byte")


def phase_named(name: str) -> Phase:
    """Return a phase, or raise a ValueError that lists all of them."""
    if name not in list(Phase):
        raise ValueError(f"during must be one of {', '.join(Phase)}; not {name!r}")
    return Phase(name)


def bind(
    operation: Callable[..., Any], on: Runner, arguments: Sequence[object], options: Mapping[str, object]
) -> inspect.BoundArguments:
    """Complete an operation's arguments with ``on`` and ``semantics``. Raises TypeError if they do not fit."""
    if operation not in (*OPERATIONS, narrowed):
        raise TypeError(f"{operation!r} is not a function of hammer2_cluster.reference.operations")
    signature = inspect.signature(operation)
    expected = [name for name in signature.parameters if name not in ("on", "semantics")]
    usage = f"{operation.__name__}({', '.join(expected)})"
    if "on" in signature.parameters:
        arguments = (on, *arguments)
    if "semantics" in signature.parameters:
        options = {**options, "semantics": on.semantics}
    try:
        bound = signature.bind(*arguments, **options)
    except TypeError as error:
        raise TypeError(f"{usage}: {error}") from None
    bound.apply_defaults()
    for name in expected:
        classes = _classes_in(signature.parameters[name].annotation)
        if not isinstance(bound.arguments[name], classes):
            raise TypeError(
                f"{usage}: {name} must be {classes[0].__name__}, not {type(bound.arguments[name]).__name__}"
            )
    _check_for_chain_layer(operation.__name__, bound.arguments)
    return bound


def _check_for_chain_layer(operation: str, arguments: Mapping[str, Any]) -> None:
    """Refuse arguments that the operations pass on unchecked, as in C, and that would corrupt a node."""
    if operation in ("set_chainflags", "clr_chainflags") and arguments["flags"] & ~ChainFlag.UNLINKED:
        raise ValueError(f"{operation} may change only UNLINKED here, because the chain layer owns the other flags")
    if operation == "narrowed" and arguments["prefer"] is not None:
        check_number("prefer", arguments["prefer"], 0, arguments["cluster"].nchains - 1)
    if operation == "resize":
        check_number("nradix", arguments["nradix"], MIN_RADIX, MAX_RADIX)
    if operation in ("lookup", "next"):
        for name in ("key_next", "key_beg", "key_end"):
            check_number(name, arguments[name], 0, KEY_MAX)
    if operation == "snapshot":
        check_entry_name(arguments["name"].encode("utf-8", "surrogateescape"))
    if operation == "create":
        _check_key_range(arguments["key"], arguments["keybits"])
        if arguments["supplied"] is None:
            _check_new_block(arguments["type"], arguments["bytes"])
    if operation == "rename" and arguments["key"] is not None:
        if len(arguments["key"]) != 2:
            raise ValueError(f"key must be (key, keybits), not {arguments['key']!r}")
        _check_key_range(*arguments["key"])
    if operation in ("create", "rename", "delete") and arguments["cparent"] is not None:
        _check_new_parent(arguments["cparent"])
    attached = arguments["cluster"] if operation == "rename" else arguments.get("supplied")
    if attached is not None:
        members = [chain for _, chain in attached.members()]
        if members and all(chain.parent is not None for chain in members):
            raise ValueError(f"{operation} attaches a cluster that has no parent; call delete first")
        below = {inner for chain in members for inner in at_its_node(chain).subtree()}
        parents = () if arguments["cparent"] is None else arguments["cparent"].members()
        if any(at_its_node(chain) in below for _, chain in parents):
            raise ValueError(f"{operation} cannot attach a cluster below itself")


def _check_key_range(key: int, keybits: int) -> None:
    check_number("key", key, 0, KEY_MAX)
    check_number("keybits", keybits, 0, KEY_SPACE_BITS)
    if key % (1 << keybits):
        raise ValueError(f"key must be a multiple of 2**keybits, which is {1 << keybits}, not {key}")


def _check_new_block(block_type: int, size: int) -> None:
    if block_type not in (BrefType.INODE, BrefType.INDIRECT, BrefType.DATA):
        raise ValueError(f"type must be INODE, INDIRECT or DATA, not {block_type!r}")
    if size not in (1 << radix for radix in range(MIN_RADIX, MAX_RADIX + 1)):
        raise ValueError(f"bytes must be a power of two from {1 << MIN_RADIX} to {1 << MAX_RADIX}, not {size}")


def _check_new_parent(cparent: Cluster) -> None:
    for _, chain in cparent.members():
        is_loaded_inode = chain.bref.type == BrefType.INODE and len(chain.data or b"") == chain.bytes
        if chain.bref.type == BrefType.DATA or (is_loaded_inode and is_direct(deref(chain.data))):
            raise ValueError("cparent holds data instead of a block table, so it cannot have elements")


def _classes_in(annotation: object) -> tuple[type, ...]:
    alternatives = get_args(annotation) if isinstance(annotation, UnionType) else (annotation,)
    return tuple(get_origin(alternative) or alternative for alternative in alternatives)
