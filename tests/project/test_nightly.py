"""The jobs of the nightly workflow make up one deep run, and each fits its timeout with room to spare."""

from pathlib import Path

import yaml

from hammer2_oracle.selfcheck.verify import evidence
from hammer2_oracle.selfcheck.verify.steps import level
from hammer2_oracle.selfcheck.verify.subjects import steps_for
from tests.support.paths import ROOT

JOB = yaml.safe_load((ROOT / ".github/workflows/nightly.yml").read_text())["jobs"]["deep"]
PARTS = {
    entry["part"]: steps_for(entry["names"].split(), level(), deep=True)
    for entry in JOB["strategy"]["matrix"]["include"]
}


def test_every_deep_step_is_in_exactly_one_job():
    assert sorted(step.name for steps in PARTS.values() for step in steps) == sorted(step.name for step in level())


def test_each_job_needs_at_most_a_third_of_its_timeout_on_one_core():
    stored = {record.step: record.cpu_seconds for record in evidence.read(Path("data/evidence"))}
    for part, steps in PARTS.items():
        minutes = sum(stored.get(step.record_name, step.cpu_budget) for step in steps) / 60
        assert minutes <= JOB["timeout-minutes"] / 3, f"move some steps out of the part {part} of nightly.yml"
