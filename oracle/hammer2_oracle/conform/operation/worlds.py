"""Random worlds for the test cases of operations, and a chain layer whose values tell the nodes apart.

A port can pass the wrong member, field or number of bytes unnoticed wherever two values are equal. So every value that
the cluster layer only copies differs here between chains, and many keys and tids need all 64 bits.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from random import Random
from typing import Any, Final, NamedTuple

from hammer2_cluster.original.modifying import INODE_OP_FLAGS, INODE_U
from hammer2_cluster.original.objects import Blockref, Chain, ClusterItem
from hammer2_oracle.conform.operation.outages import ModelWithOutages
from hammer2_proofs.original.operations.chain_model import AFTER_A_FAILED_WRITE, Node, NodeSpec
from hammer2_proofs.original.operations.search import World
from hammer2_spec.vocabulary import (
    INODE_BYTES,
    KEY_MAX,
    MAXCLUSTER,
    OFF_MASK_RADIX,
    TID_MAX,
    BrefType,
    ChainFlag,
    Error,
    InodeFlag,
    OpFlag,
    PfsType,
)

NODE_COUNTS: Final = (1, 1, 2, 2, 2, 3, 3, 3, 3, 3, 4, 5, MAXCLUSTER)
TIDS: Final = (1, 5, 2**32, 2**63, 2**64 - 2)
KEYS: Final = (
    (0, 4, 8),
    (4, 8),
    (4, 2**32, 2**63),
    (2**63 - 8, 2**63 + 4, 2**63 + 12),
    (2**63, 2**63 + 4, 2**63 + 8),
    (KEY_MAX - 7, KEY_MAX - 1),
)
"""The keys of a directory. Their order changes if they are cut to 32 bits, signed, or rounded to doubles."""
DATA_BYTES: Final = (1024, 2048, 4096, 65536, 65536)
OTHER_TYPES: Final = (*[PfsType.SLAVE] * 3, PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE, PfsType.CACHE, PfsType.SUPROOT)
INITIAL_FLAGS: Final = (
    *(ChainFlag.MODIFIED, ChainFlag.ALLOCATED, ChainFlag.UNLINKED, ChainFlag.UPDATE),
    *(ChainFlag.ONFLUSH, ChainFlag.BMAPPED, ChainFlag.PFSBOUNDARY),
)
_INITIAL_MASK: Final = sum(INITIAL_FLAGS)
HARMLESS: Final = frozenset(
    {
        "key_next when found",
        "key_next when nothing is found",
        "parent when nothing is found",
        "data that is optional",
        "flush",
    }
)
"""The questions to the chain layer whose answers are all taken as normal, and not as faults."""


def some_of(random: Random, flags: Iterable[int]) -> int:
    """Combine a few of the flags."""
    return sum(flag for flag in flags if random.random() < 0.3)


def random_world(random: Random) -> World:
    """Draw a PFS whose nodes are alike, apart from a few differences."""
    holds_data = random.random() < 0.35
    usual = NodeSpec(
        tid=random.choice(TIDS),
        keys=random.choice(KEYS),
        keybits=random.randrange(2),
        element=BrefType.DATA if holds_data else BrefType.INODE,
        bytes=random.choice(DATA_BYTES) if holds_data else INODE_BYTES,
        indirect=random.random() < 0.45,
        embedded=not holds_data and random.random() < 0.4,
    )
    specs = [usual] * random.choice(NODE_COUNTS)
    for _ in range(random.randint(0, len(specs))):
        node = random.choice((0, random.randrange(len(specs))))  # an unusual first node moves the focus
        specs[node] = _with_a_difference(specs[node], random)
    if random.random() < 0.15:  # in the original, only a member that decides alone can give a cluster an error
        specs[random.randrange(len(specs))] = replace(usual, type=PfsType.SOFT_MASTER)
    elif random.random() < 0.1:  # members of several ranks compete for the focus
        specs = [replace(spec, type=random.choice((spec.type, *OTHER_TYPES))) for spec in specs]
    masters = sum(spec.type == PfsType.MASTER for spec in specs)
    [nmasters] = random.choices((masters, masters + 1, 1, None), weights=(16, 1, 2, 1))
    return World(tuple(specs), nmasters)


def _with_a_difference(spec: NodeSpec, random: Random) -> NodeSpec:
    if random.random() < 0.35:
        return replace(spec, type=random.choice(OTHER_TYPES))
    older = max(0, spec.tid - 1)
    differences: tuple[dict[str, Any], ...] = (
        {"tid": older},
        {"tid": min(TID_MAX, spec.tid + 1)},
        {"element_tid": older},
        {"keys": spec.keys[1:]},
        {"keys": spec.keys[:-1]},
        {"keys": spec.keys[::2]},
        {"keybits": 1 - spec.keybits},
        {"element": BrefType.DATA, "bytes": random.choice(DATA_BYTES), "embedded": False},
        {"indirect": not spec.indirect},
        {"root_error": Error.IO},
    )
    return replace(spec, **random.choice(differences))


class Faults(NamedTuple):
    """How often the chain layer gives another answer than the fault-free one."""

    rate: float = 0
    only: tuple[str, ...] = ()
    """The answers to give at that rate. If empty, all are allowed, and nodes may also be away or overtaken."""

    @property
    def rate_of_nodes(self) -> float:
        """The rate of the faults that affect a whole node."""
        return 0 if self.only else self.rate


NO_FAULTS: Final = Faults()


class Answers:
    """Chooses the chain layer's answers."""

    def __init__(self, random: Random, *, has_marks: bool = False) -> None:
        self._random = random
        self._has_marks = has_marks
        self.faults = NO_FAULTS

    def choose(self, question: str, answers: Sequence[str]) -> str:
        """Return one of the answers."""
        if question in AFTER_A_FAILED_WRITE:  # only the marks protect against a block that was never filled
            return self._random.choice(answers) if self._has_marks else answers[0]
        rate, only = self.faults
        is_faulty = self._random.random() < rate
        if question in HARMLESS or (is_faulty and not only):
            return self._random.choice(answers)
        named = [answer for answer in answers if answer in only]
        return named[0] if is_faulty and named else answers[0]


