"""The steps in which the repairs of the 2015 code make nothing worse in the reference.

``python -m hammer2_proofs.original.operations.advice`` derives the groups of resolve, and fails if a group does harm.

A repair can do harm without certain others. A *step* applies one group, in the order of ``GROUPS``. It makes nothing
worse if no property then fails on an input where it held before, so a port may stop after any step.
"""

from typing import Final

from hammer2_spec.semantics import RESOLVE_REPAIRS, Semantics

RESOLVE_GROUPS: Final = (
    ("honest_access",),
    ("no_focus_error",),
    ("fresh_focus", "sound_votes", "majority_tid"),
    ("ranked_roots",),
    ("ranked_soft",),
    ("no_pfs_root",),
)
THE_REST: Final = tuple(repair for repair in Semantics._fields if repair not in RESOLVE_REPAIRS)
"""A run of the operations stops at its first violation, which hides the later ones. Only a set of repairs under which
every rule holds is therefore known to make nothing worse, and this group is not split."""

GROUPS: Final = (*RESOLVE_GROUPS, THE_REST)
