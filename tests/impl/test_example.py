"""The glue and the adapter in examples/repaired."""

import json
import subprocess
import sys
from contextlib import closing
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from examples.repaired.adapter import GAPS, Design
from hammer2_oracle.cli import main
from hammer2_oracle.conform.cluster.generation import search
from hammer2_oracle.conform.cluster.rules import SURVIVES
from hammer2_oracle.conform.cluster.scenario_checker import Guarantees
from hammer2_oracle.conform.port.examination import Examination
from hammer2_plain import loading, locking, structures, topology
from hammer2_proofs.engines.mutation.injection import Edit, edited_text, injected
from hammer2_proofs.original.interleavings import check_implementation
from hammer2_spec.semantics import REPAIRED, parse
from hammer2_spec.vocabulary import BrefType, ChainFlag, Error, PfsType
from tests.support.marks import first_in_ci
from tests.support.paths import ROOT

EXAMPLE = ROOT / "examples" / "repaired"
FEW_CASES = ("--slots=1", "--examples=5")
ALL_MASTERS = Edit("hammer2_plain.failures:can_mount", "count_masters(pfs, is_soft=False) // 2 + 1", "pfs.nmasters")
NAIVE_MAJORITY = Edit(
    "hammer2_plain.failures:mount",
    "return recover(disks, pfs, tids)",
    """if not can_mount(pfs, is_soft, len(tids)):
    return Error.INCOMPLETE
pfs.tid = max(pfs.tid, *tids.values())
pfs.behind -= {slot for slot, tid in tids.items() if tid == max(tids.values())}
return 0""",
)
"""A mount takes the newest of any majority, and writes nothing."""
NO_RESTAMP = Edit("hammer2_plain.failures:unmark_newest", "disks.restamp(slot, first)", "0")
NO_PROMISE = Edit("hammer2_plain.failures:recover", "disks.promise(slot, first)", "0")
NO_CONTRACT = Edit(
    "hammer2_plain.recovery_contracts:success_begins_a_new_epoch",
    "is_restamped and pfs.tid > OLD.pfs.tid and pfs.tid % EPOCH == 0",
    "True",
)
"""The port's own contract would stop a simpler mount before it can do harm."""
ONE_CLIENT = ("--accept=one-client", "--accept=no-concurrency", "--accept=no-partition")


def copy_with(folder, *edits):
    assert CliRunner().invoke(main, ["harness", "plain", str(folder)]).exit_code == 0
    for of_one_file in (edits, [NO_CONTRACT]):
        (folder / "hammer2_plain" / of_one_file[0].file.name).write_text(edited_text(*of_one_file))
    return folder


@pytest.fixture
def conform(small):
    def run(file, *options):
        command = [sys.executable, "-m", "hammer2_oracle", "conform", "--json", *options]
        done = subprocess.run([*command, "--", sys.executable, file], capture_output=True, check=False, **small)
        return done.returncode, json.loads(done.stdout)

    return run


@pytest.mark.long
def test_all_operations_agree_on_the_small_install(conform):
    status, report = conform(EXAMPLE / "port.py", *FEW_CASES, "--seed=1")
    assert (status, parse(report["semantics"]), report["unchecked_operations"]) == (0, REPAIRED, [])


@pytest.mark.slow
def test_a_miscounted_majority_fails(conform, tmp_path):
    wrong = copy_with(tmp_path / "wrong", Edit("hammer2_plain.vote", "masters // 2 + 1", "(masters + 1) // 2"))
    status, report = conform(wrong / "port.py", *FEW_CASES, "--programs=0")
    assert status == 1
    assert report["differs"] > 0


def test_it_loads_no_code_of_the_reference_or_the_checkers():
    command = [sys.executable, "-c", "import port, sys; print(*sys.modules)"]
    loaded = subprocess.check_output(command, cwd=EXAMPLE, text=True).split()
    packages = {name.partition(".")[0] for name in loaded if name.startswith("hammer2_")}
    assert packages == {"hammer2_spec", "hammer2_plain", "hammer2_conform"}


