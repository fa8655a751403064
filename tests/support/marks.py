"""Marks for some of a test's cases."""

import pytest


def first_in_ci(*cases):
    """Return the cases of a costly test, of which all but the first are long. A tuple holds several arguments."""
    first, *others = cases
    arguments = [case if isinstance(case, tuple) else (case,) for case in others]
    return [first, *(pytest.param(*each, marks=pytest.mark.long) for each in arguments)]
