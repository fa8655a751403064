"""The released sets of repairs keep their switches, answers, test cases and contracts.

Release 0.9.0 made the files. Its recordings are cases of conform: the first 100, those that take a further branch, and
some that a later repair would change.
"""

import json
import lzma
from hashlib import sha256
from pathlib import Path

import msgspec
import pytest

from hammer2_oracle.conform.operation.generation import fault_free_cases, random_cases
from hammer2_oracle.operations.kind import decode
from hammer2_oracle.operations.replay import check_trace
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.operations.client import Client, Violation
from hammer2_proofs.original.operations.programs import PROGRAMS, WORLDS
from hammer2_proofs.original.operations.search import Script
from hammer2_spec.original.semantics import ACROSS_CALLS, REPAIRED, parse, repairs_of

RELEASE = Path(__file__).with_name("32d4cb0")
SETS = json.loads((RELEASE / "sets.json").read_text())


def recordings(name):
    return [decode(line) for line in lzma.decompress((RELEASE / f"{name}.jsonl.xz").read_bytes()).splitlines()]


@pytest.mark.parametrize("name", SETS)
def test_a_set_keeps_its_switches(name):
    assert [*repairs_of(parse(name))] == SETS[name]["repairs"]


@pytest.mark.slow
@pytest.mark.parametrize("name", ["repaired", "repaired-2"])
def test_a_set_keeps_its_answers(name):
    semantics = parse(name)
    assert [found for trace in recordings(name) if (found := check_trace(trace, semantics))] == []


@pytest.mark.slow
@pytest.mark.parametrize("repair", ACROSS_CALLS)
def test_the_recordings_show_a_later_repair(repair):
    semantics = REPAIRED._replace(**{repair: True})
    assert any(check_trace(trace, semantics) for trace in recordings("repaired-2"))


@pytest.mark.slow
@pytest.mark.parametrize("name", SETS)
def test_conform_sends_and_expects_the_same_bytes(name):
    cases = [*fault_free_cases(parse(name), 132), *random_cases(parse(name), 10, 1)]
    assert sha256(msgspec.json.encode(cases)).hexdigest() == SETS[name]["cases"]


def test_the_costly_contracts_apply_under_repaired_2():
    bug = Edit("hammer2_cluster.original.locking:unlock", "on.chains.kfree(cluster)", "None")
    world = WORLDS["two masters"]
    client = Client(world.specs, world.nmasters, REPAIRED, Script())
    with injected(bug, with_contracts=True), pytest.raises(Violation, match="ensure: a cluster is freed with its last"):
        PROGRAMS["from_chain"](client)
