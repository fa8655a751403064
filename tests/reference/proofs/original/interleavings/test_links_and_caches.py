"""The machine's checks of links, read-only locks and caches can fail."""

from itertools import count

import pytest

from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.interleavings import Bounds, InterleavingMachine
from hammer2_proofs.original.interleavings.bounds import ALL_EXTRAS, NARROWING, WITH_CUTS
from hammer2_proofs.original.interleavings.failures import Failure
from hammer2_proofs.original.interleavings.subject import Step

ENDS = "hammer2_cluster.reference.links.ends"
READ_ONLY = "hammer2_cluster.reference.read_only"
SLAVE, CACHE = 1, 2
BOUNDS = Bounds(masters=1, slaves=1, writes=9, faults=9, extras=(*ALL_EXTRAS, *NARROWING, *WITH_CUTS))

LOCK, UNLOCK = Step.of("lock", client=0, shared=False), Step.of("unlock", client=0)
WRITE = [LOCK, Step.of("modify", client=0, size=None), UNLOCK]
TOUCH = [LOCK, Step.of("touch", client=0), UNLOCK]
CREATE = [Step.of("lock_directory", client=0, shared=False), Step.of("create", client=0, entries=1), UNLOCK]
READ = [Step.of("lock_read_only", client=1)]


def failure_of(steps):
    machine = InterleavingMachine()
    machine.start(BOUNDS)
    result = machine.replay([], prepared=steps, recovers=False)
    return result.error if isinstance(result, Failure) else None


@pytest.mark.parametrize(
    ("edit", "steps", "rule"),
    [
        (
            Edit(f"{ENDS}:_End._assign", "chain.data[:] = value", "pass"),
            WRITE,
            "links_change_no_answer_and_no_disk",
        ),
        (
            Edit(f"{ENDS}:_End._assign", "setattr(chain.bref, _BLOCKREF_FIELDS[name], value)", (
                "name == 'bref.methods' and not isinstance(chain, Mirror) "
                "or setattr(chain.bref, _BLOCKREF_FIELDS[name], value)"
            )),
            TOUCH,
            "links_change_no_answer_and_no_disk",
        ),
        (
            Edit(f"{READ_ONLY}:ReadOnlyTransaction._is_slave", "node not in self.engine.soft_types", "False"),
            READ,
            "a_read_only_lock_prefers_a_cache_and_a_slave",
        ),
        (
            Edit(f"{READ_ONLY}:ReadOnlyTransaction._load", "await focus_a_cache(self.on, root, entry)", "pass"),
            READ,
            "a_read_only_lock_prefers_a_cache_and_a_slave",
        ),
        (
            Edit(f"{READ_ONLY}:ReadOnlyTransaction._needs_attention", "focus is None or focus.data is None", "False"),
            [*READ, Step.of("fail", node=CACHE, during=None)],
            "a_read_only_lock_retains_a_complete_member",
        ),
        (
            Edit(f"{READ_ONLY}:ReadOnlyTransaction._load", "await focus_a_cache(self.on, root, entry)", (
                "await focus_a_cache(self.on, root, entry)\nif entry.slot_of(entry.focus) != 2:\n"
                "    from hammer2_cluster.reference import NotFoundError\n    raise NotFoundError"
            )),
            [*CREATE, Step.of("read_entries", client=0)],
            "a_miss_never_means_absence",
        ),
        (
            Edit(f"{READ_ONLY}:retained_in", "not chain.error", "not chain.error and cluster.lost_focus is None"),
            [*READ, Step.of("fail", node=CACHE, during=None)],
            "a_read_only_lock_retains_a_complete_member",
        ),
        (
            Edit("hammer2_cluster.reference.transaction:Transaction.perform", "self._command is not None", "True"),
            [*READ, Step.of("inspect", client=1)],
            "a_sound_quorum_serves_every_request",
        ),
        (
            Edit(f"{READ_ONLY}:ReadOnlyTransaction._lock_target", (
                "return await self._lock_entry(root, directory, self._name, Lookup.NODATA | Lookup.SHARED)"
            ), (
                "entry = await self._lock_entry(root, directory, self._name, Lookup.NODATA | Lookup.SHARED)\n"
                "self.engine.failures.take_out_for_repair(retained, ())\nreturn entry"
            )),
            [Step.of("fail", node=CACHE, during=None), *READ, Step.of("inspect", client=1)],
            "a_sound_quorum_serves_every_request",
        ),
    ],
    ids=[
        "lost data", "lost method", "no slave", "no cache", "no takeover", "miss", "lost slave", "refusal",
        "no member without a crash",
    ],
)  # fmt: skip
@pytest.mark.slow
def test_a_bug_violates_its_invariant(edit, steps, rule):
    assert failure_of(steps) is None
    with injected(edit):
        assert str(failure_of(steps)).startswith(f"{rule} is violated")


