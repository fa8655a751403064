"""The programs that release 0.4.0 has stored for its simulation still run, and the store passes them."""

import json
from pathlib import Path

import pytest

from hammer2_proofs.store.stateful.programs import Program
from hammer2_proofs.store.stateful.scenarios import Setup

STORED = json.loads((Path(__file__).parent / "169133c" / "programs.json").read_bytes())


@pytest.mark.slow
@pytest.mark.parametrize("name", STORED)
def test_stored_program_passes(name):
    _seed, _seconds, (setup, steps) = STORED[name]
    program = Program(Setup(*setup), tuple((rule, tuple(values)) for rule, values in steps))
    assert program.failure() is None
