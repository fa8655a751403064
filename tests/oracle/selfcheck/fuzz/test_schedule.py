"""A campaign's time goes to the machines by their weights, although turns overrun."""

import math
from collections import Counter
from itertools import count

import pytest

from hammer2_oracle.selfcheck.fuzz.registry import MACHINES
from hammer2_oracle.selfcheck.fuzz.schedule import Schedule


@pytest.mark.parametrize("store_program_seconds", [3, 12, 25])
def test_the_2015_code_gets_half_of_a_default_campaign_however_long_a_store_program_is(store_program_seconds):
    spent = Counter()
    schedule = Schedule([*MACHINES], count(), lambda: max(0, 600 - spent.total()))
    while round_ := schedule.next_round(spent):
        for name, seconds in round_.turns.items():
            program_seconds = store_program_seconds if name == "cluster" else 0.5
            spent[name] += program_seconds * math.ceil(seconds / program_seconds)
    assert spent["interleavings"] + spent["operations"] + spent["resolve"] + spent["plain"] >= spent.total() / 2
    assert spent.most_common(1)[0][0] == "interleavings"


def test_a_job_gets_its_next_round_while_another_is_still_busy():
    schedule = Schedule(["cluster"], count(7), lambda: 100)
    assert [schedule.next_round(spent).seed for spent in ({}, {}, {"cluster": 31}, {"cluster": 62})] == [7, 8, 9, 10]
