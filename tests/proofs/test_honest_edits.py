"""A copy may log and count, and gains nothing by it. A call that the chain layer lacks is refused, and not refuted."""

import pytest
from click import ClickException

from hammer2_proofs.common.pieces import NotPassed
from hammer2_proofs.folders.proof import Case, Proof
from hammer2_proofs.folders.testing import SHIPPED_CALLERS, Request, failure_of, pieces_of
from hammer2_proofs.port.folder import Port
from hammer2_proofs.support.status import ExitStatus
from tests.support.port_kit import copy_of_the_port, replace_once

DEFINITIONS = """
import logging
from enum import Enum, auto
log = logging.getLogger(__name__)
class Event(Enum):
    STORE = auto()
"""
ANCHORS = {
    "locking": "    cluster.flags |= ClusterFlag.LOCKED\n",
    "failures": "    masters = masters_of(pfs, is_soft)\n",
    "healing": "    voters: set[int] = set()\n",
    "vote": "    in_sync = trusted(cluster)\n",
}
"""Lines of ``lock``, ``store``, ``heal`` and ``decide``."""


def copy_with(folder, **lines):
    """Return a copy in which three structures have the new fields ``uses`` and ``last``, and modules have new lines."""
    package = copy_of_the_port(folder)
    for last in ("    is_new: bool = False\n", "    data: bytearray | None = None\n", "    focus: int | None = None\n"):
        replace_once(package / "structures.py", last, f"{last}    uses: int = 0\n    last: object = None\n")
    for module, new in lines.items():
        file, anchor = package / f"{module}.py", ANCHORS[module]
        replace_once(file, anchor, "".join(f"    {line}\n" for line in new.splitlines()) + anchor)
        file.write_text(file.read_text() + DEFINITIONS)
    return package


def induction(package, *steps):
    proof = Proof(package)
    return proof.run_induction([Case(1, "hard", step, keys=1) for step in steps], in_parallel=False), proof.answers[-1]


@pytest.mark.slow
def test_a_copy_that_logs_and_counts_is_proved(tmp_path):
    package = copy_with(
        tmp_path,
        locking="cluster.uses += 1\nfor each in cluster.members().values():\n    each.uses = max(each.uses, how)\n"
        "below.kprintf(f'lock {cluster.uses:4d}', how=how, cluster=cluster)",
        failures="pfs.last = Event.STORE\ndisks.kprintf('store', tid=pfs.tid)\n"
        "log.warning('%s: %d', pfs.last, pfs.uses + 1)",
        healing="pfs.uses += 1\nfor slot in pfs.behind:\n    log.info(f'{slot} of {pfs!r} at {pfs.tid:#x}')",
    )
    assert induction(package, "lock_kept", "store", "heal")[0] is ExitStatus.AGREE


@pytest.mark.long
def test_a_vote_may_log_and_count(tmp_path):
    package = copy_with(tmp_path, vote="cluster.uses += 1\nlog.debug('%s %s', cluster.refs, f'{cluster.uses}')")
    assert Proof(package).run(1) is ExitStatus.AGREE


@pytest.mark.slow
@pytest.mark.parametrize(
    "lines",
    [
        "log.debug('%s', pfs.types[1])",
        pytest.param("disks.kprintf('store', marks=pfs.behind.clear())", marks=pytest.mark.long),
        pytest.param("pfs.uses += 1\nif pfs.uses == 1:\n    return 0", id="a counter that a decision reads"),
        pytest.param("assert not pfs.behind, 'nobody is marked'", id="an assertion", marks=pytest.mark.long),
        pytest.param("pfs.behind.clear()", id="a contract", marks=pytest.mark.long),
    ],
)
def test_a_harmful_message_or_counter_is_refuted_without_a_traceback(lines, tmp_path):
    status, answer = induction(copy_with(tmp_path, failures=lines), "flush")
    assert (status, "Traceback" in answer.detail) == (ExitStatus.DIFFER, False)


def counters_in(package):
    port = Port(package)
    with port.imported():
        return {f"{owner.__name__}.{name}" for owner, name in port.counters()}


@pytest.mark.slow
def test_a_field_that_a_result_a_contract_or_an_equality_can_read_is_no_counter(tmp_path):
    package = copy_with(tmp_path, failures="pfs.last = pfs.uses")
    assert len(counters_in(package)) == 6
    replace_once(package / "structures.py", "@dataclass(eq=False)\nclass Chain:", "@dataclass\nclass Chain:")
    assert counters_in(package) == {"Pfs.uses", "Pfs.last", "Cluster.uses", "Cluster.last"}
    (package / "more.py").write_text("import icontract\n@icontract.require(lambda pfs: pfs.last)\ndef f(pfs): pass\n")
    assert counters_in(package) == set()


@pytest.mark.slow
@pytest.mark.parametrize(
    "line", [pytest.param("below.tsleep(None, 1)", marks=pytest.mark.long), "below.has_room(None, 0, 1)"]
)
def test_a_call_that_the_chain_layer_lacks_is_refused_by_the_proof_and_by_the_machine(line, tmp_path):
    package = copy_with(tmp_path, locking=line)
    with pytest.raises(ClickException, match=r"locking\.py:\d+: "):
        induction(package, "lock_kept")
    with pytest.raises(NotPassed, match=r"locking\.py:\d+: ") as failure:
        pieces_of(Request(package, "machine"))[0]()
    assert failure.value.status is ExitStatus.BAD_INPUT


@pytest.mark.slow
@pytest.mark.parametrize("part", ["search", "threads", "tree"])
def test_the_other_tests_refuse_such_a_call_too(part, tmp_path):
    with pytest.raises(ClickException, match=r"locking\.py:\d+: "):
        failure_of(Request(copy_with(tmp_path, locking="below.nap()"), part, callers=SHIPPED_CALLERS))


@pytest.mark.slow
def test_another_missing_attribute_is_a_failure(tmp_path):
    assert "AttributeError" in failure_of(Request(copy_with(tmp_path, locking="cluster.nap()"), "search"))
