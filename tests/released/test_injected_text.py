"""A released program's bug for the schedule explorer may replace any text, not only a piece of a syntax tree."""

from importlib import import_module

import pytest

from hammer2_cluster.replication.state import numbering
from hammer2_proofs.store.schedules.injected_bugs import PLANTS
from hammer2_proofs.store.schedules.search import search

released = import_module("hammer2_proofs.schedules.injected_bugs")


def test_a_bug_that_is_plain_text_is_found():
    listed = PLANTS["reused-tid"]
    bug = released.Plant("", numbering, "advanced", (("prior_tid] + 1", "prior_tid]"),), listed.scenario)
    with bug.planted():
        assert listed.shows in search(bug.scenario).counterexample.what


def test_text_must_occur_once():
    with pytest.raises(ValueError, match="0 times"), released.edited(numbering, "advanced", (("no_such_name", "0"),)):
        pass
