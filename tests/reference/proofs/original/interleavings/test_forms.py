"""The documented outcomes run in forms that cover each dimension, really differ, and show more bugs."""

from collections import defaultdict
from itertools import combinations

import pytest

from hammer2_cluster.reference import NodeState, NoSpaceError, ReferenceCluster
from hammer2_cluster.reference import operations as op
from hammer2_cluster.reference.inspection import engine_of
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.interleavings.cluster.interface.clusters import ClusterInForm
from hammer2_proofs.original.interleavings.cluster.interface.elements import FILE, find, make_block
from hammer2_proofs.original.interleavings.cluster.interface.forms import DIMENSIONS, Form, Only, covering_runs
from hammer2_proofs.original.interleavings.cluster.interface.kinds import NEW, OLD
from hammer2_proofs.original.interleavings.cluster.interface.outcomes import Mismatch, Statements, nodes_in
from hammer2_proofs.original.interleavings.cluster.interface.statements import documented_outcomes

EVERY_VALUE = {(dimension, value) for dimension, values in DIMENSIONS.items() for value in values}
BUGS = {
    "masters": (
        "adopts",
        Edit(
            "hammer2_cluster.reference.stepping:SteppedEngine.is_in_sync", "majority(setup)", "min(2, majority(setup))"
        ),
    ),
    "element": (
        "last_edit",
        Edit("hammer2_cluster.reference.edits:Edits.show_in", "is_replicated(focus, offset)", "offset >= 512"),
    ),
    "has_snapshots": (
        "a_merge_stores",
        Edit(
            "hammer2_cluster.replication.resynchronization.snapshot_staging:_snapshots_of",
            "witness in copies",
            "witness in copies and steps.target not in steps.failures.soft_types",
        ),
    ),
    "space": (
        "a_merge_stores",
        Edit(
            "hammer2_cluster.replication.outbox.writing:_require_space",
            "max(0, merged_space - freed)",
            "max(1 << 16, merged_space - freed)",
        ),
    ),
    "restarts": (
        "the_retained_member_takes_over",
        Edit(
            "hammer2_cluster.reference.cluster:ReferenceCluster._start_engine",
            "pfs_type == PfsType.CACHE",
            'pfs_type == PfsType.CACHE and not hasattr(self, "_engine")',
        ),
    ),
}
"""By the only dimension that shows it: a part of the name of a statement that finds it, and the bug."""


def values_in(runs):
    return {value for _, form in runs for value in form._asdict().items()}


def without(dimension, outcome):
    """Return the run with the plain value of a dimension. Three masters allow each statement of ``BUGS``."""
    plain = 3 if dimension == "masters" else DIMENSIONS[dimension][0]
    form = outcome.arguments["form"]._replace(**{dimension: plain})
    return outcome._replace(arguments={**outcome.arguments, "form": form})


@pytest.mark.parametrize(("count", "expected_runs"), [(1, 5), (3, 5), (12, 12)])
def test_the_forms_are_spread_over_the_arguments_and_meet_each_value(count, expected_runs):
    arguments = [{"number": number} for number in range(count)]
    runs = covering_runs("seed", arguments, [], deep=False)
    assert runs == covering_runs("seed", arguments, [], deep=False)
    assert len(runs) == expected_runs
    assert [each for each, _ in runs[:count]] == arguments
    assert values_in(runs) == EVERY_VALUE


def test_the_standard_and_the_deep_run_together_have_most_pairs():
    runs = [run for deep in (False, True) for run in covering_runs("seed", [{}], [], deep=deep)]
    pairs = {pair for _, form in runs for pair in combinations(form._asdict().items(), 2)}
    possible = sum(len(first) * len(second) for first, second in combinations(DIMENSIONS.values(), 2))
    assert len(pairs) > 0.9 * possible


def test_a_limit_excludes_only_its_values_and_only_under_its_condition():
    limit = Only("masters", [3], "a reason").when(case=["limited"])
    runs = covering_runs("seed", [{"case": "limited"}, {"case": "free"}], [limit], deep=False)
    assert {form.masters for arguments, form in runs if arguments["case"] == "limited"} == {3}
    assert values_in(runs) == EVERY_VALUE


def test_a_long_statement_has_its_forms_in_the_deep_run():
    statement = Statements()
    statement(is_long=True)(lambda form: form)
    assert [outcome.arguments for outcome in statement.outcomes(deep=False)] == [{"form": Form()}]
    assert values_in((None, each.arguments["form"]) for each in statement.outcomes(deep=True)) == EVERY_VALUE


