"""The model of the marks treats late members as the running code does."""

from itertools import permutations, product

from hammer2_cluster.original.marks import Effect, Progress
from hammer2_cluster.original.objects import Cluster, Pfs
from hammer2_cluster.original.sequential import Sequential
from hammer2_proofs.original.votes.mark_model import Write, marks_at_the_return, marks_in_the_end
from hammer2_spec.semantics import REPAIRED
from hammer2_spec.vocabulary import PfsType

SLOTS = range(3)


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
    for effects, late, marked in product(outcomes, orders, (set(), {0}, {0, 1})):
        whole, damaged = ({i for i in SLOTS if effects[i] is effect} for effect in (Effect.WHOLE, Effect.DAMAGED))
        write = Write(set(SLOTS), marked, whole, damaged, late)
        assert real_marks(effects, late, marked) == (marks_at_the_return(write), marks_in_the_end(write)), write
