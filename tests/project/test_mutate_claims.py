"""Each claim about node failures has a mutant that breaks it, and a test that kills the mutant."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

import mutate_claims
from hammer2_oracle.selfcheck.claims.ledger import checks
from hammer2_proofs.engines.mutation.injection import read_bugs
from hammer2_spec.claims import CLAIMS

BUGS = read_bugs(mutate_claims.FILE).values()
IMPORT_FAILS = {
    "place": "hammer2_cluster.runners.loading",
    "old": "from hammer2_cluster.original.data import load_async",
    "new": "import no_such_module",
}


def test_every_claim_about_the_front_end_failures_and_resync_has_a_mutant() -> None:
    wanted = {f"C{n:02}" for n in (*range(2, 9), 23, 31, 32, 33, *range(70, 98))} & CLAIMS.keys()
    assert {mutate_claims.claim_of(bug.name) for bug in BUGS} == wanted


@pytest.mark.slow
def test_the_test_of_each_mutant_checks_its_claim() -> None:
    every = checks()
    for bug in BUGS:
        assert mutate_claims.function_of(bug.check) in {check.name for check in every[mutate_claims.claim_of(bug.name)]}


@pytest.mark.long
@pytest.mark.parametrize(
    ("changes", "status", "said"),
    [
        ({}, 0, "noticed by test_cached_data_is_delivered_without_reading"),
        ({"new": "(chains[i].data is None, i)"}, 1, "survives: C71"),
        (IMPORT_FAILS, 3, "crashed: C71"),
        ({"old": "if no_such_name:"}, 2, "has no expression"),
    ],
)
def test_a_mutant_is_killed_only_if_its_test_runs_and_fails(
    changes: dict[str, str], status: int, said: str, tmp_path: Path
) -> None:
    [bug] = [bug for bug in BUGS if mutate_claims.claim_of(bug.name) == "C71"]
    edit = bug.edits[0]._replace(**changes)
    file = tmp_path / "mutants.toml"
    file.write_text(f'["{bug.name}"]\nedits = [{json.dumps(edit)}]\ncheck = "{bug.check}"')
    command = [sys.executable, mutate_claims.__file__, "--file", str(file)]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == status
    assert said in done.stdout + done.stderr