def test_most_statements_meet_each_value_in_the_standard_run():
    statements = defaultdict(set)
    for outcome in documented_outcomes(deep=False):
        for value in outcome.arguments["form"]._asdict().items():
            statements[value].add(outcome.check)
    everyone = set().union(*statements.values())
    assert [value for value in EVERY_VALUE if len(statements[value]) < 0.6 * len(everyone)] == []


@pytest.mark.parametrize("masters", DIMENSIONS["masters"])
def test_a_cluster_starts_in_sync_with_its_masters(masters):
    with ClusterInForm(Form(masters=masters), soft_masters=1) as cluster:
        assert cluster.resolve().quorum == tuple(range(masters))
        assert nodes_in(cluster, NodeState.IN_SYNC) == list(range(masters + 1))


def test_the_elements_differ_and_a_write_changes_them():
    shapes = set()
    for element in DIMENSIONS["element"]:
        with ClusterInForm(Form(element=element)) as cluster:
            assert cluster.text(0) == OLD
            cluster.write()
            assert cluster.text(0) == NEW
            with cluster.lock_directory() as directory:
                found = cluster.element.found_in(directory)
                above_its_child = find(directory, found, 0)[0] if cluster.element.has_children else None
                shapes.add(
                    (directory.call(op.type, found), above_its_child and directory.call(op.type, above_its_child))
                )
    inode, data, indirect = op.BrefType.INODE, op.BrefType.DATA, op.BrefType.INDIRECT
    assert shapes == {(inode, None), (inode, inode), (data, None), (inode, indirect)}


@pytest.mark.parametrize("has_snapshots", [False, True])
def test_the_snapshots_share_the_file(has_snapshots):
    with ClusterInForm(Form(has_snapshots=has_snapshots)) as cluster, cluster.lock_directory() as directory:
        address = find(directory, directory.cluster, FILE)[1].focus.bref.data_off
        assert engine_of(cluster).roots()[0].volume.freemap.count(address) == (3 if has_snapshots else 1)


def test_a_changed_snapshot_of_the_form_is_reported():
    cluster = ClusterInForm(Form(has_snapshots=True))
    with cluster.lock_directory() as directory:
        super_root = directory.call(op.parent, directory.cluster)
        directory.call(op.delete, *find(directory, super_root, op.dirhash(b"shares")), 0)
    with pytest.raises(Mismatch), cluster:
        pass


@pytest.mark.parametrize(
    ("space", "entries", "blocks"), [("plenty", (30, 30), 6), ("nearly full", (5, 20), 2), ("full", (0, 0), 0)]
)
def test_a_disk_takes_only_so_many_entries_and_large_blocks(space, entries, blocks):
    def fitting(add):
        with ClusterInForm(Form(space=space)) as cluster:
            directory = cluster.lock_directory()
            for number in range(30):
                try:
                    add(directory, number)
                except NoSpaceError:
                    return number
            return 30

    least, most = entries
    assert least <= fitting(lambda directory, number: directory.create(b"%d" % number)) <= most
    assert (
        fitting(lambda directory, number: make_block(directory, directory.cluster, number << 16, size=1 << 16))
        <= blocks
    )


@pytest.mark.parametrize("restarts", [False, True])
def test_a_restart_comes_between_two_locks_but_never_under_one(restarts):
    with ClusterInForm(Form(restarts=restarts)) as cluster:
        cluster.write()
        writers = engine_of(cluster)
        with cluster.lock(shared=True):
            readers = engine_of(cluster)
            cluster.lock(1, shared=True).unlock()
            assert engine_of(cluster) is readers
        assert (readers is not writers) == restarts


@pytest.mark.long
def test_each_statement_with_restarts_has_one(monkeypatch):
    restarted, wanted = set(), set()
    restart = ReferenceCluster.restart
    for outcome in documented_outcomes(deep=False):
        if outcome.arguments["form"].restarts and outcome.check not in restarted:
            wanted.add(outcome.check)

            def noted(cluster, check=outcome.check):
                restarted.add(check)
                restart(cluster)

            monkeypatch.setattr(ReferenceCluster, "restart", noted)
            assert outcome.failure() is None
    assert wanted - restarted == set()


@pytest.mark.long
@pytest.mark.parametrize("dimension", BUGS)
def test_a_bug_shows_only_in_its_dimension_and_its_program_has_the_form(dimension):
    name, bug = BUGS[dimension]
    outcomes = [outcome for outcome in documented_outcomes(deep=False) if name in outcome.check.__name__]
    with injected(bug, with_contracts=True):
        assert not any(without(dimension, outcome).failure() for outcome in outcomes)
        failure = next(filter(None, (outcome.failure() for outcome in outcomes)))
        with pytest.raises(type(failure.error)):
            exec(failure.program, {})  # noqa: S102 - our own output
    exec(failure.program, {})  # noqa: S102 - our own output
