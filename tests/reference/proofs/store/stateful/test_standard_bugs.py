"""The fixed programs of the standard step find each listed bug. The step itself shows that they pass without one."""

from pathlib import Path

import pytest

from hammer2_proofs.engines.mutation.injection import read_bugs
from hammer2_proofs.store.stateful.programs import REBUILD_WITHOUT_SPACE, exhaustive
from hammer2_proofs.store.stateful.races import RACES
from hammer2_proofs.store.stateful.system import System

BUGS = read_bugs(Path(__file__).with_name("standard_bugs.toml"))
FAMILIES = {"one step": tuple(exhaustive(1)), "a node is full": (REBUILD_WITHOUT_SPACE,), **RACES}


@pytest.mark.long
@pytest.mark.parametrize("bug", BUGS.values(), ids=list(BUGS))
def test_a_fixed_program_fails_only_with_the_bug(bug):
    programs = FAMILIES[bug.check]
    System(*programs[0].setup).close()  # caches the first images before the bug can affect them
    with bug.injected():
        failing = next((program for program in programs if bug.shows in str(program.failure() or "")), None)
    assert failing is not None
    assert failing.failure() is None
