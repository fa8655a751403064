"""The steps in which the repairs of the vote make nothing worse in the reference. The real code needs more changes.

``python -m hammer2_proofs.upstream.vote advice`` derives the groups, and fails if one makes any input worse.

A *step* applies one group of ``GROUPS``. An input gets *worse* if a property fails on it that held before. The inputs
in ``HARMED`` are given by pfs_nmasters and a text that ``notation`` explains.
"""

from typing import Final

from hammer2_models.upstream.vote.calls import Call, Run
from hammer2_models.upstream.vote.notation import parse_call, parse_run

GROUPS: Final = (
    ("clear_flags",),
    (
        "wait_for_pending",
        "report_conflict",
        "missing_masters",
        "failed_masters",
        "sound_copies",
        "done_ends",
        "whole_version",
        "counted_masters",
        "top_key",
        "wildcard_match",
        "top_tid",
    ),
)


def _case(nmasters: int, text: str) -> Call | Run:
    return (parse_run if "collect" in text else parse_call)(text.split(), nmasters)


HARMED: Final = {
    "wait_for_pending": _case(3, "master master master 0:done 1:1 1:ended 1:done 2:ended 2:done collect"),
    "report_conflict": _case(1, "master 0:max collect 0:ended"),
    "missing_masters": _case(4, "master master master 0:1 2:1 collect 0:ended 1:1 2:ended 1:ended"),
    "failed_masters": _case(3, "master master master 0:done 1:ended 1:done 2:ended/EIO 2:done collect"),
    "sound_copies": _case(1, "master slave 0:1 1:1/EIO collect 0:1,key=max collect collect"),
    "done_ends": _case(3, "master master master 0:ended 1:ended 2:done collect"),
    "whole_version": _case(1, "master:1 master:2,error=EIO"),
    "counted_masters": _case(1, "master:1 master:pending"),
    "top_key": _case(2, "master master 1:1 collect 1:1,key=max 0:1 0:1,key=max collect 1:ended 0:ended collect"),
    "wildcard_match": _case(1, "master:1,key=1 master:1,key=1,keybits=1 key=max"),
    "top_tid": _case(1, "master:max,key=1 key=max"),
}
"""For each repair that does harm alone, an input that it makes worse than upstream."""