class VariedModel(ModelWithOutages):
    """The model of the chain layer, with random values wherever it leaves them open."""

    def __init__(self, world: World, answers: Answers, random: Random) -> None:
        self._random = random
        super().__init__(world.specs, world.nmasters, answers)
        self.lenient = True  # the original misuses the chain layer, and a faithful port does the same
        for inode in self.inodes:
            inode.vp = random.random() < 0.5
            inode.flags = some_of(random, (InodeFlag.MODIFIED, InodeFlag.RESIZED, InodeFlag.MTIME))
        for node in self.nodes:
            for chain in node.chains:
                self._vary(chain, node)

    def _vary(self, chain: Chain, node: Node) -> None:
        random, bref = self._random, chain.bref
        bref.methods, bref.copyid, bref.vradix = random.randbytes(3)
        bref.modify_tid = max(0, bref.mirror_tid - random.getrandbits(2))
        bref.data_off = random.getrandbits(64) & ~OFF_MASK_RADIX | chain.bytes.bit_length() - 1
        if bref.type == BrefType.INDIRECT and node.spec.keys:
            _fit(bref, node.spec.keys)
        if not chain.error:
            chain.flags = _INITIAL_MASK & random.getrandbits(32) & random.getrandbits(32)
        if chain.flags & ChainFlag.MODIFIED:
            chain.data = bytearray(self.stored(chain))

    def stored(self, chain: Chain) -> bytes:
        """Return a chain's data."""
        return with_distinct_ends(chain, super().stored(chain))

    def _search(self, parent: ClusterItem, key_next: int, beg: int, end: int, flags: int) -> tuple[Chain | None, int]:
        parent.cache_index = self._random.randrange(8)
        return super()._search(parent, key_next, beg, end, flags)


def with_distinct_ends(chain: Chain, stored: bytes) -> bytes:
    """Let both ends of a block table differ from its middle, so that a short copy shows."""
    data = bytearray(stored)
    if chain.bref.type == BrefType.INODE and not data[INODE_OP_FLAGS] & OpFlag.DIRECTDATA:
        data[INODE_U] = data[INODE_BYTES - 1] = 1 + chain.id % 255
    return bytes(data)


def _fit(table: Blockref, keys: Sequence[int]) -> None:
    """Give a block table the smallest range that holds the keys."""
    table.keybits = max(2, (keys[0] ^ keys[-1]).bit_length())
    table.key = keys[0] >> table.keybits << table.keybits
