"""The clusters on which the programs run with late nodes."""

from dataclasses import replace
from typing import Final

from hammer2_proofs.original.operations.chain_model import NodeSpec
from hammer2_proofs.original.operations.programs import SLAVE, SOFT_MASTER, SOFT_SLAVE, WORLDS, M
from hammer2_proofs.original.operations.search import World
from hammer2_spec.vocabulary import BrefType

EVEN: Final = {
    "two masters": WORLDS["two masters"],
    "three masters": WORLDS["three masters"],
    "three masters with three keys": World((NodeSpec(keys=(1, 2, 3)),) * 3, 3),
    "four masters": World((M,) * 4, 4),
    "five masters": World((M,) * 5, 5),
    "five masters with block tables": World((NodeSpec(indirect=True),) * 5, 5),
}
UNEVEN: Final = {
    **{name: world for name, world in WORLDS.items() if name.startswith("three masters") and name not in EVEN},
    "five masters, the first is behind": World((replace(M, tid=4), M, M, M, M), 5),
    "four masters, and slaves behind and ahead": World((replace(SLAVE, tid=4), replace(SLAVE, tid=6), M, M, M, M), 4),
    "three masters of five": World((M,) * 3, 5),
    "three masters with block tables of three tids": World(
        tuple(NodeSpec(indirect=True, table_tid=tid) for tid in (1, 2, 3)), 3
    ),
    "three masters with embedded data": World((replace(M, embedded=True),) * 3, 3),
    "three masters with data blocks": World((replace(M, element=BrefType.DATA),) * 3, 3),
    "two masters and a cache": WORLDS["two masters and a cache"],
    "three masters and a soft master": World((M, M, M, SOFT_MASTER), 3),
    "a soft slave and three masters": World((SOFT_SLAVE, M, M, M), 3),
    "two soft masters": WORLDS["two soft masters"],
    "two soft masters, the last is behind": World((SOFT_MASTER, replace(SOFT_MASTER, tid=4)), 3),
    "a soft slave and a soft master": World((SOFT_SLAVE, SOFT_MASTER), 3),
}
"""Worlds whose nodes differ from each other, or from the plain masters."""
LATE_WORLDS: Final = EVEN | UNEVEN
