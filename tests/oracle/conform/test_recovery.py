"""conform takes a port through the sequences of the plain port's theorem."""

import json
import re
import shlex
import sys
from contextlib import closing
from pathlib import Path

import pytest
from click.testing import CliRunner
from junitparser import JUnitXml

from hammer2_oracle.cli import main
from hammer2_oracle.conform.port.examination import Examination
from hammer2_oracle.conform.recovery.campaigns import first_failure, planned
from hammer2_oracle.conform.recovery.stand_ins import OPERATIONS
from hammer2_oracle.terminal.earlier_outputs import Output
from hammer2_spec.semantics import REPAIRED
from tests.proofs.wrong_copies import WRONG_COPIES
from tests.support.port_kit import replace_once

pytestmark = pytest.mark.slow
long = pytest.mark.long

PORT = (sys.executable, "-B", "mine.py")
ONE_NODE = ("--slots=0", "--examples=0", "--accept=partial", "--accept=no-heal")
LATE_MARK = (
    "    note_write(cluster.pmp, took, touched=took | damaged)\n    remove_failed(below, cluster, failed)",
    "    remove_failed(below, cluster, failed)\n    note_write(cluster.pmp, took, touched=took | damaged)",
)
EVERYTHING = (*OPERATIONS, "heal")
OF_THE_RECOVERY = [name for name, edit in WRONG_COPIES.items() if edit["file"] == "failures.py"]


