"""The figures that the findings and the manual quote. A text names one in braces, and ``filled`` computes it.

Each figure is counted from the recorded runs of the real code in data/real/outcomes, so the texts cannot drift from the
data. An ``Experiment`` selects runs by file and configuration. A ``Figure`` keeps those with one set of changes to the
C code, and counts the given outcomes, by default the right ones.
"""

from typing import Final

from hammer2_oracle.findings.real.changes import FOUR_MORE, MASTER_SET, SLAVE_SET, TEN, THREE_PATCHES, UPSTREAM, VOTE
from hammer2_oracle.findings.real.outcomes import Experiment, Figure


def with_slaves(configuration: str) -> Experiment:
    """Select histories of a master with slaves, under writes or faults."""
    return Experiment("harm.jsonl.xz", configuration)


def with_masters(configuration: str) -> Experiment:
    """Select histories of masters without slaves."""
    return Experiment("vote.jsonl.xz", configuration)


def _power_loss(circumstances: str) -> Experiment:
    return Experiment("cut.jsonl.xz", f"power loss after a sync{circumstances}")


HARSH: Final = "live writes during passes, harsh"
MOUNTED: Final = Experiment("quiescent.jsonl.xz", "quiescent, mounted")
NOT_MOUNTED: Final = Experiment("quiescent.jsonl.xz", "quiescent, not mounted")
UNMOUNTS: Final = Experiment("unmount.jsonl.xz", "unmount during a pass")
_FINAL: Final = Experiment(
    "final.jsonl.xz", "quiescent, a sync in every copy", HARSH, f"{HARSH}, two slaves", f"{HARSH}, 1200 more files"
)
_BETWEEN_HEADERS: Final = Experiment("final.jsonl.xz", "power loss between the two headers after live writes")
_FIRST_COPY: Final = Experiment("leave-one-out.jsonl.xz", "first copy of as many empty files as the seed")
_PROMOTED: Final = Experiment("promote.jsonl.xz", "replica written alone, copied while not mounted")
_SINGLE: Final = Experiment("single.jsonl.xz", "single node")
_SINGLE_HEALTHY: Final = Experiment("single.jsonl.xz", "single node", "single node, wide directory")
_SINGLE_FAULTY: Final = Experiment("single.jsonl.xz", "single node, damage and refused operations")
_SINGLE_ALL: Final = Experiment("single.jsonl.xz", *_SINGLE_HEALTHY.configurations, *_SINGLE_FAULTY.configurations)
_TWINS: Final = Experiment("twins.jsonl.xz", "two masters written, second made by the thread")
_CLONES: Final = Experiment("twins.jsonl.xz", "two masters written, second a byte copy")
_IDLE: Final = with_slaves("live writes, current slave, idle thread")
_FULL: Final = with_slaves("allocations refused for a while")
_LACKING: Final = with_slaves("two slaves lack one file")
_UNMOUNT: Final = with_slaves("unmount during a pass")
_CUT: Final = _power_loss(" that meets a pass, harsh")
_TWO_READ: Final = with_masters("2 masters, healthy, read, threads running")
_TWO_WRITE: Final = with_masters("2 masters, healthy, write, threads running")
_THREE_WRITE: Final = with_masters("3 masters, healthy, write, threads running")
_BEHIND_READ: Final = with_masters("3 masters, one behind, read, threads held")
_CATCH_UP: Final = with_masters("3 masters, one behind, resync, threads running")

_FALLEN: Final = ("right, root tid below a descendant",)
_TORN: Final = ("master torn",)
_SILENTLY_WRONG: Final = ("files wrong, root tid equal",)

