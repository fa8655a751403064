"""The store passes a sample of the states, and the command reports a failure so that it can be repeated."""

import shlex
from random import Random

import pytest
from click.testing import CliRunner
from fastcrc import crc32

from hammer2_cluster.store.api.cluster import Cluster
from hammer2_proofs.store.conditions.__main__ import main
from hammer2_proofs.store.conditions.blocks import block_of
from hammer2_proofs.store.conditions.building import BYSTANDER, TARGET, build
from hammer2_proofs.store.conditions.sight import Observer
from hammer2_proofs.store.conditions.states import Fault, all_states, mixed_states, parse
from hammer2_proofs.store.conditions.trial import failures_in
from tests.support.marks import first_in_ci

pytestmark = pytest.mark.slow

HARD_STATES = [
    "overwrite/target/ahead-data,current,current",
    "overwrite/bystander/current,current-data,behind",
    "rename/target/current,current,behind",
    "rename/target/current-blank,current-table,behind",
    "overwrite/bystander/current-directory,current-directory,behind",
    "overwrite/bystander/current-blank,current-directory,behind",
    "large/bystander/current,current-blank,behind-directory",
    "overwrite/bystander/current-full,current-directory,behind",
]
SAMPLE = [*Random(0).sample(all_states(), 8), *Random(0).sample(mixed_states(), 4)]


@pytest.mark.parametrize("name", [*HARD_STATES, *first_in_ci(*map(str, SAMPLE))])
def test_no_call_loses_data_and_all_advice_helps(name):
    assert "\n".join(map(str, failures_in(parse(name)))) == ""


def test_the_enumeration_has_the_hard_states_and_names_each_state_once():
    states = [*all_states(), *mixed_states()]
    assert [parse(str(state)) for state in states] == states
    assert len({*states}) == len(states)
    assert {*map(parse, HARD_STATES)} <= {*all_states()}


def test_the_nodes_hold_three_versions_in_different_places():
    disks, ledger = build(parse("rename/target/ahead,current,behind"))
    held = [Observer([TARGET]).rescue(image).live[TARGET] for image in disks.images]
    assert held == [version[TARGET] for version in (ledger.possible[-1], *reversed(ledger.acknowledged))]
    assert (len({*held}), len({*map(crc32.iscsi, held)})) == (3, 1)
    assert len({block_of(image, BYSTANDER, Fault.DATA).offset for image in disks.images}) > 1
    assert all(
        block_of(image, BYSTANDER, Fault.DIRECTORY) != block_of(image, TARGET, Fault.DIRECTORY)
        for image in disks.images
    )


def test_a_failure_ends_with_a_command_that_repeats_it(monkeypatch):
    with monkeypatch.context() as broken:
        broken.setattr(Cluster, "listing", lambda _: 1 // 0)
        result = CliRunner().invoke(main, ["--sample", "2", "--jobs", "2"])
        arguments = shlex.split(result.stdout.splitlines()[-1].removeprefix("Reproduce with:"))[3:]
        assert (result.exit_code, CliRunner().invoke(main, arguments).exit_code) == (1, 1)
    assert CliRunner().invoke(main, arguments).exit_code == 0


@pytest.mark.parametrize(
    "name", ["put", "put/target/current", "put/target/current,behind,behind", "put/target/current,current,behind-data"]
)
def test_an_impossible_state_is_bad_usage(name):
    assert CliRunner().invoke(main, [name]).exit_code == 2
