"""Hypothesis strategies and a state machine for testing a port of resolve from Python.

The strategies favour small tids, few errors and meaningful types, because wide ranges rarely produce a quorum.
"""

from collections.abc import Sequence
from functools import cache
from typing import ClassVar

from hypothesis import strategies as st
from hypothesis.stateful import initialize, rule

from hammer2_cluster.original.resolve import resolve
from hammer2_oracle.decision.rules import rules
from hammer2_proofs.common.callbacks import with_callback_errors
from hammer2_proofs.support.machines import MachineThatMustRun
from hammer2_spec.semantics import SEED, Semantics
from hammer2_spec.vocabulary import MAXCLUSTER, NMASTERS_MAX, TID_MAX, PfsType
from hammer2_spec.vote.configuration import ABSENT, FOREIGN, Configuration, Outcome, Slot, Verdict
from hammer2_spec.vote.notation import draw as draw_slots
from hammer2_spec.vote.notation import format_flags, format_focus, format_nmasters

__all__ = ["DecisionMachine", "configurations", "errors", "members", "semantics"]


NEAR_TIDS = st.integers(0, 3)
EDGE_TIDS = st.sampled_from([0, 1, 2**31, 2**32, 2**63 - 1, 2**63, 2**63 + 1, TID_MAX - 1, TID_MAX])
MASTERS_AND_SLAVES = (PfsType.MASTER, PfsType.MASTER, PfsType.MASTER, PfsType.SLAVE)
WITH_A_PART = (*MASTERS_AND_SLAVES, PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE, PfsType.SUPROOT, PfsType.CACHE)


def weighted[T](*strategies: st.SearchStrategy[T]) -> st.SearchStrategy[T]:
    """Choose among strategies. Unlike with ``one_of``, repeating one makes it more likely."""
    return st.integers(0, len(strategies) - 1).flatmap(strategies.__getitem__)


@cache
def errors() -> st.SearchStrategy[int]:
    """Generate chain errors: usually 0, sometimes any signed 32-bit number."""
    return weighted(*[st.just(0)] * 6, st.sampled_from([1, 2, 3]), st.integers(-(2**31), 2**31 - 1))


@cache
def _slots(
    parts: Sequence[int], tids: st.SearchStrategy[int], current_tid: int, size: int
) -> st.SearchStrategy[list[Slot]]:
    """Generate slots that mostly share one tid. Cached, because building a strategy costs more than a draw."""
    most = st.just(current_tid)
    member = st.builds(Slot, st.just(True), st.sampled_from(parts), weighted(most, most, most, tids), errors())
    return st.lists(weighted(member, member, st.just(ABSENT)), min_size=size, max_size=size)


SURPLUS = weighted(*[st.integers(-1, 2)] * 6, st.none(), st.integers(-MAXCLUSTER, NMASTERS_MAX))
FLAGS = st.one_of(st.sampled_from([0, 4, 0x3F04]), st.integers(0, 2**32 - 1))


@st.composite
def configurations(draw: st.DrawFn, max_slots: int = MAXCLUSTER) -> Configuration:
    """Draw a valid configuration of at most ``max_slots`` slots (0 to 8).

    Half contain only masters and slaves, because soft members and super-roots override the quorum. Most members are in
    sync and ``pfs_nmasters`` is usually near the number of masters, so that a quorum often exists.
    """
    parts = draw(st.sampled_from([MASTERS_AND_SLAVES, MASTERS_AND_SLAVES, WITH_A_PART, tuple(range(256))]))
    tids = draw(st.sampled_from([NEAR_TIDS, EDGE_TIDS]))
    current_tid = draw(tids)
    surplus = draw(SURPLUS)
    prior = draw(st.sampled_from([None, FOREIGN, *range(max_slots)]))
    flags = draw(FLAGS)
    size = draw(st.integers(0, max_slots))  # st.lists alone favours short lists
    slots = tuple(draw(_slots(parts, tids, current_tid, size)))  # drawn last, so that it shrinks best
    masters = sum(slot.present and slot.type == PfsType.MASTER for slot in slots)
    pfs_nmasters = None if surplus is None else min(max(0, masters + surplus), NMASTERS_MAX)
    if prior not in (None, FOREIGN) and not (prior < size and slots[prior].present):
        prior = None
    return Configuration(slots, pfs_nmasters, prior, flags)


def members() -> st.SearchStrategy[Slot]:
    """Generate cluster members: mostly masters and slaves with close tids."""
    parts = weighted(*[st.sampled_from(MASTERS_AND_SLAVES)] * 7, st.sampled_from(WITH_A_PART))
    return st.builds(Slot, st.just(True), parts, weighted(NEAR_TIDS, NEAR_TIDS, EDGE_TIDS), errors())


