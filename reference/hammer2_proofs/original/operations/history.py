"""The rule across calls: a read returns the last accepted write, or a later refused one, and never goes back.

The expected values are in a plain dictionary. They come from the world and from the caller's arguments. This module
calls nothing in the implementation or the specification, and reads neither the PFS nor its marks.

A client of soft members and a client of the masters each have their own *side* of the filesystem. A cluster stays on
the side of the root from which it was found. Super-roots are separate devices, so the rule follows only a single one.
"""

from collections import Counter
from collections.abc import Callable, Hashable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from hammer2_cluster.original.objects import Chain, Cluster, Iocb
from hammer2_proofs.original.operations.chain_model import EDITED, Model, Node, inode_above
from hammer2_spec.vocabulary import BrefType, Lookup, PfsType

READS_THE_LAST_WRITE: Final = "A read returns the last accepted write, or a later refused one, and never goes back"
_ROOT: Final = "the root"


class Element(NamedTuple):
    """An inode or a block, which keeps its name when it gets another key."""

    side: int
    """The PfsType of the nodes that hold it."""
    name: str


def _keys(key: int, keybits: int) -> range:
    return range(key, key + 2**keybits)


class History:
    """The values that each element may have, given all calls of one client so far."""

    def __init__(self, model: Model, report: Callable[[str], None]) -> None:
        """report: gets the description of a wrong read."""
        self._model: Final = model
        self._report: Final = report
        self._values: Final[dict[tuple[Element, str], list[Any]]] = {}
        """For an element's keys, size and byte: the last value that was accepted or read, then later refused ones."""
        self._elements: Final[dict[Cluster, Element]] = {}
        self._names: Final[dict[Chain, str]] = {}
        self._found_at: Final[dict[Cluster, range]] = {}
        self._edits: Final[dict[Cluster, int]] = {}
        """The byte that the caller has stored through each cluster, until its modsync."""
        for node in model.nodes:
            self._names[node.root] = _ROOT
            self._names.update({chain: f"element {chain.bref.key}" for chain in node.elements()})

    # ---- the world

    def mount(self, root: Cluster, nodes: Sequence[Node]) -> None:
        """Note a cluster of these nodes' roots. A side begins with the values on a majority of its nodes."""
        types = [self._model.types[node.number] for node in nodes]
        precedence = PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE, PfsType.SUPROOT
        side = next((role for role in precedence if role in types), PfsType.MASTER)
        if side == PfsType.SUPROOT and len(self._model.nodes) > 1:
            return
        self._elements[root] = Element(side, _ROOT)
        if (Element(side, _ROOT), "size") in self._values:
            return
        holders = [node for node in self._model.nodes if self._model.types[node.number] == side]
        copies = Counter[tuple[str, str, Hashable]]()
        for node in holders:
            for chain in (node.root, *node.elements()):
                name = self._names[chain]
                copies[name, "size", chain.bytes] += 1
                copies[name, "byte", self._model.stored(chain)[EDITED]] += 1
                copies[name, "keys", None if chain is node.root else _keys(chain.bref.key, chain.bref.keybits)] += 1
        for (name, field, value), count in copies.items():
            if 2 * count > len(holders):
                self._values[Element(side, name), field] = [value]

    def unmount(self, side: int) -> None:
        """Stop following the clusters of a side."""
        for cluster in [cluster for cluster, element in self._elements.items() if element.side == side]:
            del self._elements[cluster]

    # ---- the calls

    def edited(self, cluster: Cluster, offset: int, byte: int) -> None:
        """Note an edit as the caller means it. The focus would not show one that the implementation has lost."""
        if offset == EDITED:
            self._edits[cluster] = byte

    def ends(self, operation: str, arguments: Mapping[str, Any], result: Any) -> None:  # noqa: ANN401 - any result
        """Note a write, or check a read."""
        given = arguments.get("cparent" if operation in ("lookup_init", "lookup", "next", "create") else "cluster")
        if given is None or (element := self._elements.get(given)) is None:
            return
        match operation:
            case "lock" | "resolve" | "rdata" | "modify" | "modify_ip":
                self._read_the_focus(given)
            case "copy" | "lookup_init" if result is not None:
                self._elements[result] = element
                self._read_the_focus(result)
            case "parent":
                self._read_the_focus(given)
                if result.focus and self._is_in_the_root(result.focus):
                    self._elements[result] = Element(element.side, _ROOT)
            case "lookup" | "next" if element.name == _ROOT and not arguments["flags"] & Lookup.MATCHIND:
                self._searched(element.side, arguments, result[0])
            case "modsync" if given in self._edits:
                self._wrote(element, "byte", self._edits.pop(given), result)
            case "resize":
                self._wrote(element, "size", 2 ** arguments["nradix"], result)
            case "delete":
                self._wrote(element, "keys", None, result)
            case "rename":
                self._attached(given, _keys(*arguments["key"]) if arguments["key"] else self._found_at[given], result)
            case "create" if element.name == _ROOT:
                self._created(element.side, arguments, *result)

    def loaded(self, cluster: Cluster, iocb: Iocb) -> None:
        """Check the data that a load of this cluster has delivered."""
        if iocb.chain is not None and cluster in self._elements:
            content: Any = iocb.dio or iocb.chain.data
            self._read(self._elements[cluster], iocb.chain, content)

    def _is_in_the_root(self, chain: Chain) -> bool:
        directory = inode_above(chain) if chain.bref.type == BrefType.INDIRECT else chain
        return directory is self._model.node_of(chain).root

    # ---- writes

    def _wrote(self, element: Element, field: str, value: object, error: int) -> None:
        if not error:
            self._values[element, field] = [value]
        elif (element, field) in self._values:
            self._values[element, field].append(value)

    def _attached(self, cluster: Cluster, keys: range, error: int) -> None:
        self._wrote(self._elements[cluster], "keys", keys, error)
        self._found_at[cluster] = keys

    def _created(self, side: int, arguments: Mapping[str, Any], error: int, cluster: Cluster | None) -> None:
        """A new element has no expected byte until its first edit."""
        keys = _keys(arguments["key"], arguments["keybits"])
        if (supplied := arguments["supplied"]) is not None:
            if supplied in self._elements:  # its side may be unmounted; a search that finds it is then reported
                self._attached(supplied, keys, error)
            return
        element = Element(side, f"new element {len(self._values)}")
        self._values[element, "keys"] = [None, keys] if error else [keys]
        self._values[element, "size"] = [arguments["bytes"]]
        if cluster is not None:
            self._elements[cluster], self._found_at[cluster] = element, keys
            for item in cluster.array:
                if item.chain is not None and not item.owes:
                    self._identify(item.chain, element)

    # ---- reads

    def _saw(self, element: Element, field: str, seen: str, fits: Callable[[Any], bool]) -> None:
        """Discard the values that are older than the first one which fits a read."""
        values = self._values[element, field]
        for age, value in enumerate(values):
            if fits(value):
                del values[:age]
                return
        expected = [value.start if isinstance(value, range) else value for value in values]
        self._report(
            f"{element.name} {seen}, but its {field.removesuffix('s')} must be {' or '.join(map(str, expected))}"
        )

    def _read_the_focus(self, cluster: Cluster) -> None:
        if not cluster.error and cluster.focus is not None:
            self._read(self._elements[cluster], cluster.focus, cluster.focus.data)

    def _identify(self, chain: Chain, element: Element) -> None:
        """A chain belongs to one element for good, so no result can give it another name."""
        if self._names.setdefault(chain, element.name) != element.name:
            self._report(f"node {chain.hmp} gives {self._names[chain]} in place of {element.name}")

    def _read(self, element: Element, chain: Chain, content: Sequence[int] | None) -> None:
        if chain.bref.type == BrefType.INDIRECT:
            return
        self._identify(chain, element)
        if (element, "size") in self._values:
            self._saw(element, "size", f"has {chain.bytes} bytes on node {chain.hmp}", lambda size: size == chain.bytes)
        if content is not None and (element, "byte") in self._values:
            byte = content[EDITED]
            self._saw(element, "byte", f"has the byte {byte} on node {chain.hmp}", lambda value: value == byte)

    def _searched(self, side: int, arguments: Mapping[str, Any], found: Cluster | None) -> None:
        """A search reads the element that it finds, and the absence of any other one before that."""
        if arguments["cparent"].error:
            return
        begin = self._found_at[arguments["cluster"]].stop if "cluster" in arguments else arguments["key_beg"]
        end = arguments["key_end"] + 1
        elements = [element for element, field in self._values if element.side == side and field == "keys"]

        def is_outside(keys: range | None) -> bool:
            return keys is None or max(begin, keys.start) >= min(end, keys.stop)

        if found is not None:
            self._found(elements, found)
            if is_outside(self._found_at[found]):
                self._report(f"a search of the keys {begin} to {end - 1} gives key {self._found_at[found].start}")
            end = self._found_at[found].start
        removed = {self._name_of(chain, elements) for chain in self._model.removed_by_others}
        for element in elements:
            if element.name not in removed:
                self._saw(element, "keys", "is not found", is_outside)

    def _name_of(self, chain: Chain, elements: Sequence[Element]) -> str | None:
        """An unread chain of a late or refused creation belongs to the newest element that may have its keys."""
        keys = _keys(chain.bref.key, chain.bref.keybits)
        newest = [element.name for element in elements if keys in self._values[element, "keys"]][-1:]
        return self._names.get(chain, *newest)

    def _found(self, elements: Sequence[Element], found: Cluster) -> None:
        chain = found.focus or next(item.chain for item in found.array if item.chain is not None and not item.owes)
        keys = self._found_at[found] = _keys(chain.bref.key, chain.bref.keybits)
        name = self._name_of(chain, elements)
        for element in elements:
            if element.name == name:
                self._elements[found] = element
                self._saw(element, "keys", f"is at key {keys.start} on node {chain.hmp}", lambda value: value == keys)
                self._read_the_focus(found)
                return
        self._report(f"node {chain.hmp} gives an element at key {keys.start}, where none was written")
