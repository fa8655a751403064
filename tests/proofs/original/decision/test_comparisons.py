"""The dataflow check accepts a decision that only compares tids and errors, and rejects any other use."""

from collections.abc import Callable, Sequence
from functools import wraps
from typing import NamedTuple

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hammer2_cluster.decisions import DECISIONS, Decision
from hammer2_oracle.testing import configurations
from hammer2_proofs.original.decision.comparisons import leaks
from hammer2_spec.original.decision.configuration import Configuration, Quorum, Slot, Verdict
from hammer2_spec.original.semantics import REPAIRED, SEED, Semantics
from hammer2_spec.vocabulary import Error

EVERY_DECISION = pytest.mark.parametrize("decision", DECISIONS.values(), ids=DECISIONS)


@EVERY_DECISION
def test_tids_are_only_compared_with_each_other_and_with_0(decision: Decision) -> None:
    assert leaks(decision.implementation, "tid", {0}) == []


@EVERY_DECISION
def test_errors_are_only_compared_with_each_other_and_with_0_and_chosen(decision: Decision) -> None:
    assert leaks(decision.implementation, "error", {0, Error.INCOMPLETE}) == []


@EVERY_DECISION
def test_analysis_finds_other_uses_of_fields(decision: Decision) -> None:
    """It finds the uses of other fields, and the constant that errors are combined with."""
    assert leaks(decision.implementation, "present", {0})
    assert leaks(decision.implementation, "type", {0})
    assert [leak.text for leak in leaks(decision.implementation, "error", {0})] == ["Error.INCOMPLETE"]
    assert leaks(decision.implementation, "tid", set())


LIMIT = 5
GLOBAL = Slot(True, 6, 1, 0)


def helper(tid: int, slots: Sequence[Slot]) -> int:
    for slot in slots:
        if slot.tid == tid:
            return 1
    return 0


def passes_on(tid: int) -> int:
    return tid


def harmless(slots: Sequence[Slot], flags: int) -> Quorum:
    best = 0
    for i, slot in enumerate(slots):
        if slot.present and (slot.tid > best or slot.tid == 0 or slots[len(slots) - 1 - i].tid != passes_on(slot.tid)):
            best = slot.tid
    agreed = Quorum(best, len(slots), flags, helper(best, slots) > 0)
    return Quorum(agreed.tid, 0, 0, agreed.reached)


def adds(slots: Sequence[Slot]) -> bool:
    return slots[0].tid + 1 == slots[1].tid


def adds_later(slots: Sequence[Slot]) -> int:
    total = 0
    for slot in slots:
        total += slot.tid
    return total


def compares_with_a_limit(slots: Sequence[Slot]) -> bool:
    return slots[0].tid > LIMIT


def compares_with_an_error(slots: Sequence[Slot]) -> bool:
    return slots[0].tid > slots[0].error


def compares_with_a_parameter(slots: Sequence[Slot], flags: int) -> bool:
    return slots[0].tid > flags


def asks_its_truth(slots: Sequence[Slot]) -> int:
    if slots[0].tid:
        return 1
    return 0


def asks_its_identity(slots: Sequence[Slot]) -> bool:
    return slots[0].tid is slots[1].tid


def negates(slots: Sequence[Slot]) -> bool:
    return not slots[0].tid


def combines(slots: Sequence[Slot]) -> object:
    return slots[0].tid or slots[1].tid


def compares_whole_slots(slots: Sequence[Slot]) -> bool:
    return slots[0] == slots[1]


def picks_by_position(slots: Sequence[Slot]) -> object:
    return slots[0][2]


def takes_apart(slots: Sequence[Slot]) -> int:
    _, _, tid, _ = slots[0]
    return tid & 1


def follows_no_index(slots: Sequence[Slot]) -> int:
    for pair in enumerate(slots):
        if pair[1].tid == LIMIT:
            return 1
    return 0


def matches(slots: Sequence[Slot]) -> int:
    match slots[0].tid:
        case 5:
            return 1
    return 0


def calls_a_builtin(slots: Sequence[Slot]) -> int:
    return abs(slots[0].tid)


def calls_with_a_constant(slots: Sequence[Slot]) -> int:
    return helper(LIMIT, slots)


