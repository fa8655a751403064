"""`make verify` reaches the whole interface of the reference cluster, and its runs can fail."""

import inspect
import re
from collections import Counter
from functools import wraps
from itertools import product

import pytest

from hammer2_cluster import reference
from hammer2_cluster.reference import ReferenceCluster
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.interleavings import Machine
from hammer2_proofs.original.interleavings import __main__ as command
from hammer2_proofs.original.interleavings.bounds import KNOWN_EXTRAS
from hammer2_proofs.original.interleavings.cluster.absences import absences_of
from hammer2_proofs.original.interleavings.cluster.interface.kinds import KINDS, SIZES
from hammer2_proofs.original.interleavings.cluster.interface.losses import BETWEEN
from tests.support.paths import ROOT

PARTS = [part for part in command.STANDARD if command.subject_of(part) == "original"]
OUTCOMES, LOSSES, CHANGES = command.Interface.OUTCOMES, command.Interface.LOSSES, command.Interface.CHANGES
PUBLIC = [getattr(reference, name) for name in reference.__all__]
CLASSES = [each for each in PUBLIC if inspect.isclass(each) and hasattr(each, "__enter__")]


def watched(function, missing):
    """Add a function, its options and its empty bytes to a set. A call removes those that it uses, and its error."""
    signature, name = inspect.signature(function), function.__qualname__
    defaults = {key: each.default for key, each in signature.parameters.items() if each.default is not each.empty}
    missing.update([name], (f"{name}({option})" for option in defaults))
    of_bytes = [key for key, each in signature.parameters.items() if each.annotation in (bytes, bytes | None)]
    missing.update(f"{name}({key}) empty" for key in of_bytes)

    @wraps(function)
    def call(*arguments, **options):
        given = signature.bind(*arguments, **options).arguments
        missing.difference_update(f"{name}({key}) empty" for key in of_bytes if given.get(key) == b"")
        try:
            result = function(*arguments, **options)
        except Exception as error:
            missing.discard(type(error).__name__)
            raise
        used = [f"{name}({option})" for option, default in defaults.items() if given.get(option, default) != default]
        missing.difference_update([name], used)
        return result

    return call


def unreached(monkeypatch, classes, cases, wanted=()):
    missing = set(wanted)
    for owner in classes:
        for name, member in list(vars(owner).items()):
            if name.startswith("_") and name not in ("__init__", "__enter__", "__exit__"):
                continue
            if isinstance(member, property):
                monkeypatch.setattr(owner, name, property(watched(member.fget, missing)))
            else:
                monkeypatch.setattr(owner, name, watched(member, missing))
    waiting = list(cases)
    words = {check: set(re.findall(r"\w+", inspect.getsource(check))) for check in {case.check for case in cases}}
    runs = Counter()
    while missing and waiting:  # few runs are needed if those come first that name what is missing
        names = {re.findall(r"\w+", name)[-1] for name in missing}
        case = max(waiting, key=lambda case: (len(names & words[case.check]) + 0.1) / (1 + runs[case.check]))
        waiting.remove(case)
        runs[case.check] += 1
        assert case.failure() is None
    return missing


@pytest.mark.long
def test_every_public_method_option_and_documented_error_is_reached(monkeypatch):
    assert OUTCOMES in PARTS
    errors = set(re.findall(r"\b[A-Z]\w+Error\b", (ROOT / "docs/reference/reference-cluster.md").read_text()))
    errors.remove("TypeError")  # only the checks of arguments and of new contracts raise it
    assert unreached(monkeypatch, CLASSES, OUTCOMES.cases(), errors) == set()


def test_an_unused_method_or_option_is_noticed(monkeypatch):
    missing = unreached(monkeypatch, [ReferenceCluster], OUTCOMES.cases()[:1])
    assert {
        "ReferenceCluster.merge",
        "ReferenceCluster.lock(soft)",
        "ReferenceCluster.lock_read_only(name) empty",
    } <= missing
    assert "ReferenceCluster.lock(client)" not in missing


@pytest.mark.slow
def test_every_rule_and_extra_of_the_machine_is_reached():
    rules = set(re.findall(r'self\.take\(Step\.of\("(\w+)"', inspect.getsource(Machine)))
    assert rules >= {"lock", "merge", "change"}
    missing = {*rules, *(f"extra {extra}" for extra in KNOWN_EXTRAS)}

    def note(steps, bounds):
        missing.difference_update((step.rule for step in steps), (f"extra {extra}" for extra in bounds.extras))

    for part in PARTS:
        for prepared in part.states if isinstance(part, command.Replay) else ():
            note(prepared.steps, prepared.bounds)
    for part in PARTS:
        for absence in absences_of(part.shape, part.coverage) if isinstance(part, command.Absences) else ():
            if any(step.rule in missing for step in absence.steps()):
                machine = absence.new_machine(1)
                machine.replay(absence.steps(), recovers=False)  # it leaves out the steps that are not enabled
                note(machine.steps, machine.bounds)
    assert missing == set()


