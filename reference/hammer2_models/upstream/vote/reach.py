"""The findings that the real callers reach. ``python -m hammer2_proofs.upstream.vote callers`` computes this table.

A *caller* is a kind of kernel operation that uses the vote. A run lists the nodes and then the events, in the words of
``notation``: node 0 feeds a chain at tid 2 (``0:2``), feeds its end mark (``0:ended``), and leaves (``0:done``).
"""

from itertools import groupby
from typing import Final, NamedTuple

from hammer2_models.upstream.vote.callers import Effect, mounted_count
from hammer2_models.upstream.vote.calls import Run
from hammer2_models.upstream.vote.notation import parse_run


class Reach(NamedTuple):
    """An effect of a finding on a caller, with the run that shows it with the fewest faults."""

    caller: str
    effect: Effect
    healthy: bool
    """No node is faulty or missing."""
    run: Run


# The columns are the finding, the caller, the effect, whether all nodes are healthy, pfs_nmasters and the run.
_ROWS: Final = (
    (
        "Q01",
        "scan",
        Effect.LOST,
        True,
        2,
        "master master 0:2 0:ended/ENOENT 0:done collect 1:2 1:ended/ENOENT 1:done collect",
    ),
    ("Q01", "lookup", Effect.HANG, True, 2, "master master 0:2 0:done collect 1:2 1:done collect"),
    (
        "Q01",
        "scan",
        Effect.CONFLICT,
        False,
        2,
        "master master 0:2 0:ended/ENOENT 0:done collect 1:2,error=2 1:ended/ENOENT 1:done collect",
    ),
    ("Q06", "scan", Effect.HANG, True, 2, "master master 0:done 1:2 1:ended/ENOENT 1:done collect"),
    ("Q06", "lookup", Effect.HANG, True, 2, "master master 1:done 0:2 0:done collect"),
    ("Q06", "write", Effect.HANG, True, 2, "master master 1:done 0:ended 0:done collect"),
    (
        "Q06",
        "scan",
        Effect.CONFLICT,
        False,
        3,
        "master master master 0:done 1:2 1:ended/ENOENT 1:done 2:1 2:ended/ENOENT 2:done collect",
    ),
    (
        "Q06",
        "scan",
        Effect.FALSE_END,
        False,
        3,
        "master master master 0:done 1:2 1:ended/ENOENT 1:done 2:ended/EIO 2:done collect",
    ),
    (
        "Q06",
        "lookup",
        Effect.FALSE_END,
        False,
        3,
        "master master master 0:done 1:ended/ENOENT 1:done 2:ended/EIO 2:done collect",
    ),
    ("Q03", "write", Effect.FALSE_SUCCESS, False, 3, "master 0:ended 0:done collect"),
    ("Q03", "scan", Effect.FALSE_END, False, 3, "master 0:2 0:ended/ENOENT 0:done collect"),
    ("Q03", "lookup", Effect.FALSE_END, False, 3, "master collect 0:2 0:done"),
    ("Q03", "lookup", Effect.HANG, False, 3, "master master 0:ended/ENOENT 0:done 1:2,error=2 1:done collect"),
    (
        "Q04",
        "scan",
        Effect.LOST,
        False,
        2,
        "master master 0:2 0:ended/ENOENT 0:done collect 1:2 1:ended/EIO 1:done collect",
    ),
    ("Q04", "scan", Effect.FALSE_END, False, 2, "master master 0:2 0:ended/ENOENT 0:done 1:ended/EIO 1:done collect"),
    ("Q04", "lookup", Effect.FALSE_END, False, 2, "master master 0:ended/ENOENT 0:done 1:ended/EIO 1:done collect"),
    ("Q04", "lookup", Effect.HANG, False, 2, "master master 0:ended/EIO 0:done 1:2,error=2 1:done collect"),
    (
        "Q04",
        "scan",
        Effect.FAILURE,
        False,
        3,
        "master master master 0:ended/EIO 0:done 1:2 1:ended/ENOENT 1:done collect 2:2 2:ended/ENOENT 2:done",
    ),
    (
        "Q04",
        "write",
        Effect.FAILURE,
        False,
        3,
        "master master master 0:ended 0:done 1:ended 1:done 2:ended/EIO 2:done collect",
    ),
    (
        "Q02",
        "scan",
        Effect.CONFLICT,
        False,
        2,
        "master master 0:2 0:ended/ENOENT 0:done 1:1 1:ended/ENOENT 1:done collect",
    ),
    ("Q02", "lookup", Effect.HANG, False, 2, "master master 0:2 0:done 1:1 1:done collect"),
    (
        "Q05",
        "scan",
        Effect.FAILURE,
        False,
        1,
        "master slave 0:2 0:ended/ENOENT 0:done 1:2,error=2 1:ended/ENOENT 1:done collect",
    ),
    ("Q05", "lookup", Effect.FAILURE, False, 1, "master slave 0:2 0:done 1:2,error=2 1:done collect"),
)
REACHED: Final = {
    number: tuple(
        Reach(caller, effect, healthy, parse_run(text.split(), nmasters))
        for _, caller, effect, healthy, nmasters, text in rows
    )
    for number, rows in groupby(_ROWS, key=lambda row: row[0])
}
"""Ranked: first the findings that need no fault, then by the most severe effect."""

NOT_REACHED: Final = {
    "Q07": "It needs copies with equal tids and different layouts. Only another defect, such as S02, makes them.",
    "Q08": "It needs a direct caller of check, and there is none. Through collect the result is EIO, which is right.",
    "Q09": "Mounting already raises pfs_nmasters to the number of visible masters.",
    "Q10": "No caller tests these flags.",
    "Q11": "It needs an entry with the key 2^64-1.",
    "Q12": "It needs a direct caller of check, and there is none.",
    "Q13": "It needs the tid 2^64-1, which a counter does not reach.",
}

MASTERS_OF_THE_PFS: Final = 3
LONE_MASTER: Final = parse_run(["master", "0:ended", "0:done", "collect"], mounted_count(stored=0, visible=1))
"""A write to one of three masters that is mounted alone. It succeeds, with or without the repairs."""
