"""Counts have the right form of their noun."""

import pytest

from hammer2_proofs.support.words import counted


@pytest.mark.parametrize(
    ("number", "noun", "expected"),
    [(0, "slot", "0 slots"), (1, "copy", "1 copy"), (2000, "copy", "2,000 copies"), (2, "delay", "2 delays")],
)
def test_a_count_agrees_with_its_noun(number, noun, expected):
    assert counted(number, noun) == expected
