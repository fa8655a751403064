"""The induction for the marks can fail, is claimed only with all repairs, and models late members as they run."""

from itertools import permutations, product
from pathlib import Path

import pytest

from hammer2_cluster.original.marks import Effect, Progress
from hammer2_cluster.original.objects import Cluster, Pfs
from hammer2_cluster.original.sequential import Sequential
from hammer2_proofs import proving
from hammer2_proofs.engines.mutation.injection import read_bugs
from hammer2_proofs.engines.smt.obligations import Status, discharge
from hammer2_proofs.original.votes import mark_model
from hammer2_proofs.original.votes.__main__ import prove_group
from hammer2_proofs.original.votes.mark_proofs import FAMILY, obligations
from hammer2_proofs.support.pieces import NotPassed
from hammer2_spec.original.semantics import REPAIRED, all_but
from hammer2_spec.original.votes.marks import PROPERTIES, Event, Kind, State
from hammer2_spec.vocabulary import PfsType

BUGS = read_bugs(Path(__file__).with_name("mark_bugs.toml"))
SLOTS = range(3)


def test_every_property_has_a_bug():
    assert {bug.check.partition(": ")[2] for bug in BUGS.values()} == {prop.holds.__name__ for prop in PROPERTIES}


@pytest.mark.parametrize("name", BUGS)
@pytest.mark.slow
def test_a_wrong_variant_is_refuted_with_a_small_counterexample(name):
    bug = BUGS[name]
    with bug.injected():
        [obligation] = obligations(bug.check.__eq__)
        result = discharge(obligation)
    assert result.status is Status.REFUTED
    assert bug.shows in result.detail
    assert result.detail.count("  node ") in (1, 2)


@pytest.mark.slow
def test_the_step_says_how_to_reproduce_a_refutation():
    with BUGS["no node is marked"].injected(), pytest.raises(NotPassed, match="prove 'node-marks: "):
        prove_group(FAMILY)


def test_only_the_repaired_code_has_the_obligations():
    assert proving.obligations([FAMILY], lift=False)
    with pytest.raises(ValueError, match="--semantics repaired"):
        proving.obligations([FAMILY], all_but("marked_nodes"), lift=False)


class Postponing(Sequential):
    """A runner that only keeps the steps that it is given."""

    def __init__(self):
        super().__init__(None, REPAIRED)
        self.queued = {}

    def ask(self, cluster, step, *, slots, **_):
        self.queued.update(dict.fromkeys(slots, step))
        return super().ask(cluster, step, slots=[])


def real_marks(effects, late, marked):
    """End a write whose late members are in the middle of their steps, and let them finish in this order."""
    on, pfs = Postponing(), Pfs(0, [PfsType.MASTER] * len(SLOTS), len(SLOTS), marked.copy())
    cluster = Cluster(0, pfs, nchains=len(SLOTS))
    cluster.backlog = on
    progress = Progress(on, cluster, pfs)
    for slot in SLOTS:
        cluster.array[slot].owes = int(slot in late)
        progress.effects[slot] = Effect.RUNNING if slot in late else effects[slot]
    on.run(progress.mark(SLOTS))
    at_once = pfs.behind.copy()
    for slot in late:
        progress.effects[slot] = effects[slot]
        on.run(on.queued[slot](slot))
    return at_once, pfs.behind


def test_the_model_marks_as_the_running_code_does_in_every_order_of_late_replies():
    outcomes = product((Effect.WHOLE, Effect.DAMAGED, Effect.UNCHANGED), repeat=len(SLOTS))
    orders = [order for count in range(len(SLOTS) + 1) for order in permutations(SLOTS, count)]
    nodes, alike = set(SLOTS), (0,) * len(SLOTS)
    for effects, late, marked in product(outcomes, orders, (set(), {0}, {0, 1})):
        whole, damaged = ({i for i in SLOTS if effects[i] is effect} for effect in (Effect.WHOLE, Effect.DAMAGED))
        turns = tuple(late.index(i) if i in late else 0 for i in SLOTS)
        write = Event(Kind.REFUSED_WRITE, nodes, whole, damaged, set(late), turns, alike, 0)
        after = mark_model.after(State(nodes, marked, set(), alike, nodes), write)
        assert real_marks(effects, late, marked) == (after.marked, after.marked | after.marking), write
