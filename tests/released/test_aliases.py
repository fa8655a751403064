"""Released module paths lead to the moved modules, and our own code does not use them."""

import pickle
import re
import subprocess
import sys
from importlib import import_module

import pytest

from hammer2_cluster.original.objects import Cluster
from hammer2_oracle.selfcheck.verify.evidence import every_source
from hammer2_proofs.support.paths import PACKAGES
from hammer2_proofs.support.source_hash import syntax_of
from hammer2_spec._compat import ALIASES, RENAMED, SPLIT
from tests.support.optional_packages import needs_packages


@pytest.mark.slow
def test_an_old_path_is_the_same_module_as_the_new_one():
    assert {name.partition(".")[0] for name in ALIASES} == set(PACKAGES)
    for old, new in ALIASES.items():
        assert import_module(old) is import_module(new)
        assert sys.modules[old].__spec__.name == new


@pytest.mark.slow
def test_an_old_import_still_gives_access_to_the_modules_that_it_loads():
    program = """
import sys, hammer2_cluster.service
print(sys.modules["hammer2_cluster.decision.resolve"].__name__, hammer2_cluster.replication.engine.__name__)
"""
    printed = subprocess.check_output([sys.executable, "-c", program], text=True)
    assert printed.split() == ["hammer2_cluster.original.resolve", "hammer2_cluster.replication.engine"]


@pytest.mark.slow
def test_a_module_that_has_left_its_package_is_still_an_attribute_of_it():
    program = """
import hammer2_cluster.reference, hammer2_spec
print(hammer2_cluster.store.device.faults.__name__, hammer2_spec.store.protocol.state.__name__)
"""
    printed = subprocess.check_output([sys.executable, "-c", program], text=True)
    assert printed.split() == ["hammer2_cluster.storage.device.faults", "hammer2_spec.replication.protocol.state"]


def test_an_old_pickle_loads():
    assert pickle.loads(b"chammer2_cluster.objects\nCluster\n.") is Cluster  # noqa: S301 - a literal


@pytest.mark.slow
@pytest.mark.parametrize(("old", "offered"), [("matrix", "--write"), ("sync", "explore")], ids=["module", "package"])
def test_an_old_path_runs_as_a_script(old, offered):
    command = [sys.executable, "-m", f"hammer2_proofs.{old}", "--help"]
    assert offered in subprocess.run(command, capture_output=True, text=True, check=True).stdout


@pytest.mark.long
def test_our_own_code_uses_no_old_path():
    old = re.compile(rf"({'|'.join(map(re.escape, ALIASES))})\b")
    files = [path for path in every_source() if path.suffix == ".py"]
    assert [(path, name) for path in files for name, _ in syntax_of(path.read_bytes()).imports if old.match(name)] == []


@pytest.mark.slow
def test_an_old_module_can_be_imported_from_its_old_package():
    needs_packages("llvmlite", "numba", "pysat")
    imports = [f"from {old.rpartition('.')[0]} import {old.rpartition('.')[2]}" for old in ALIASES]
    imports += [
        f"from hammer2_oracle.{statement}"
        for statement in ("commands import conform_run", "store.directory import opened")
    ]
    subprocess.run([sys.executable, "-c", "\n".join(imports)], check=True)


def test_a_released_name_is_the_same_object_and_an_unknown_one_is_an_error():
    module = import_module("hammer2_oracle.conform.ghost")
    assert module.Ghost is module.ScenarioChecker
    assert import_module("hammer2_oracle.verify.steps") is import_module("hammer2_oracle.selfcheck.verify.steps")
    for name in RENAMED | SPLIT:
        assert not hasattr(import_module(name), "no_such_name")
