"""Seeded programs on the reference cluster give the results of release 0.9.0, unless that result was wrong."""

import json
import lzma
from pathlib import Path

import pytest

from tests.released.reference_programs import RIGHT, SEEDS_OF_EDITS, SEEDS_OF_HISTORIES, edits, history

pytestmark = pytest.mark.slow
PINNED = json.loads(lzma.decompress((Path(__file__).parent / "32d4cb0" / "reference.json.xz").read_bytes()))

_WRITER = "(client 1: exclusive lock, held, 0)"
_SOFT_READER = "(client 0: shared lock, held (soft 2), 2)"
CORRECTED_HISTORIES = {
    # A soft lock outlived a planned crash of its node.
    14: (22, {"locks": (f"[{_SOFT_READER}]", "[]")}),
    51: (30, {"locks": (f"[{_WRITER}, {_SOFT_READER}]", f"[{_WRITER}]")}),
    # Links changed the error of the original.
    342: (22, {"result": ("'AttributeError'", "'NullDereference'")}),
}
"""By seed: the first step that differs, and each wrong part with its correction. The later steps depend on it."""
_REFUSED = ("ViolationError", RIGHT)
CORRECTED_EDITS = {
    # A snapshot between an edit and its modsync was refused.
    **dict.fromkeys([3, 15, 38, 40, 53, 64, 65, 90, 102, 110, 114, 129, 138], _REFUSED),
    # An edit counted as lost, although a later one in another buffer had replaced it.
    **dict.fromkeys([7, 98, 130, 433, 542], _REFUSED),
    # A late node was taken to lack an edit that a rename had copied.
    61: _REFUSED,
    # An edit that was taken back after a rename stayed on the other nodes.
    565: ("wrong data", "ViolationError"),
    657: ("wrong data", RIGHT),
}
"""By seed: the wrong result, and its correction."""


def first_difference(pinned, steps):
    for number, (old, new) in enumerate(zip(pinned, steps, strict=True)):
        if old != new:
            return number, {part: (old[part], new[part]) for part in old if old[part] != new[part]}
    return None


@pytest.mark.parametrize("seed", SEEDS_OF_HISTORIES)
def test_locks_failures_and_resyncs_keep_their_results(seed):
    assert first_difference(PINNED["histories"][str(seed)], history(seed)) == CORRECTED_HISTORIES.get(seed)


@pytest.mark.parametrize("seed", SEEDS_OF_EDITS)
def test_an_order_of_edits_keeps_its_result(seed):
    pinned = PINNED["edits"][str(seed)]
    assert (pinned, edits(seed)) == CORRECTED_EDITS.get(seed, (pinned, pinned))