def test_the_twin_follows_a_cut_between_steps_and_is_given_up_at_one_inside_a_step():
    assert failure_of([Step.of("cut", node=SLAVE, after=None), *WRITE, Step.of("cut", node=0, after=5), LOCK]) is None


@pytest.mark.parametrize("after", [None, 2], ids=["before the call", "inside the call"])
def test_a_read_only_lock_may_refuse_a_call_once_its_complete_member_has_failed(after):
    assert failure_of([*READ, Step.of("cut", node=SLAVE, after=after), Step.of("inspect", client=1)]) is None


@pytest.mark.slow
@pytest.mark.parametrize(("masters", "slaves", "retained"), [(3, 0, 0), (1, 1, SLAVE)])
def test_no_cut_while_a_read_only_lock_is_taken_raises_an_alarm(masters, slaves, retained):
    members = []
    for after in count():
        machine = InterleavingMachine()
        machine.start(BOUNDS._replace(masters=masters, slaves=slaves))
        machine.cut(retained, after)
        machine.lock_read_only(1)
        has_struck = not machine.cluster.planned_cuts
        members += [lock.retained for lock in machine.cluster.locks]
        assert not isinstance(machine.replay([Step.of("inspect", client=1)], recovers=False), Failure), after
        if not has_struck:
            break
    assert None in members, "the last messages need no answer, so a cut there follows the grant"


@pytest.mark.long
@pytest.mark.parametrize("masters", [2, 3])
@pytest.mark.parametrize("node", [0, 1])
@pytest.mark.parametrize("rule", ["touch", "inspect", "modify"])
def test_no_cut_inside_a_call_raises_an_alarm(masters, node, rule):
    for after in count():
        machine = InterleavingMachine()
        machine.start(BOUNDS._replace(masters=masters, slaves=0))
        machine.lock(0)
        machine.cut(node, after)
        getattr(machine, rule)(0)
        has_struck = not machine.cluster.planned_cuts
        assert not isinstance(machine.replay([UNLOCK]), Failure), after
        if not has_struck:
            break
    assert after > 1


@pytest.mark.slow
@pytest.mark.parametrize("node", [SLAVE, CACHE])
def test_no_cut_inside_a_call_of_a_read_only_lock_raises_an_alarm(node):
    for after in count():
        machine = InterleavingMachine()
        machine.start(BOUNDS)
        machine.lock_read_only(1)
        assert machine.cluster.locks[0].focus == CACHE
        machine.cut(node, after)
        machine.inspect(1)
        machine.check()
        if machine.cluster.planned_cuts:
            break
    assert after > 1


def test_an_entry_is_moved_from_a_later_key_of_its_name():
    move, delete = Step.of("move", client=0, by="rename"), Step.of("delete", client=0, entries=2)
    assert failure_of([*CREATE[:2], move, Step.of("create", client=0, entries=2), delete, move]) is None


def test_cuts_need_links():
    with pytest.raises(ValueError, match="needs"):
        InterleavingMachine().start(Bounds(extras=("cuts",)))