def test_each_kind_of_lock_loses_each_node_between_calls_and_inside_one_at_each_size():
    assert LOSSES in PARTS
    runs = [case.arguments for case in LOSSES.cases()]
    found = {(run["kind"], *run["nodes"], run["size"], run["timing"] == BETWEEN) for run in runs}
    masters = {run["kind"]: run["form"].masters for run in runs}
    for name, kind in KINDS.items():
        assert found >= set(product([name], range(masters[name] + sum(kind.followers.values())), SIZES, [False, True]))
    assert {kind.method for kind in KINDS.values()} == {
        name for name in vars(ReferenceCluster) if re.match(r"lock(_|$)", name)
    }


@pytest.mark.long
@pytest.mark.parametrize(
    ("part", "selection", "function", "old", "new"),
    [
        (
            LOSSES,
            "slave and caches",
            "read_only:ReadOnlyTransaction._needs_attention",
            "focus is None or focus.data is None",
            "False",
        ),
        (
            LOSSES,
            "exclusive soft",
            "soft:_PowerWatch.before_a_step",
            "self._engine.disks[self._lock.node]",
            "self._engine.disks[0]",
        ),
        (OUTCOMES, "empty_base", "soft:SoftLock.modify", "base is not None", "base"),
        (OUTCOMES, "a_reference_of_a_reader", "edits:Edits._belongs_to_another_client", "self._shared", "False"),
        (command.Interface.UNEVEN, "convert", "calling:discard_replaced_tables", "destroy(child)", "pass"),
        (
            OUTCOMES,
            "behind_another",
            "transaction:Transaction._lock_entry",
            "name_of(rdata(trusted(entry))) == name",
            "True",
        ),
        (OUTCOMES, "a failed session", "stepping:SteppedEngine.is_in_sync", "as_far >= majority(setup)", "True"),
        (
            OUTCOMES,
            "a failed session",
            "cluster:ReferenceCluster._refusal_to_wait",
            "self._engine.has_quorum()",
            "True",
        ),
        (OUTCOMES, "resyncs that wait", "read_only:ReadOnlyTransaction._has_part_of_a_copy", "bool(has_begun)", "True"),
        (OUTCOMES, "second_slave", "read_only:ReadOnlyTransaction._lock_target", "intact - {preferred}", "()"),
        (
            OUTCOMES,
            "has_returned",
            "links.engine:LinkedEngine._connect",
            'cast("LocalWire", links[node].wire).end.root is not root',
            "links[node].wire.end.root.bref != root.bref",
        ),
        (OUTCOMES, "whole_super_root", "contents:snapshots_in", "roots[key][0].type != BrefType.INODE", "False"),
        (
            CHANGES,
            "), ('snapshot'",
            "calling:_snapshot_of_the_last_commit",
            "await on.tell(source, show_flushed_table)",
            "pass",
        ),
    ],
    ids=[
        "takeover",
        "soft crash",
        "empty base",
        "reader",
        "replaced table",
        "name",
        "slave ahead",
        "refusal",
        "waiting resync",
        "second slave",
        "old link",
        "data block",
        "changed table",
    ],
)
def test_a_bug_gives_a_program_that_fails_only_with_it(part, selection, function, old, new):
    cases = [case for case in part.cases() if selection in repr(case)]
    with injected(Edit(f"hammer2_cluster.reference.{function}", old, new), with_contracts=True):
        failure = next(filter(None, (case.failure() for case in cases)))
        with pytest.raises(type(failure.error)):
            exec(failure.program, {})  # noqa: S102 - our own output
    exec(failure.program, {})  # noqa: S102 - our own output


@pytest.mark.slow
def test_a_bug_in_a_start_without_a_master_is_found():
    [restarts] = [part for part in PARTS if isinstance(part, command.Restarts)]
    needs_every_tid = Edit("hammer2_cluster.replication.assembly:Assembly.__init__", "tid is None", "tid + 0 < 0")
    with injected(needs_every_tid):
        assert all(prepared.restart_without(0) for prepared in restarts.states)
