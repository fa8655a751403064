"""The Python sessions in the manual of the last release still print what it shows."""

import doctest
from pathlib import Path

import pytest

EXAMPLES = Path(__file__).with_name("086ab12") / "examples"
PAGES = ["first-steps", "reference-cluster", "service", "use-a-cluster-from-python", "work-offline"]


@pytest.mark.slow
@pytest.mark.parametrize("page", PAGES)
def test_the_examples_of_a_page_still_run(page):
    results = doctest.testfile(str(EXAMPLES / f"{page}.txt"), module_relative=False)
    assert results.attempted
    assert not results.failed
