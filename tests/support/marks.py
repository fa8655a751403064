"""Marks for some of a test's cases."""

import pytest


def first_in_ci(*cases):
    """Return the cases of a costly test, of which all but the first are long."""
    return [cases[0], *(pytest.param(*case, marks=pytest.mark.long) for case in cases[1:])]