@pytest.fixture(autouse=True)
def _in_a_copy_of_the_plain_port(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    run("harness", "plain", ".")
    offer("recover=port.recover")


def run(*words):
    return CliRunner().invoke(main, words, catch_exceptions=False)


def offer(parts, code=""):
    Path("mine.py").write_text(
        f"import port\n{code}\nport.note_broken_postconditions()\n"
        f"port.harness.serve('mine', '1', 'repaired', {parts})\n"
    )


def edit(file, old, new):
    replace_once(Path("hammer2_plain", file), old, new)


def plant(name):
    bug = WRONG_COPIES[name]
    for old, new in bug.get("pairs") or [(bug["old"], bug["new"])]:
        edit(bug["file"], old, new)


def conform(*options):
    return json.loads(run("conform", "--json", *options, "--", *PORT).stdout)


def states_of(report):
    return [counts["agrees"] for name, counts in report["campaigns"].items() if "every order" in name]


def sequences(operations, nodes, runs=0):
    """Run the sequences alone, since the cases of the operations would find a wrong one first."""
    offer("perform=port.perform, recover=port.recover, capabilities=port.CAPABILITIES")
    counted = []
    with closing(Examination(PORT, 60)) as port:
        checks = planned(nodes, runs, 1, lambda: counted.append(1), operations, REPAIRED)
        return first_failure(checks, port, operations, lambda _: None, lambda _: None), len(counted)


def states_in_python(nodes, runs=0):
    counted = []
    for campaign in planned(nodes, runs, 1, lambda: counted.append(1), EVERYTHING, REPAIRED):
        campaign.check()
    return len(counted)


@pytest.mark.parametrize("nodes", [1, pytest.param(2, marks=long)])
def test_the_plain_port_has_the_same_states_over_the_pipe(nodes):
    assert sequences(EVERYTHING, nodes, runs=3) == (None, states_in_python(nodes, runs=3))


@long
def test_the_plain_port_passes_with_the_defaults():
    offer("port.resolve, perform=port.perform, recover=port.recover, capabilities=port.CAPABILITIES")
    report = conform()
    assert (report["status"], report["restrictions"], states_of(report)[-1]) == (0, [], 4210)


@long
@pytest.mark.parametrize("name", [name for name in OF_THE_RECOVERY if WRONG_COPIES[name].get("roles") != ""])
def test_the_defaults_find_each_wrong_recovery_that_the_search_refutes(name):
    plant(name)
    [divergence] = conform()["divergences"]
    crashes = name == "a-minority-mounts"  # it looks for the newest of no voters
    assert (divergence["standing"], divergence["stable"]) == ("misbehaved" if crashes else "differs", True)
    assert len(divergence["question"]["steps"]) <= 15


@pytest.mark.parametrize(
    ("name", "cause"),
    [
        ("mount-ignores-a-failed-promise", "only this port: restamp(slot 0"),
        ("a-disconnect-does-not-mark", "only the plain port: the marks become [0]"),
    ],
)
def test_a_report_names_the_first_effect_that_differs(name, cause):
    plant(name)
    [divergence] = conform(*ONE_NODE)["divergences"]
    assert cause in "".join(divergence["lines"][-2:])


@pytest.mark.parametrize(
    ("old", "new", "slots"),
    [
        ("max(with_a_slot, pfs.nmasters)", "with_a_slot", 0),
        pytest.param("max(with_a_slot, pfs.nmasters)", "pfs.nmasters", 1, marks=long),
        pytest.param("slot in nodes_of(pfs, is_soft=True)", "pfs.types[slot] in SOFT", 1, marks=long),
        pytest.param("|= nodes_of(pfs, is_soft)", "|= nodes_with(pfs, HARD + SOFT)", 1, marks=long),
        pytest.param("(PfsType.SOFT_MASTER if is_soft else PfsType.MASTER,)", "(5, 6)", 1, marks=long),
    ],
)
def test_a_search_finds_a_mistake_about_the_count_or_the_groups(old, new, slots):
    edit("failures.py", old, new)
    assert conform(f"--slots={slots}", "--examples=0")["status"] == 1
    assert run("replay", "divergences", "--", *PORT).exit_code == 1


def test_a_node_is_unmarked_only_after_its_old_chains_are_retired():
    plant("mount-leaves-the-old-chains")
    [divergence] = conform(*ONE_NODE)["divergences"]
    assert "retired" in divergence["rule"]


@long
def test_a_failure_of_the_machine_is_shrunk_to_the_nodes_that_it_needs():
    plant("resync-tries-one-source")
    [divergence] = conform("--slots=0")["divergences"]
    assert len(divergence["question"]["roles"]) == 3


def test_a_node_disconnects_in_the_middle_of_a_call():
    plant("flush-reads-the-marks-once")
    [divergence] = conform("--slots=1", "--examples=0")["divergences"]
    assert any(
        kind == "disconnects" for step in divergence["question"]["steps"] for _, kind, _ in step.get("faults", ())
    )


@pytest.mark.parametrize("operation", OPERATIONS)
def test_a_correct_port_passes_with_any_one_operation(operation):
    assert sequences([operation], nodes=1)[0] is None


def test_the_recovery_alone_can_be_tested_by_properties():
    assert conform(*ONE_NODE, "--properties-only")["status"] == 0


def test_an_offered_operation_is_used_even_below_one_of_the_plain_port():
    edit("locking.py", "    resolve(cluster)  # F10", "    cluster.error = 1  # F10")
    assert sequences(["modify", "modsync"], nodes=1)[0] is None
    assert sequences(["lock"], nodes=1)[0].operations == ["lock"]


def test_the_edit_of_the_port_reaches_the_nodes():
    edit("writes.py", "copy_inode(edited, chain.data)", "pass")
    assert sequences(["modsync"], nodes=2)[0].rule == "a node that lacks the last write must be marked"


def test_a_failure_is_in_every_report_and_is_replayed_until_it_is_fixed():
    right = Path("hammer2_plain/failures.py").read_text()
    plant("marked-nodes-are-flushed")
    result = run("conform", *ONE_NODE, "--junit=j.xml", "--html=h.html", "--", *PORT)
    [saved] = Path("divergences").iterdir()
    rule = json.loads(saved.read_text())["rule"]
    assert result.exit_code == 1
    assert rule in result.stdout
    assert rule in Path("h.html").read_text()
    assert rule in [each.message for suite in JUnitXml.fromfile("j.xml") for case in suite for each in case.result]
    assert run("replay", "divergences", "--", *PORT).exit_code == 1
    assert (Output.CONFORM_JUNIT.is_in(Path("j.xml")), Output.CONFORM_PAGE.is_in(Path("h.html"))) == (True, True)
    [printed] = re.findall(r" replay (divergences.*)", result.stdout)
    assert run("replay", *shlex.split(printed)).exit_code == 1

    Path("hammer2_plain/failures.py").write_text(right)
    assert run("replay", "divergences", "--", *PORT).exit_code == 0
    offer("port.resolve")
    assert run("replay", "divergences", "--", *PORT).exit_code == 3

    divergence = json.loads(saved.read_text())
    for step in ({"do": "check"}, {"do": "resync", "arguments": [5]}):
        divergence["question"]["steps"] = [step]
        saved.write_text(json.dumps(divergence))
        assert run("replay", "divergences", "--", *PORT).exit_code == 2


@pytest.mark.parametrize(
    ("old", "new", "standing"),
    [
        ("    pfs.tid += 1\n", "    raise SystemExit(4)\n", "misbehaved"),
        ("disks.sync(slot, tid)", "disks.sync(slot + 1, tid)", "differs"),
        ("    pfs.tid += 1\n", "    while True:\n        disks.root_tid(0)\n", "differs"),
    ],
    ids=["exits", "names a slot without a node", "never ends"],
)
def test_a_port_that_goes_wrong_in_a_flush_fails_in_one_step(old, new, standing):
    edit("failures.py", old, new)
    [divergence] = conform(*ONE_NODE)["divergences"]
    assert (divergence["standing"], divergence["question"]["steps"]) == (standing, [{"do": "flush"}])


def test_a_port_that_keeps_state_between_requests_does_not_pass():
    edit(
        "failures.py",
        "    pfs.tid += 1\n",
        "    flush.count = vars(flush).get('count', 0) + 1\n    pfs.tid += flush.count\n",
    )
    report = conform(*ONE_NODE)
    assert (report["status"], "no state" in report["stopped"]) == (3, True)


def test_a_port_that_skips_the_sequences_does_not_pass():
    code = "def perform(*_):\n    raise NotImplementedError('later')"
    offer("port.resolve, perform=perform, operations=['lock'], recover=port.recover", code)
    report = conform(*ONE_NODE, "--programs=1", "--accept=skipped")
    assert (report["status"], "later" in report["stopped"]) == (3, True)


def test_a_replay_on_a_port_that_skips_the_sequence_is_undecided():
    plant("marked-nodes-are-flushed")
    assert conform(*ONE_NODE)["status"] == 1
    skips = "port.harness._say = lambda said: say({'run': said['run'], 'skipped': 'later'} if 'run' in said else said)"
    offer("recover=recover", f"say = port.harness._say\n{skips}\ndef recover(asked, _):\n    return asked")
    result = run("replay", "divergences", "--", *PORT)
    assert (result.exit_code, "later" in result.stdout) == (3, True)


@pytest.mark.parametrize("start", [("-I", "own/port.py"), ("-P", "own/port.py"), ("-m", "own.port")])
def test_the_glue_tests_the_copy_beside_it(start):
    run("harness", "plain", "own")
    replace_once(Path("own/hammer2_plain/locking.py"), "cluster.refs += 1\n    for", "cluster.refs += 2\n    for")
    assert run("conform", "--only=ref", "--programs=3", *ONE_NODE, "--", sys.executable, *start).exit_code == 1


@pytest.mark.parametrize("mode", [(), ("--properties-only",)])
def test_a_member_that_is_unlocked_before_its_node_is_marked_fails(mode):
    offer("perform=port.perform, operations=['modsync']")
    mode = (*mode, "--accept=no-recovery")
    edit("writes.py", *LATE_MARK)
    divergences = conform(*ONE_NODE, "--programs=1", *mode)["divergences"]
    assert divergences
    assert all("marked before its member is unlocked" in " ".join(each["rules"]) for each in divergences)

    replace_once(Path("port.py"), ", self._world.marks())", ")")
    assert run("replay", "divergences", "--", *PORT).exit_code == 3
    assert conform(*ONE_NODE, "--programs=1", *mode, "--accept=no-returned-errors")["status"] == 3