@pytest.mark.parametrize("failing", [0, 1, 2, 3])
def test_a_load_tries_each_master_until_a_read_succeeds(failing):
    """No case of conform has a read that fails."""
    chains = [structures.Chain(structures.Blockref(), hmp=node) for node in range(3)]
    pfs = structures.Pfs([PfsType.MASTER] * 3, 3)
    cluster = structures.Cluster(pfs, refs=1, nchains=3, array=[structures.Item(chain) for chain in chains])

    def read(chain, iocb):
        if chain.hmp < failing:
            iocb.error = Error.IO
        iocb.callback(iocb)

    delivered = []
    below = SimpleNamespace(adjreadcounter=lambda _: None, io_getblk=read)
    loading.load_async(below, cluster, lambda iocb: delivered.append((iocb.chain, iocb.error)), None)
    assert delivered == [(chains[failing], 0) if failing < 3 else (None, Error.IO)]


def test_a_creation_marks_a_damaged_node_before_it_unlocks_the_parent():
    """In the cases of conform, only the undoing of a creation damages a parent."""
    pfs = structures.Pfs([PfsType.MASTER], 1)
    marks_at_unlocks = []

    def modify(chain, _flags):
        chain.flags |= ChainFlag.MODIFIED

    def damage(parent, *_):
        parent.chain.error = Error.IO
        return Error.IO

    below = SimpleNamespace(
        kmalloc=structures.Cluster,
        kfree=lambda _: None,
        has_room=lambda *_: True,
        chain_modify=modify,
        chain_create=damage,
        chain_unlock=lambda _: marks_at_unlocks.append(set(pfs.behind)),
    )
    directory = locking.from_chain(below, structures.Chain(structures.Blockref(BrefType.INODE), pmp=pfs))
    error, _ = topology.create(below, directory, None, 1, 0, BrefType.DATA, 1024, 0)
    assert (bool(error), marks_at_unlocks) == (True, [{0}])


@pytest.mark.slow
def test_the_cluster_passes_the_strict_profile_on_the_small_install(conform):
    assert conform(EXAMPLE / "adapter.py", "--profile=strict", *ONE_CLIENT)[0] == 0


@pytest.mark.slow
@pytest.mark.parametrize("profile", ["--profile=strict", "--recovery-window=0.01"])
def test_a_mount_that_needs_all_masters_is_not_available_and_its_safety_is_still_tested(conform, tmp_path, profile):
    adapter = copy_with(tmp_path / "wrong", ALL_MASTERS) / "adapter.py"
    status, report = conform(adapter, profile, "--examples=10", *ONE_CLIENT)
    assert (status, report["cluster"]["safety"], report["cluster"]["availability"]) == (1, "passed", "failed")
    assert report["campaigns"]["scenarios: 10 random"] == {"agrees": 10}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("edits", "verdicts"),
    first_in_ci(
        ([NAIVE_MAJORITY], ("failed", "undecided")),
        ([NO_RESTAMP], ("failed", "undecided")),
        ([NO_PROMISE], ("passed", "failed")),  # the vote on the file refuses the two versions at one tid
    ),
)
def test_the_scripted_scenarios_find_a_simpler_mount(conform, tmp_path, edits, verdicts):
    adapter = copy_with(tmp_path / "wrong", *edits) / "adapter.py"
    _, report = conform(adapter, "--examples=0", "--recovery-window=0.01", *ONE_CLIENT)
    assert (report["cluster"]["safety"], report["cluster"]["availability"]) == verdicts


@pytest.mark.long
def test_the_random_scenarios_find_the_naive_mount(tmp_path):
    adapter = copy_with(tmp_path / "wrong", NAIVE_MAJORITY) / "adapter.py"
    with closing(Examination([sys.executable, str(adapter)], 30)) as examination:
        found = search(examination, 200, 1, lambda _: None, Guarantees(strict=False))
    assert found.breach.rules[0] is SURVIVES


@pytest.mark.slow
def test_the_design_passes_a_few_runs():
    assert check_implementation(Design, runs=2, seed=1, accept=GAPS).runs == 8


@pytest.mark.slow
@pytest.mark.parametrize(
    ("edits", "rule"),
    [([ALL_MASTERS], "every_state_can_heal"), ([NAIVE_MAJORITY], "nodes_at_one_tid_agree")],
    ids=["all masters", "naive majority"],
)
def test_the_design_fails_with_a_simpler_mount(edits, rule):
    with injected(*edits, NO_CONTRACT), pytest.raises(AssertionError) as failure:
        check_implementation(Design, seed=1)
    assert failure.value.rule == rule
