"""CrossHair's verdicts on edited copies. The step `contracts` checks the port itself."""

import tomllib
from pathlib import Path

import click
import pytest

from hammer2_proofs.confirming import MASTERS, findings_for, gaps
from hammer2_proofs.port.finding import Confirmation
from tests.proofs.wrong_copies import edited_copy
from tests.support.optional_packages import needs_packages

needs_packages("crosshair")
pytestmark = pytest.mark.slow
long = pytest.mark.long

BUGS = tomllib.loads(Path(__file__).with_name("contract_bugs.toml").read_text())
FIRST_LINE = "    cluster = below.kmalloc()\n    cluster.pmp = chain.pmp\n"


def finding_for(folder, function, edit):
    [finding] = findings_for(edited_copy(folder, edit), [[function]], MASTERS)
    return finding


def with_a_line(folder, line):
    edit = {"file": "locking.py", "old": FIRST_LINE, "new": f"    {line}\n{FIRST_LINE}"}
    return finding_for(folder, "locking.from_chain", edit)


@pytest.mark.parametrize("name", [pytest.param(name, marks=[long] * bool(number)) for number, name in enumerate(BUGS)])
def test_a_wrong_body_is_refuted(name, tmp_path):
    finding = finding_for(tmp_path, name.partition(":")[0], BUGS[name])
    assert (finding.verdict, BUGS[name]["shows"] in finding.detail) == (Confirmation.REFUTED, True), finding.detail


def test_a_precondition_that_is_never_met_confirms_nothing(tmp_path):
    new = "@icontract.require(lambda chain: chain.bytes < 0)\ndef from_chain("
    finding = finding_for(tmp_path, "locking.from_chain", {"file": "locking.py", "old": "def from_chain(", "new": new})
    assert finding.verdict is Confirmation.NEVER_CALLED


def test_a_call_that_the_layers_lack_is_refused(tmp_path):
    with pytest.raises(click.ClickException, match=r"locking\.py:\d+: chain_prefetch"):
        with_a_line(tmp_path, "below.chain_prefetch(chain)")


@long
def test_a_function_without_a_case_is_named(tmp_path):
    new = "@icontract.ensure(lambda result: result.refs == 1)\ndef allocate_like("
    edit = {"file": "locking.py", "old": "def allocate_like(", "new": new}
    assert "allocate_like" in gaps([finding_for(tmp_path, "locking.allocate_like", edit)])[0]


@long
def test_an_exception_is_refuted_at_its_line_with_the_value_that_causes_it(tmp_path):
    finding = with_a_line(tmp_path, "assert chain.bref.key != 123456789")
    assert (finding.verdict, "locking.py:" in finding.detail) == (Confirmation.REFUTED, True)
    assert "key = 123456789" in finding.detail


@long
def test_a_called_function_must_get_what_it_requires(tmp_path):
    finding = with_a_line(tmp_path, "ref(below, Cluster())")
    assert (finding.verdict, "the_cluster_is_referenced" in finding.detail) == (Confirmation.REFUTED, True)


@long
def test_a_copy_may_log(tmp_path):
    assert with_a_line(tmp_path, 'below.kprintf(f"error {chain.error}", chain=chain)').verdict is Confirmation.CONFIRMED