def asks_by_name(slots: Sequence[Slot]) -> object:
    return getattr(slots[0], "tid")  # noqa: B009 - the construct under test


def chooses(slots: Sequence[Slot]) -> bool:
    return (slots[0].tid if len(slots) > 1 else LIMIT) > slots[0].tid


def starts_elsewhere(slots: Sequence[Slot]) -> bool:
    best = LIMIT
    for slot in slots:
        best = slot.tid
    return best > slots[0].tid


def leaves_as_flags(slots: Sequence[Slot]) -> Verdict:
    return Verdict(0, None, 0, slots[0].tid)


def puts_in(slots: Sequence[Slot]) -> Quorum:
    return Quorum(len(slots), 0, 0, False)


def puts_in_by_name(slots: Sequence[Slot]) -> Quorum:
    return Quorum(tid=len(slots), nmasters=0, ttlmasters=0, reached=False)


def looks_elsewhere(slots: Sequence[Slot]) -> bool:
    return GLOBAL.tid == slots[0].tid


def looks_elsewhere_alone(slots: Sequence[Slot]) -> bool:
    return GLOBAL.tid > 0 and slots[0].present


def changes_it(slots: Sequence[Slot]) -> bool:
    best = slots[0].tid
    best += 1
    return best > slots[1].tid


def names_it_in_passing(slots: Sequence[Slot]) -> int:
    if (tid := slots[0].tid) > 0:
        return tid
    return 0


LEAKY: list[Callable[..., object]] = [
    adds, adds_later, compares_with_a_limit, compares_with_an_error, compares_with_a_parameter, asks_its_truth,
    asks_its_identity, negates, combines, compares_whole_slots, picks_by_position, takes_apart, follows_no_index,
    matches, calls_a_builtin, calls_with_a_constant, asks_by_name, chooses, starts_elsewhere, leaves_as_flags, puts_in,
    puts_in_by_name, looks_elsewhere, looks_elsewhere_alone, changes_it, names_it_in_passing,
]  # fmt: skip


def test_comparing_and_copying_a_tid_is_no_leak() -> None:
    assert leaks(harmless, "tid", {0}) == []


@pytest.mark.parametrize("function", LEAKY, ids=lambda function: str(function.__name__))
def test_any_other_use_of_a_tid_is_a_leak(function: Callable[..., object]) -> None:
    found = leaks(function, "tid", {0})
    assert found
    assert __file__ in str(found[0])


def unpacks_in_a_loop(slots: Sequence[Slot]) -> bool:
    is_late = False
    for _, _, tid, _ in slots:
        is_late = tid > LIMIT
    return is_late


def unpacks_while_copying(slots: Sequence[Slot]) -> bool:
    first = _, _, tid, _ = slots[0]
    return first.present and tid > LIMIT


def calls_a_method(slots: Sequence[Slot]) -> bool:
    return slots[0]._asdict()["tid"] > LIMIT


class Stamp(NamedTuple):
    tid: int

    @property
    def is_late(self) -> bool:
        return self.tid > LIMIT


def reads_a_property(slots: Sequence[Slot]) -> bool:
    return Stamp(slots[0].tid).is_late


def overwrites_by_unpacking(slots: Sequence[Slot]) -> bool:
    best = slots[1].tid
    best, _ = LIMIT, 0
    return slots[0].tid > best


def overwrites_two_at_once(slots: Sequence[Slot]) -> bool:
    best = slots[1].tid
    best = _ = LIMIT
    return slots[0].tid > best


def overwrites_by_capture(slots: Sequence[Slot]) -> bool:
    best = slots[1].tid
    match LIMIT:
        case best:
            return slots[0].tid > best


def overwrites_with_an_index(slots: Sequence[Slot]) -> bool:
    best = slots[1].tid
    for best, slot in enumerate(slots, LIMIT):
        return slot.tid > best
    return False


def reuses_a_parameter(slots: Sequence[Slot], limit: int = LIMIT) -> bool:
    if not slots[0].present:
        limit = slots[1].tid
    return slots[0].tid > limit


def exceeds(tid: int, limit: int = LIMIT) -> bool:
    return tid > limit


def leaves_out_an_argument(slots: Sequence[Slot]) -> bool:
    return exceeds(slots[1].tid, slots[0].tid) and exceeds(slots[0].tid)