class DecisionMachine(MachineThatMustRun):
    """A cluster whose members join, change and leave between calls of resolve.

    Subclass it with an adapter to your implementation, and give its ``TestCase`` to pytest or unittest:

        class MyMachine(DecisionMachine):
            def decide(self, configuration):
                return Verdict(...)  # your implementation's result

        TestMine = MyMachine.TestCase
    """

    semantics: ClassVar[Semantics] = SEED
    """The repairs that the implementation should have."""
    where_it_asserts: ClassVar[bool] = True
    """Whether to test inputs on which the original asserts. Set it to False if your port aborts there."""

    def __init__(self) -> None:
        super().__init__()
        self.slots = [ABSENT] * MAXCLUSTER
        self.pfs_nmasters: int | None = None
        self.focus: int | None = None
        self.flags = 0

    def decide(self, configuration: Configuration) -> Verdict:
        """Return your implementation's result. Subclasses must override this."""
        raise NotImplementedError("override decide() to call your implementation")

    @initialize(configuration=configurations())
    def begins(self, configuration: Configuration) -> None:
        """Start from an arbitrary cluster, and resolve it, so that no run passes without a comparison."""
        slots, self.pfs_nmasters, self.focus, self.flags = configuration
        self.slots = [*slots, *[ABSENT] * (MAXCLUSTER - len(slots))]
        self.is_resolved()

    @rule(i=st.integers(0, MAXCLUSTER - 1), member=members(), resolved=st.booleans())
    def comes(self, i: int, member: Slot, resolved: bool) -> None:
        """Add a member, replacing any other in its slot."""
        self.goes(i, resolved=False)
        self.slots[i] = member
        if resolved:
            self.is_resolved()

    @rule(i=st.integers(0, MAXCLUSTER - 1), resolved=st.booleans())
    def goes(self, i: int, resolved: bool) -> None:
        """Remove a member. If it was the focus, the focus becomes foreign."""
        self.slots[i] = ABSENT
        if self.focus == i:
            self.focus = FOREIGN
        if resolved:
            self.is_resolved()

    @rule(i=st.integers(0, MAXCLUSTER - 1), tid=NEAR_TIDS, error=errors(), resolved=st.booleans())
    def changes(self, i: int, tid: int, error: int, resolved: bool) -> None:
        """Change a member's tid and error."""
        if self.slots[i].present:
            self.slots[i] = self.slots[i]._replace(tid=tid, error=error)
        if resolved:
            self.is_resolved()

    @rule(resolved=st.booleans())
    def is_synchronized(self, resolved: bool) -> None:
        """Bring all members to the highest tid and clear their errors."""
        highest = max(slot.tid for slot in self.slots)
        self.slots = [slot._replace(tid=highest, error=0) if slot.present else slot for slot in self.slots]
        if resolved:
            self.is_resolved()

    @rule()
    def is_locked_anew(self) -> None:
        """Unlock the cluster, which clears the focus (L612), and lock it, which resolves it (L376)."""
        self.focus = None
        self.is_resolved()

    @rule()
    def is_resolved(self) -> None:
        """Compare the implementation with the reference, and keep the resulting focus and flags."""
        configuration = Configuration(tuple(self.slots), self.pfs_nmasters, self.focus, self.flags)
        expected = resolve(*configuration, self.semantics)
        if expected.outcome != Outcome.OK and not self.where_it_asserts:
            return
        got = with_callback_errors(self.decide, configuration)
        if got != expected:
            raise AssertionError(differing(configuration, self.semantics, expected, got))
        if got.outcome == Outcome.OK:
            self.focus = got.focus
            self.flags = got.flags


def differing(configuration: Configuration, chosen: Semantics, expected: Verdict, got: Verdict) -> str:
    """Describe how two verdicts differ, and the rules that apply."""
    pairs = zip(Verdict._fields, expected, got, strict=True)
    fields = [name for name, right, wrong in pairs if right != wrong]
    marks = {"focus before": configuration.prior, "expected focus": expected.focus, "got focus": got.focus}
    lines = [*draw_slots(configuration.slots, marks), format_nmasters(configuration.pfs_nmasters)]
    lines += [f"{name}: expected {shown(name, expected)}, got {shown(name, got)}" for name in fields]
    heading = f"the verdict differs from the reference in {', '.join(fields) or 'its type'}"
    return "\n".join([heading, *lines, *rules(configuration, chosen, fields, got)])


def shown(field: str, verdict: Verdict) -> str:
    """Format one field of a verdict, even if its value is invalid."""
    value = getattr(verdict, field)
    if isinstance(value, Outcome):
        return value.text
    if field == "flags" and isinstance(value, int):
        return format_flags(value)
    return format_focus(value) if field == "focus" and isinstance(value, int | None) else repr(value)


def semantics() -> st.SearchStrategy[Semantics]:
    """Generate sets of repairs, shrinking towards none."""
    return st.builds(Semantics, *(st.booleans() for _ in Semantics._fields))
