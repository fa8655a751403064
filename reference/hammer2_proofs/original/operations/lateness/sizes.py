"""The sizes of the default and the deep search."""

from typing import Final

from hammer2_proofs.common.pieces import drawn_and_rest
from hammer2_proofs.original.operations.lateness.late_programs import BOUNDED_SCAN, RETRY
from hammer2_proofs.original.operations.lateness.late_run import Pace
from hammer2_proofs.original.operations.lateness.schedules import Faults, Size
from hammer2_proofs.original.operations.lateness.worlds import UNEVEN

ONE_OF_EACH_KIND: Final = (
    "three masters, the last lacks a key",
    "three masters, the last has a key too many",
    "three masters, the last is behind",
    "three masters, the last with older elements",
    "three masters with block tables of three tids",
    "three masters with embedded data",
    "three masters and a slave",
    "three masters and a soft master",
    "a soft slave and a soft master",
)
"""The uneven worlds of the default search."""

_UNEVEN_SIZES: Final = [Size(name, calls=2) for name in ONE_OF_EACH_KIND]
_ONE_FAULT: Final = Size("three masters", calls=2, faults=1)
_WITH_SLAVES: Final = Size(
    "four masters, and slaves behind and ahead",
    calls=2,
    faults=1,
    kinds=Faults.DISCONNECTS,
    only_masters=True,
    whole_clusters=True,
)
_SOFT_MASTERS: Final = Size("two soft masters", calls=1, faults=1, whole_clusters=True)
_FIVE_MASTERS: Final = Size("five masters with block tables", calls=1, faults=2, whole_clusters=True)
_FIVE_BAD_ANSWERS: Final = _FIVE_MASTERS._replace(kinds=Faults.BAD_ANSWERS)
_TWO_MASTERS: Final = Size("two masters", calls=1, faults=2, whole_clusters=True)  # every node may fail
_TWO_BAD_BLOCKS: Final = Size("three masters", calls=2, faults=2, kinds=Faults.BAD_ANSWERS, alike_faults=False)
_SCAN: Final = _TWO_BAD_BLOCKS._replace(name="three masters with three keys", program=BOUNDED_SCAN)
_RETRY: Final = Size("three masters", calls=1, faults=2, kinds=Faults.DISCONNECTS, program=RETRY)

DEFAULT: Final = (
    Size("three masters", calls=3, paces=tuple(Pace)),
    *_UNEVEN_SIZES,
    _TWO_MASTERS,
    _ONE_FAULT._replace(calls=1),
    *(_ONE_FAULT._replace(program=program) for program in ("create", "move after a modify", "with more references")),
    _ONE_FAULT._replace(program="edit the root"),
    Size("three masters", calls=1, faults=1, kinds=Faults.CANCELLATIONS, whole_clusters=True),
    Size("three masters of which none agree", calls=1, faults=1, kinds=Faults.DISCONNECTS),
    _WITH_SLAVES._replace(calls=1),
    *(_WITH_SLAVES._replace(program=program) for program in ("edit", "load")),
    _SOFT_MASTERS,
    _SOFT_MASTERS._replace(kinds=Faults.DISCONNECTS),
    Size("two soft masters, the last is behind", calls=2, program="load"),
    _FIVE_BAD_ANSWERS._replace(faults=1),
    _FIVE_BAD_ANSWERS._replace(program="create"),
    _TWO_BAD_BLOCKS._replace(program="look across the end of a block"),
    _SCAN,
    _SCAN._replace(calls=1, episodes=2),
    _RETRY,
)
SAMPLE: Final = (_TWO_MASTERS, *drawn_and_rest(_UNEVEN_SIZES, one_in=5)[0])
"""The sizes with which every search begins, and all that ``--quick`` searches."""
DEEP: Final = (
    *DEFAULT,
    _ONE_FAULT,
    _WITH_SLAVES,
    _FIVE_BAD_ANSWERS,
    _FIVE_MASTERS,
    _SCAN._replace(episodes=2),
    Size("three masters", calls=20, paces=tuple(Pace), shared_episodes=False),
    Size("three masters", calls=2, episodes=3),
    *(Size(name, calls=3) for name in UNEVEN),
    *(Size(name, calls=1, faults=1) for name in UNEVEN),
    Size("three masters", calls=3, faults=1, paces=tuple(Pace)),
    Size("three masters", calls=1, faults=2, alike_faults=False),
    Size("three masters", calls=1, faults=3, whole_clusters=True),
    Size("three masters with block tables of three tids", calls=2, faults=1, kinds=Faults.CANCELLATIONS),
    Size("four masters", calls=2, faults=1),
    Size("five masters, the first is behind", calls=2, faults=1, kinds=Faults.DISCONNECTS, whole_clusters=True),
    Size("five masters", calls=1, faults=2, alike_faults=False, whole_clusters=True),
    Size("five masters", calls=2, faults=2, kinds=Faults.DISCONNECTS, alike_faults=False, whole_clusters=True),
)