class Limit(NamedTuple):
    tid: int = LIMIT


def leaves_out_a_field(slots: Sequence[Slot]) -> bool:
    return slots[0].tid > Limit().tid


def replaces_a_slot(slots: list[Slot]) -> bool:
    slots[1] = GLOBAL._replace(tid=LIMIT)
    return slots[0].tid > slots[1].tid


def has_an_inner_function(slots: Sequence[Slot]) -> int:
    def first() -> int:
        return slots[0].tid

    return slots[1].tid if first() > LIMIT else 0


shared = 0


def shared_is_late() -> bool:
    return shared > LIMIT


def goes_through_a_global(slots: Sequence[Slot]) -> bool:
    global shared  # noqa: PLW0603 - the construct under test
    shared = slots[0].tid
    return shared_is_late()


def hides_a_builtin(slots: Sequence[Slot]) -> object:
    len = repr  # noqa: A001 - the construct under test
    return len(slots)


def reads_its_frame(slots: Sequence[Slot]) -> bool:
    return locals()["slots"][0][2] > LIMIT


@wraps(harmless)
def wraps_a_harmless_function(slots: Sequence[Slot], flags: int = 0) -> bool:
    return slots[0].tid > LIMIT + flags


DEPEND_ON_THE_NUMBERS: list[Callable[..., object]] = [
    unpacks_in_a_loop, calls_a_method, reads_a_property, overwrites_by_unpacking, overwrites_two_at_once,
    overwrites_by_capture, overwrites_with_an_index, reuses_a_parameter, leaves_out_an_argument, leaves_out_a_field,
    replaces_a_slot, has_an_inner_function, goes_through_a_global, hides_a_builtin, reads_its_frame,
    wraps_a_harmless_function, unpacks_while_copying,
]  # fmt: skip


@pytest.mark.parametrize("function", DEPEND_ON_THE_NUMBERS, ids=lambda function: str(function.__code__.co_name))
def test_function_whose_result_changes_with_a_renumbering_has_a_leak(function: Callable[..., object]) -> None:
    assert function([Slot(True, 6, 1, 0), Slot(True, 6, 2, 0)]) != function([Slot(True, 6, 7, 0), Slot(True, 6, 8, 0)])
    assert leaks(function, "tid", {0})


def takes_a_configuration(configuration: Configuration) -> bool:
    return configuration.slots[0][2] > LIMIT


def takes_anything(slot: object) -> str:
    return repr(slot)


def takes_an_optional_slot(slot: Slot | None) -> int:
    return slot[2].real


@pytest.mark.parametrize("function", [takes_a_configuration, takes_anything, takes_an_optional_slot])
def test_parameter_that_may_hide_a_tid_is_refused(function: Callable[..., object]) -> None:
    with pytest.raises(TypeError, match="may hold a tid that cannot be followed"):
        leaks(function, "tid", {0})


def without_annotations(slots):
    return slots[0].tid


def test_function_that_cannot_be_followed_is_refused() -> None:
    with pytest.raises(TypeError, match="lacks annotations"):
        leaks(without_annotations, "tid", {0})


def in_order(numbers: Sequence[int], fixed: Sequence[int], images: Sequence[int]) -> dict[int, int]:
    """Return an order-preserving map that keeps ``fixed`` in place, with ``images`` as its step sizes."""
    image = {number: number for number in fixed}
    last = 0
    for number, step in zip(sorted(set(numbers) - set(fixed)), images, strict=False):
        last += step
        image[number] = last
    return image


@pytest.mark.slow
@EVERY_DECISION
@given(configurations(), st.lists(st.integers(1, 2**60), min_size=8, max_size=8), st.sampled_from([SEED, REPAIRED]))
def test_verdict_depends_only_on_the_order_of_tids(
    decision: Decision, configuration: Configuration, steps: list[int], semantics: Semantics
) -> None:
    image = in_order([slot.tid for slot in configuration.slots], [0], steps)
    moved = configuration._replace(slots=tuple(slot._replace(tid=image[slot.tid]) for slot in configuration.slots))
    assert decision.implementation(*moved, semantics) == decision.implementation(*configuration, semantics)
