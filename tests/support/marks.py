"""Marks for tests, or for some of their cases."""

import os

import pytest

needs_seek_hole = pytest.mark.skipif(not hasattr(os, "SEEK_HOLE"), reason="this Python cannot find the holes of a file")


def first_in_ci(*cases):
    """Return the cases of a costly test, of which all but the first are long. A tuple holds several arguments."""
    first, *others = cases
    arguments = [case if isinstance(case, tuple) else (case,) for case in others]
    return [first, *(pytest.param(*each, marks=pytest.mark.long) for each in arguments)]
