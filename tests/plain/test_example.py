"""The plain port in examples/repaired. CI also runs conform on it with the default bounds."""

import importlib
import json
import shutil
import subprocess
import sys
from types import SimpleNamespace

import pytest

from hammer2_spec.original.semantics import REPAIRED, parse
from hammer2_spec.vocabulary import Error, PfsType
from tests.support.paths import ROOT

EXAMPLE = ROOT / "examples" / "repaired"


@pytest.fixture
def conform(small):
    def run(folder, *options):
        command = [sys.executable, "-m", "hammer2_oracle", "conform", "--json", "--slots=1", "--examples=5", *options]
        done = subprocess.run(
            [*command, "--", sys.executable, folder / "port.py"], capture_output=True, check=False, **small
        )
        return done.returncode, json.loads(done.stdout)

    return run


@pytest.mark.long
def test_all_operations_agree_on_the_small_install(conform):
    status, report = conform(EXAMPLE, "--seed=1")
    assert (status, parse(report["semantics"]), report["unchecked_operations"]) == (0, REPAIRED, [])


@pytest.mark.slow
def test_a_miscounted_majority_fails(conform, tmp_path):
    wrong = shutil.copytree(EXAMPLE, tmp_path / "wrong")
    vote = wrong / "vote.py"
    vote.write_text(vote.read_text().replace("masters // 2 + 1", "(masters + 1) // 2"))
    status, report = conform(wrong, "--programs=0")
    assert status == 1
    assert report["differs"] > 0


def test_it_loads_no_code_of_the_reference_or_the_checkers():
    command = [sys.executable, "-c", "import port, sys; print(*sys.modules)"]
    loaded = subprocess.check_output(command, cwd=EXAMPLE, text=True).split()
    packages = {name.partition(".")[0] for name in loaded if name.startswith("hammer2_")}
    assert packages == {"hammer2_spec", "hammer2_conform"}


@pytest.mark.parametrize("failing", [0, 1, 2, 3])
def test_a_load_tries_each_master_until_a_read_succeeds(failing, monkeypatch):
    """No case of conform has a read that fails."""
    monkeypatch.syspath_prepend(EXAMPLE)
    loading, structures = importlib.import_module("loading"), importlib.import_module("structures")
    chains = [structures.Chain(structures.Blockref(), hmp=node) for node in range(3)]
    pfs = structures.Pfs([PfsType.MASTER] * 3, 3)
    cluster = structures.Cluster(pfs, nchains=3, array=[structures.Item(chain) for chain in chains])

    def read(chain, iocb):
        if chain.hmp < failing:
            iocb.error = Error.IO
        iocb.callback(iocb)

    delivered = []
    below = SimpleNamespace(adjreadcounter=lambda _: None, io_getblk=read)
    loading.load_async(below, cluster, lambda iocb: delivered.append((iocb.chain, iocb.error)), None)
    assert delivered == [(chains[failing], 0) if failing < 3 else (None, Error.IO)]
