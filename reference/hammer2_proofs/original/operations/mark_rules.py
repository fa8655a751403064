"""The rules of the marks, checked against what the model's nodes really hold.

``history`` notices a missing mark only when a later read goes wrong. These rules notice it at the write.
"""

from collections.abc import Hashable, Iterator, Sequence
from typing import Final

from hammer2_cluster.original.objects import Chain
from hammer2_proofs.original.operations.chain_model import EDITED, ON_DISK, QUESTIONS, Answered, Model, Node
from hammer2_spec.vocabulary import BrefType, ChainFlag, PfsType

ALIKE: Final = "All unmarked nodes have taken the same writes"
UNDAMAGED: Final = "A node whose write has failed is marked"
ONLY_WRITES: Final = "Only a call that changes a node marks any, and no call removes a mark"
WRITERS_STAY: Final = "A write marks no sound master that took part in it"
ONE_TID: Final = "If an insertion has added a block on one unmarked node, the directory has changed on all"
NOT_IN_VAIN: Final = "A delete that reaches too few masters to succeed marks no node"

_GROUPS: Final = ((PfsType.MASTER, PfsType.SLAVE), (PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE))
_OF_DATA: Final = ("modify", "modify_ip", "modsync", "resize")
_OF_ENTRIES: Final = ("create", "rename", "delete")


def _has_a_modified_table(node: Node) -> bool:
    tables = [node.root, *(chain for chain in node.chains if chain.bref.type == BrefType.INDIRECT)]
    return any(chain.flags & ChainFlag.MODIFIED for chain in tables)


class MarkRules:
    """Follows the marks and the nodes of one run."""

    def __init__(self, model: Model, in_directories: bool) -> None:
        """in_directories: whether ONE_TID and NOT_IN_VAIN apply."""
        self._model: Final = model
        self._in_directories: Final = in_directories
        self._old_chains: Final = {chain for node in model.nodes for chain in node.chains}
        self._first: Final = {chain: self._state(chain) for chain in self._old_chains}
        self._marks_before = self._marks()
        self._entries_before = self._entries()

    def _marks(self) -> frozenset[int]:
        return frozenset(() if self._model.pfs is None else self._model.pfs.behind)

    def _entries(self) -> set[tuple[Chain, int]]:
        attached = [chain for chain in self._model.chains if chain.parent is not None]
        return {(chain, chain.bref.key) for chain in attached if chain.bref.type != BrefType.INDIRECT}

    def _state(self, chain: Chain) -> tuple[int, int, int] | None:
        """Return the key, the size and the edited byte of an attached chain."""
        if chain.parent is None:
            return None
        byte = 0 if chain.flags & ChainFlag.INITIAL else (chain.data or self._model.stored(chain))[EDITED]
        if byte == ON_DISK and chain not in self._old_chains:
            byte = 0  # the model fills a new chain with either, and the released cases of conform keep that
        return -1 if chain is self._model.node_of(chain).root else chain.bref.key, chain.bytes, byte

    def _key(self, chain: Chain) -> int:
        """Return the key of an element. A detached one has its first key, whatever an undone move has left in it."""
        first = self._first.get(chain)
        return first[0] if first and chain.parent is None else chain.bref.key

    def _writes_on(self, node: Node) -> set[Hashable]:
        """Return the first and the present state of each changed element, unless another client has removed it."""
        removed = {chain.bref.key for chain in self._model.removed_by_others}
        return {
            (self._first.get(chain), self._state(chain))
            for chain in node.chains
            if chain.bref.type != BrefType.INDIRECT and chain.pmp is self._model.pfs
            if self._key(chain) not in removed and self._first.get(chain) != self._state(chain)
        }

    def of_the_nodes(self) -> Iterator[tuple[str, str]]:
        """Yield each broken rule with a detail. No node may be late, and no edit may await its modsync."""
        model, marks = self._model, self._marks()
        damaged = {
            chain.hmp for chain in model.unwritten if chain.pmp is model.pfs and chain.flags & ChainFlag.MODIFIED
        }
        for roles in _GROUPS:
            nodes = [node for node in model.nodes if model.types[node.number] in roles and node.number not in marks]
            writes = [self._writes_on(node) for node in nodes]
            is_split = self._in_directories and any(node.number in model.split for node in nodes)
            for node, own in zip(nodes, writes, strict=True):
                if is_split and not (own or node.number in model.split or _has_a_modified_table(node)):
                    yield ONE_TID, f"node {node.number}"
                if node.number in damaged:
                    yield UNDAMAGED, f"node {node.number}"
                if own != writes[0]:
                    yield ALIKE, f"nodes {nodes[0].number} and {node.number} differ"

    def _is_in_vain(self, answers: Sequence[Answered]) -> bool:
        """A member whose error-free parent is not its own counts as failing during the call."""
        model = self._model
        asked = {node for node, _, _ in answers}
        mismatches = [note[-1] for note in model.notes if note[0] == "parent mismatch"]
        is_foreseeable = not any(isinstance(against, Chain) and not against.error for against in mismatches)
        are_masters = all(model.types[node] == PfsType.MASTER for node in asked)
        return is_foreseeable and are_masters and 2 * len(asked) <= model.nmasters

    def before_a_call(self, operation: str) -> None:
        """Note the state for ``of_a_call``."""
        self._marks_before = self._marks()
        if operation in _OF_ENTRIES:
            self._entries_before = self._entries()

    def of_a_call(self, operation: str, answers: Sequence[Answered]) -> Iterator[tuple[str, str]]:
        """Yield the rules that a call of the sequential runner has broken. answers: those of the chain layer."""
        added = self._marks() - self._marks_before
        has_changed_a_node = any(question == "modify" for _, question, _ in answers) or operation in _OF_DATA
        if added and operation in _OF_ENTRIES:
            has_failed = any(answer.startswith("write error") for _, _, answer in answers)
            has_changed_a_node |= has_failed or self._entries() != self._entries_before
        if self._marks_before - self._marks() or (added and not has_changed_a_node):
            yield ONLY_WRITES, f"{sorted(self._marks_before)} became {sorted(self._marks())}"
        if self._in_directories and operation == "delete" and added and self._is_in_vain(answers):
            yield NOT_IN_VAIN, f"it has marked {sorted(added)}"
        faulty = {node for node, question, answer in answers if answer != QUESTIONS[question][0]}
        for node in added.intersection(node for node, _, _ in answers) - faulty:
            yield WRITERS_STAY, f"node {node}"
        if operation in _OF_DATA + _OF_ENTRIES:
            yield from self.of_the_nodes()