FIGURES: Final = {
    # One node.
    "single_right": Figure(_SINGLE_HEALTHY, UPSTREAM, ("right", *_FALLEN)),
    "single_fallen": Figure(_SINGLE, UPSTREAM, _FALLEN),
    "single_fallen_after": Figure(_SINGLE, SLAVE_SET, _FALLEN),
    "single_unharmed": Figure(_SINGLE_ALL, SLAVE_SET, ("right", "as upstream")),
    "single_other_codes": Figure(_SINGLE_FAULTY, VOTE, ("differs",)),
    # A master with slaves.
    "mounted_upstream": Figure(MOUNTED, UPSTREAM),
    "mounted_patched": Figure(MOUNTED, THREE_PATCHES),
    "not_mounted_upstream": Figure(NOT_MOUNTED, UPSTREAM),
    "slave_set": Figure(_FINAL, SLAVE_SET),
    "ten": Figure(Experiment("final.jsonl.xz", HARSH), TEN),
    "between_headers": Figure(_BETWEEN_HEADERS, SLAVE_SET, ("metadata differs", *_SILENTLY_WRONG)),
    "damaged_slave": Figure(with_slaves("one damaged block on the slave"), SLAVE_SET),
    "full_crash": Figure(_FULL, THREE_PATCHES, ("crash chain.c:2766",)),
    "full_after": Figure(_FULL, SLAVE_SET),
    "range_panic": Figure(MOUNTED, UPSTREAM, ("panic chain.c:362",)),
    "first_copy_without": Figure(_FIRST_COPY, TEN - {"range"}),
    "first_copy_with": Figure(_FIRST_COPY, TEN),
    "became_master": Figure(_IDLE, FOUR_MORE, ("slave became master",)),
    "became_master_after": Figure(_IDLE, FOUR_MORE | {"keep_type"}, ("slave became master",)),
    "missed_writes": Figure(_IDLE, FOUR_MORE | {"keep_type"}, _SILENTLY_WRONG),
    "wait_all_idle": Figure(_IDLE, frozenset({"keep_type", "wait_all"})),
    "run_late": Figure(_IDLE, FOUR_MORE | {"keep_type", "run_late"}),
    "wait_all_busy": Figure(with_slaves("live writes during passes"), FOUR_MORE | {"keep_type", "wait_all", "hold"}),
    "stuck": Figure(_LACKING, FOUR_MORE, ("thread stuck",)),
    "stuck_hold": Figure(_LACKING, FOUR_MORE | {"hold"}, ("thread stuck",)),
    "stuck_no_lock": Figure(_LACKING, FOUR_MORE | {"no_lock"}, ("thread stuck",)),
    "hang_hold": Figure(with_slaves("two slaves"), FOUR_MORE | {"hold"}, ("hang in sync", "hang in detach")),
    "promoted": Figure(_PROMOTED, FOUR_MORE, ("counter low, operation failed", "counter low, panic inode.c:1145")),
    "promoted_after": Figure(_PROMOTED, FOUR_MORE | {"inum"}),
    "unmount_fails": Figure(_UNMOUNT, THREE_PATCHES, ("hang in detach", "panic admin.c:262")),
    "unmount_after": Figure(_UNMOUNT, SLAVE_SET),
    "unmount_freeze": Figure(UNMOUNTS, FOUR_MORE | {"freeze"}, _SILENTLY_WRONG),
    "torn_harsh": Figure(_CUT, UPSTREAM, _TORN),
    "torn_random": Figure(_power_loss(" that meets a pass, random"), UPSTREAM, _TORN),
    "torn_idle": Figure(_power_loss(", idle thread"), UPSTREAM, _TORN),
    "torn_single": Figure(_power_loss(", single node"), UPSTREAM, _TORN),
    "torn_held_written": Figure(_power_loss(" that meets a pass, harsh, held buffers written too"), UPSTREAM, _TORN),
    "torn_part": Figure(_CUT, SLAVE_SET - {"exclude_sync"}, _TORN),
    "torn_after": Figure(_CUT, SLAVE_SET, _TORN),
    # Two masters.
    "two_read_upstream": Figure(_TWO_READ, UPSTREAM),
    "two_read_short": Figure(_TWO_READ, UPSTREAM, ("short listing",)),
    "two_read_vote": Figure(_TWO_READ, VOTE),
    "two_write_upstream": Figure(_TWO_WRITE, UPSTREAM),
    "two_write_vote": Figure(_TWO_WRITE, VOTE),
    "two_write_set": Figure(_TWO_WRITE, MASTER_SET),
    "twins_differ": Figure(_TWINS, VOTE, ("root tids differ",)),
    "clones_differ": Figure(_CLONES, VOTE, ("root tids differ",)),
    # Three masters.
    "three_read_upstream": Figure(with_masters("3 masters, healthy, read, threads running"), UPSTREAM),
    "three_write_upstream": Figure(_THREE_WRITE, UPSTREAM),
    "three_write_vote": Figure(_THREE_WRITE, VOTE),
    "three_write_wait_all": Figure(_THREE_WRITE, VOTE | {"wait_all"}),
    "three_write_set": Figure(_THREE_WRITE, MASTER_SET),
    "catch_up_false": Figure(_CATCH_UP, VOTE, _SILENTLY_WRONG),
    "catch_up_set": Figure(_CATCH_UP, MASTER_SET),
    "behind_write_set": Figure(with_masters("3 masters, one behind, write, threads running"), MASTER_SET),
    "lookup_crash": Figure(_BEHIND_READ, VOTE | {"wait_all"}, ("crash inode.c:459",)),
    "lookup_after": Figure(_BEHIND_READ, VOTE | {"wait_all", "null_chain"}),
}


def filled(text: str, **others: object) -> str:
    """Replace each name in braces by its figure, such as ``46 of 100``, or by a keyword argument."""
    return text.format(**FIGURES, **others)
