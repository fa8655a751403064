"""The evidence from the real code for the modelled findings of upstream, and for their repairs.

The *slave set* and the *master set* are sets of edits of the C code, which ``changes`` lists. The *three patches*
repair S02, S18 and S19; "step 3" is the last. ``filled`` replaces a name in braces by a figure from the recorded runs,
such as "46 of 100".
"""

from typing import Final

from hammer2_models.upstream.sync.repairs import OF_THE_VOTE
from hammer2_oracle.findings.entry import Evidence
from hammer2_oracle.findings.real.defects import INDEPENDENT_OF_STAND_INS
from hammer2_oracle.findings.real.figures import filled

# The findings that were reproduced, and need no further remark.
_PLAIN: Final = ("S01", "S03", "S06", "S08", "S09", "S11", "S18", "Q01", "Q02", "Q03", "Q05")
IN_USERLAND: Final = dict.fromkeys(_PLAIN, "Reproduced.") | {
    "R01": "Reproduced. With the patches of S02, S18 and S19, "
    "{mounted_patched} histories left an exact replica of a mounted PFS. "
    "Further syncs, a read or an fsync did not save a copied file, but a chmod did. See the `real-disk` records and "
    f"the image sets `unflushed` and `grow-mounted`. {INDEPENDENT_OF_STAND_INS}",
    "S02": "Reproduced. See the image sets `grow` and `grow-lz4`.",
    "S04": "Reproduced. See the image set `flush-in-pass`.",
    "S17": "Reproduced, at a later child than the fifth. See the record `fifth-child`.",
    "S19": "Reproduced, also after step 3. See the record `full-step3`.",
}
"""The findings that were tried on the whole filesystem. Each of them showed."""

VOTE_RESULT: Final = (
    "On the real code in userland, all repairs of the vote were tried together. With writes, two masters were then "
    "right in {two_write_vote} runs, but three healthy masters in only {three_write_vote}, and one hang became wrong "
    "data without an error."
)
_STOP_ON_ERROR: Final = "On the real code in userland, the slave set has it as a part of `stop_on_error`."
_THREAD_ONLY: Final = "The slave set, which ran on the real code, instead keeps writes from a slave (`thread_only`)."
# For each switch of the model, how it was tried on the real code.
OF_REPAIRS: Final = dict.fromkeys(OF_THE_VOTE, VOTE_RESULT) | {
    "deep_flush": "On the real code in userland, it is a part of the slave set, which was exact in {slave_set} "
    "histories. The master set has `queue` instead, which can hang an unmount.",
    "resize": "On the real code in userland, it cures the example if the PFS is not mounted; otherwise R01 loses the "
    "copy. It is a part of the slave set and of the master set.",
    "scan_inodes_only": "On the real code in userland, it ran as a part of the three patches and of the master set.",
    "avoid_panics": "On the real code in userland, {full_crash} histories with refused allocations still crashed "
    "after step 3. With the slave set, which adds `stop_on_error`, {full_after} were exact.",
    "check_changes": _STOP_ON_ERROR,
    "drop_stack": _STOP_ON_ERROR,
    "stamp_last": "On the real code in userland, only the create with the tid 0 was tried, in the slave set's "
    "`own_tids`.",
    "skip_stale": _THREAD_ONLY,
    "hold_writes": _THREAD_ONLY,
    "quiet_flush": "The slave set, which ran on the real code, instead lets no flush raise a slave's tids "
    "(`own_tids`), and keeps syncs out of a pass (`exclude_sync`).",
}


def of_modelled(number: str, repair: str, linux_port: str = "") -> Evidence:
    """Return the evidence for a finding that has a counterexample, given its id, its switch and the port's report."""
    on_the_real_code = filled(OF_REPAIRS.get(repair, "It was not tried on the real code."))
    return Evidence(
        userland=filled(IN_USERLAND.get(number, "")),
        kernel=linux_port,
        repair=f"Checked in the reference. {on_the_real_code}",
    )
