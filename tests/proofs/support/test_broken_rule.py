"""The report of an unexpected exception leads to its line."""

from collections.abc import Callable

import pytest

from hammer2_proofs.support.broken_rule import FRAMES_SHOWN, first_frames


def crash(depth: int = 10) -> float:
    if depth:
        return crash(depth - 1)
    return 1 / depth


def crash_again_in_the_cleanup() -> None:
    try:
        crash()
    finally:
        int("cleanup")


def wrap_both_crashes() -> None:
    try:
        crash_again_in_the_cleanup()
    except ValueError as error:
        raise LookupError from error


def replace_an_expected_error() -> None:
    try:
        crash()
    except ZeroDivisionError:
        raise LookupError from None


@pytest.mark.parametrize("run", [crash, crash_again_in_the_cleanup, wrap_both_crashes])
def test_only_the_innermost_frames_of_the_first_exception_are_shown(run: Callable[[], object]) -> None:
    with pytest.raises((ZeroDivisionError, ValueError, LookupError)) as raised:
        run()
    shown = first_frames(raised.value)
    assert shown.count('File "') == shown.count(", in crash\n") == FRAMES_SHOWN
    assert "return 1 / depth" in shown
    assert shown.splitlines()[-1].startswith("ZeroDivisionError")


def test_a_suppressed_exception_is_not_part_of_the_chain() -> None:
    with pytest.raises(LookupError) as raised:
        replace_an_expected_error()
    assert first_frames(raised.value).splitlines()[-1] == "LookupError"
