"""The rule across calls fails without each of its repairs, and holds with late nodes and a second thread."""

import random
import sys
from dataclasses import replace
from functools import partial
from types import SimpleNamespace

import pytest

from hammer2_cluster.core.enforcement import Kind
from hammer2_cluster.original import accessors, data, topology
from hammer2_cluster.original.contracts import Waiving
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.original.operations import history, mark_rules, sequences
from hammer2_proofs.original.operations.caller import Caller
from hammer2_proofs.original.operations.chain_model import EDITED, ON_DISK, UNFILLED
from hammer2_proofs.original.operations.client import Client, Violation
from hammer2_proofs.original.operations.history import READS_THE_LAST_WRITE
from hammer2_proofs.original.operations.judge import LoggingRunner
from hammer2_proofs.original.operations.lateness.late_run import LateRun, Pace, Slow
from hammer2_proofs.original.operations.machine import OperationsMachine
from hammer2_proofs.original.operations.programs import PROGRAMS, WORLDS
from hammer2_proofs.original.operations.search import Case, Coverage, Script, World, cases, search
from hammer2_proofs.original.operations.sequences import FIRST, SCAN_IS_SERVED, SECOND, Bounds
from hammer2_spec.semantics import REPAIRED, all_but
from hammer2_spec.vocabulary import CHAIN_DAMAGED, KEY_MAX, BrefType, ClusterFlag, Error, Lookup

THREE, SLAVE, SOFT, TWO_SOFT, _, SUPER_ROOT, NO_PFS = sequences.WORLDS
MEMBERSHIP = "hammer2_cluster.original.membership"


def first_failure(semantics, step, world, most_bad):
    return next(search(Bounds(1, most_bad, (step,), (world,)).cases(), semantics, most_bad, Coverage()), None)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("repair", "step", "world", "faults", "rule"),
    [
        ("marked_nodes", "edit", THREE, 1, READS_THE_LAST_WRITE),
        ("marked_nodes", "replace", SLAVE, 0, READS_THE_LAST_WRITE),
        ("marked_nodes", "edit", TWO_SOFT, 1, READS_THE_LAST_WRITE),
        ("kept_unreadable", "find", SOFT, 1, READS_THE_LAST_WRITE),
        ("no_soft_fallback", "create", SOFT, 1, READS_THE_LAST_WRITE),
        ("rejoined_scans", "scan", THREE, 2, SCAN_IS_SERVED),
    ],
)
def test_each_repair_is_needed_within_the_bounds_of_the_standard_step(repair, step, world, faults, rule):
    assert any(step in each.steps and world in each.worlds and faults <= each.most_bad for each in sequences.QUICK)
    assert first_failure(all_but(repair), step, world, faults).rule == rule
    assert first_failure(REPAIRED, step, world, faults) is None


@pytest.mark.slow
def test_a_refused_write_leaves_an_unfilled_block_that_only_the_marks_keep_from_a_reader():
    assert f"byte {UNFILLED}" in first_failure(all_but("marked_nodes"), "edit", SLAVE, 2).message
    assert first_failure(REPAIRED, "edit", SLAVE, 2) is None


@pytest.mark.slow
def test_a_failed_soft_master_must_be_reported_although_the_members_that_leave_with_it_need_not_be():
    world = "a soft master and a master"
    deletions = cases({"delete": PROGRAMS["delete"]}, {world: WORLDS[world]})
    assert not list(search(deletions, REPAIRED, 1, Coverage()))
    leave_with_the_others = "[i for i in failed if not cluster.array[i].owes and i not in soft_masters(cluster)]"
    with injected(
        Edit(f"{MEMBERSHIP}:settle_write", "[i for i in failed if not cluster.array[i].owes]", leave_with_the_others),
        Edit(f"{MEMBERSHIP}:release", "is_known or chain.error", "is_known"),
    ):
        failure = next(search(deletions, REPAIRED, 1, Coverage()))
    assert failure.rule == "A member that leaves a cluster is reported for resynchronization"


def edit_after_a_read_error_and_look_again():
    state = OperationsMachine()
    state.begin(seed=0, world="three masters", bad=0)
    state.open(shared=False)
    state.with_faults({"node 0: load": "read error"}).lookup(beg=1, nolock=False, stale=None)
    state.edit(byte=1, grow=False, check=None)
    state.close()
    state.open(shared=False)
    state.lookup(beg=1, nolock=False, stale=None)
    return state.child.focus.data[EDITED]


def test_a_snapshot_may_fail_at_a_super_root_that_an_earlier_undo_has_left_unreadable():
    state = OperationsMachine()
    state.begin(seed=0, world="three masters", bad=0)
    faults = {
        "node 0: load #3": "wrong check code",
        "node 1: load #2": "read error",
        "node 2: delete": "write error on the parent",
        "node 2: parent after a write error": "as after a failed modify",
    }
    state.with_faults(faults).edit_or_freeze_the_root(snapshot=True)
    assert state.client.lock(state.top)
    assert not state.client.snapshot(state.top)


def test_a_damaged_super_root_excuses_only_its_own_node():
    def snapshot():
        world = WORLDS["three masters"]
        client = Client(world.specs, world.nmasters, REPAIRED, Script())
        client.on = LoggingRunner(client.model, REPAIRED, client.model.notes)  # a costly contract would fail first
        client.model.nodes[2].super_root.flags |= CHAIN_DAMAGED
        top = client.top()
        return client.lock(top) and client.snapshot(top)

    assert snapshot()
    slots = "writable(on, cluster, under=super_root)"
    skips_a_node = Edit("hammer2_cluster.original.writes:begin_snapshot", slots, f"{slots}[1:]")
    with injected(skips_a_node), pytest.raises(Violation, match="where a quorum of nodes is fit"):
        snapshot()


def test_a_snapshot_copies_no_super_root_that_a_failed_write_has_left_unfilled():
    state = OperationsMachine()
    state.begin(seed=0, world="two super-roots", bad=0)
    state.with_faults({"node 0: modify": "write error"}).edit_or_freeze_the_root(snapshot=False)
    state.with_faults({"node 0: load after a write error #2": "the unfilled block"})
    state.edit_or_freeze_the_root(snapshot=True)
    assert [len(state.client.model.snapshots_on(node)) for node in (0, 1)] == [0, 1]


@pytest.mark.parametrize("world", [SUPER_ROOT, NO_PFS])
@pytest.mark.parametrize("step", ["edit", "edit the root", "resize"])
def test_only_the_flag_keeps_the_unfilled_block_of_a_single_device_from_a_read(step, world):
    assert first_failure(REPAIRED, step, world, 2) is None
    with injected(Edit("hammer2_cluster.original.marks:note_damage", "CHAIN_DAMAGED", "0")):
        assert f"has the byte {UNFILLED}" in str(first_failure(REPAIRED, step, world, 2))


def test_the_machine_has_the_rule(monkeypatch):
    assert edit_after_a_read_error_and_look_again() == 1
    monkeypatch.setattr("hammer2_proofs.original.operations.machine.all_but", lambda *_: all_but("marked_nodes"))
    with pytest.raises(Violation, match=READS_THE_LAST_WRITE):
        edit_after_a_read_error_and_look_again()


def test_the_rule_calls_neither_the_implementation_nor_the_specification():
    called = set()

    def note(frame, event, _):
        if event == "call" and frame.f_back.f_globals is vars(history):
            called.add(frame.f_globals["__name__"].partition(".")[0])

    sys.setprofile(note)
    try:
        for case in Bounds(1, 0, worlds=(SLAVE,)).cases():
            case.run(REPAIRED)
    finally:
        sys.setprofile(None)
    assert {name for name in called if name.startswith("hammer2")} == {"hammer2_proofs"}


def opened(world):
    client = Caller(world.specs, world.nmasters, REPAIRED, Script())
    return client, client.open(client.top())


def test_a_refused_write_may_be_read_but_then_the_older_value_may_not():
    client, directory = opened(WORLDS["a master"])
    found, _ = client.lookup(directory, 1, 1)
    content = found.focus.data
    older, content[EDITED] = content[EDITED], 7
    client.history.edited(found, EDITED, 7)
    client.history.ends("modsync", {"cluster": found}, 1)
    for byte in (older, 7):
        content[EDITED] = byte
        client.resolve(found)
    content[EDITED] = older
    with pytest.raises(Violation, match=READS_THE_LAST_WRITE):
        client.resolve(found)


@pytest.mark.slow
@pytest.mark.parametrize("step", ["edit", "edit two", "edit the root"])
@pytest.mark.parametrize("world", sequences.WORLDS)
def test_the_rule_fails_if_every_edit_is_lost(world, step, monkeypatch):
    assert first_failure(REPAIRED, step, world, 0) is None
    monkeypatch.setattr(data, "wdata", lambda cluster: SimpleNamespace(data=bytearray(cluster.focus.data)))
    failure = first_failure(REPAIRED, step, world, 0)
    assert failure.rule == READS_THE_LAST_WRITE
    assert f"has the byte {ON_DISK}" in failure.message


@pytest.mark.parametrize("asked", [0, sequences.FREE])
def test_the_rule_takes_the_range_of_a_search_from_the_caller(asked):
    client, directory = opened(sequences.WORLDS[THREE])
    client.on = Waiving(client.model, REPAIRED, list(Kind))
    lookup = client.model.lookup
    client.model.lookup = lambda parent, key_next, _first, _last, flags: lookup(parent, key_next, FIRST, FIRST, flags)
    with pytest.raises(Violation, match=f"gives key {FIRST}"):
        client.lookup(directory, asked, asked)


def test_the_rule_takes_no_existing_element_for_a_new_one():
    client, directory = opened(sequences.WORLDS[THREE])
    existing, _ = client.lookup(directory, FIRST, FIRST)
    arguments = {"cparent": directory, "supplied": None, "key": 8, "keybits": 0, "bytes": 1024}
    with pytest.raises(Violation, match=f"gives element {FIRST} in place of new element"):
        client.history.ends("create", arguments, (0, existing))


def test_only_an_element_that_another_client_has_removed_may_vanish():
    client, directory = opened(WORLDS["a master"])
    first, second = client.model.nodes[0].elements()
    first.parent = second.parent = None
    client.model.removed_by_others.add(first)
    assert client.lookup(directory, 1, 1)[0] is None
    with pytest.raises(Violation, match=READS_THE_LAST_WRITE):
        client.lookup(directory, 2, 2)


def test_an_operation_may_not_shrink_the_quorum():
    shrink = Edit(
        "hammer2_cluster.original.locking:resolve", "cluster.lost_focus = None", "cluster.pmp.pfs_nmasters = 1"
    )
    with injected(shrink):
        _, _, violation = Case("", PROGRAMS["scan"], "", WORLDS["two masters"]).run(REPAIRED)
    assert "number of masters" in violation.rule


@pytest.mark.parametrize(
    ("wrong", "step", "world", "rule"),
    [
        ("touched", "edit", THREE, mark_rules.ALIKE),
        ("nodes - took if took else set()", "edit", SLAVE, mark_rules.UNDAMAGED),
        ("nodes - took", "create", SLAVE, mark_rules.ONLY_WRITES),
        ("nodes - {min(took)} if took else touched", "edit", THREE, mark_rules.WRITERS_STAY),
    ],
)
def test_each_rule_of_the_marks_can_fail(wrong, step, world, rule):
    with injected(Edit("hammer2_cluster.original.votes:to_mark", "nodes - took if took else touched", wrong)):
        # With F52, a creation that no node takes has still changed the directory.
        assert first_failure(all_but("modified_parents") if step == "create" else REPAIRED, step, world, 1).rule == rule


def test_a_write_clears_ssynced_in_its_own_cluster_and_the_next_search_in_the_parent():
    client, directory = opened(sequences.WORLDS[SLAVE])
    found, _ = client.lookup(directory, FIRST, FIRST)
    assert found.flags & directory.flags & ClusterFlag.SSYNCED
    client.modify(found)
    assert found.flags & (ClusterFlag.MSYNCED | ClusterFlag.SSYNCED) == ClusterFlag.MSYNCED
    client.lookup(directory, SECOND, SECOND)
    assert not directory.flags & ClusterFlag.SSYNCED


def test_a_refused_creation_marks_a_node_whose_directory_it_has_damaged(monkeypatch):
    client, directory = opened(WORLDS["two masters"])

    async def failing_create(parent, *_):
        parent.chain.error = Error.IO if parent.chain.hmp == 1 else Error.NONE
        return Error.IO

    monkeypatch.setattr(client.model, "create", failing_create)
    error, _ = client.run(topology.create(client.on, None, directory, None, 9, 0, BrefType.DATA, 1024, 0))
    assert error
    assert client.model.pfs.behind == {1}


@pytest.mark.parametrize("insertion", ["create", "rename"])
@pytest.mark.parametrize("world", [SUPER_ROOT, THREE])
def test_an_insertion_that_damages_its_directory_fails_on_that_node(insertion, world, monkeypatch):
    client, directory = opened(sequences.WORLDS[world])
    found, _ = client.lookup(directory, FIRST, FIRST)
    assert client.delete(directory, found)
    insert, root = getattr(client.model, insertion), client.model.nodes[0].root

    async def damaging(parent, *arguments):
        result = await insert(parent, *arguments)
        root.error = Error.IO
        return result

    monkeypatch.setattr(client.model, insertion, damaging)
    if insertion == "create":
        error, _ = client.run(topology.create(client.on, None, directory, None, 9, 0, BrefType.DATA, 1024, 0))
    else:
        error = client.run(topology.rename(client.on, directory, found, 0, None))
    expected = (Error.INCOMPLETE, CHAIN_DAMAGED, set()) if world == SUPER_ROOT else (0, 0, {0})
    assert (error, root.flags & CHAIN_DAMAGED, client.model.pfs.behind) == expected


# ---- late members


class Fixed:
    """The same nodes are slow throughout. ``faults`` has the answers to come, by node and question."""

    def __init__(self, slow, faults):
        self.slow_nodes = lambda _run: slow
        self.answer = lambda _run, node, question, answers: (faults.get((node, question)) or [0]).pop(0) or answers[0]
        self.lost_node = self.cancels = self.ends_episode = lambda *_: None


@pytest.mark.parametrize(("failing", "is_accepted", "at_the_return"), [({2}, True, set()), ({0, 1}, False, {0, 1})])
def test_a_late_member_is_marked_only_when_it_fails(failing, is_accepted, at_the_return):
    run = LateRun(WORLDS[THREE], REPAIRED, Fixed(Slow((2,)), {(node, "modify"): ["write error"] for node in failing}))
    root = run.top()
    run.lock(root)
    assert (run.modify(root), run.model.pfs.behind, run.awaited) == (is_accepted, at_the_return, set())
    run.end_episode()
    assert run.model.pfs.behind == failing


@pytest.mark.parametrize("slow", [Slow((node,), pace) for node in range(3) for pace in Pace], ids=str)
def test_a_scan_passes_two_bad_blocks_whichever_node_is_late(slow):
    bad = "one that cannot be read"
    faults = {(0, "block on the way"): [bad], (1, "block on the way"): [None, bad]}
    run = LateRun(WORLDS[THREE], REPAIRED, Fixed(slow, faults))
    directory = run.open(run.top())
    found, key_next = run.lookup(directory, 0, KEY_MAX)
    found, _ = run.next(directory, found, KEY_MAX, key_next)
    assert found.focus.bref.key == 2
    run.end_episode()
    assert len(run.bad_answers_given) == 2


def test_a_failed_soft_write_does_not_wait_for_a_stalled_master():
    run = LateRun(sequences.WORLDS[SOFT], REPAIRED, Fixed(Slow((0,)), {(1, "create"): ["no space"]}))
    directory = run.open(run.top())
    assert (run.create(directory, 8), run.awaited) == (None, set())
    run.end_episode()
    assert directory.error


def test_the_rule_holds_for_soft_clients_until_their_last_soft_master_disconnects():
    schedule = Fixed(Slow(()), {})
    run = LateRun(sequences.WORLDS[TWO_SOFT], REPAIRED, schedule)
    schedule.lost_node = lambda *_: None if run.lost else 1
    directory = run.open(run.top())
    run.model.nodes[2].elements()[0].parent = None
    with pytest.raises(Violation, match=READS_THE_LAST_WRITE):
        run.lookup(directory, FIRST, FIRST)


class RandomSchedule:
    """Any nodes are slow for any time, with any number of faults."""

    def __init__(self, rng):
        self.rng = rng
        self.rate = rng.choice((0.03, 0.1, 0.3))

    def slow_nodes(self, run):
        nodes = [node.number for node in run.model.nodes if self.rng.random() < 0.4]
        return Slow(tuple(nodes), self.rng.choice(list(Pace)))

    def answer(self, _run, _node, question, answers):
        rate = 3 * self.rate if question in ("modify", "create", "rename", "delete") else self.rate
        return self.rng.choice(answers) if self.rng.random() < rate else answers[0]

    def lost_node(self, run, nodes):
        return next((node for node in nodes if node not in run.lost and self.rng.random() < 0.002), None)

    def cancels(self, _run):
        return self.rng.random() < 0.005

    def ends_episode(self, _run):
        return self.rng.random() < 0.15


REPLICATED = [world for world in sequences.WORLDS.values() if len(world.specs) > 1]
LATE_WORLDS = [*REPLICATED, *(World(sequences.WORLDS[THREE].specs[:1] * n, n) for n in (3, 4, 5))]
THREE_STEPS = [*sequences.programs(3).items()]


def random_late_run(seed, worlds=LATE_WORLDS):
    rng = random.Random(seed)
    name, program = rng.choice(THREE_STEPS)
    run = LateRun(rng.choice(worlds), REPAIRED, RandomSchedule(rng))
    try:
        run.run_program(program)
    except Exception as error:
        error.add_note(f"seed {seed}: {name} on {run.model.types} {' '.join(run.story)}")
        raise
    finally:
        run.abandon()
    return run


@pytest.mark.parametrize(
    "runs", [pytest.param(100, marks=pytest.mark.slow), pytest.param(5000, marks=pytest.mark.long)]
)
def test_the_rules_hold_in_random_sequences_with_late_nodes(runs):
    with_marks = sum(bool(random_late_run(seed).model.pfs.behind) for seed in range(runs))
    assert with_marks > runs / 2


@pytest.mark.slow
def test_the_rules_hold_in_random_sequences_with_a_late_super_root():
    runs = [random_late_run(seed, [sequences.WORLDS[SUPER_ROOT], sequences.WORLDS[NO_PFS]]) for seed in range(150)]
    assert any(chain.flags & CHAIN_DAMAGED for run in runs for chain in run.model.chains)


# ---- threads


def two_threads(position, client):
    """Edit one element while the modify of another has reached so many nodes. Then read both."""
    directory = client.open(client.top())
    found = [client.lookup(directory, key, key, Lookup.ALWAYS)[0] if directory else None for key in (FIRST, SECOND)]
    if not all(found) or any(cluster.error for cluster in found):
        return
    rules, client.mark_rules = client.mark_rules, None  # they hold only when neither thread is within a call
    modify, calls = client.model.modify, []

    async def interrupted(chain, flags):
        await modify(chain, flags)
        calls.append(chain)
        if len(calls) == position and client.modify(found[1]):
            client.edit(found[1], EDITED, 2)

    client.model.modify = interrupted
    if client.modify(found[0]):
        client.edit(found[0], EDITED, 1)
    client.model.has_new_faults = False
    for cluster in found:
        client.unlock(cluster)
    client.scan(directory, flags=Lookup.ALWAYS)
    assert not rules or not [*rules.of_the_nodes()]


@pytest.mark.slow
@pytest.mark.parametrize("position", [1, 2, 3])
def test_the_rules_hold_if_another_thread_writes_during_a_write(position):
    [case] = Bounds(1, 2, ("edit",), (THREE,)).cases()
    case = replace(case, program=partial(two_threads, position))
    assert next(search([case], REPAIRED, 2, Coverage()), None) is None
    assert next(search([case], all_but("marked_nodes"), 2, Coverage())).rule == READS_THE_LAST_WRITE


def test_only_a_damaged_parent_excuses_super_roots_without_an_agreed_one():
    def error_of_the_parent(flags):
        world = WORLDS["two super-roots"]
        client = Client(world.specs, world.nmasters, REPAIRED, Script())
        top = client.top()
        assert client.lock(top)
        client.model.nodes[top.focus.hmp].super_root.flags |= flags
        return client.parent(top).error

    assert (error_of_the_parent(0), error_of_the_parent(CHAIN_DAMAGED)) == (0, Error.INCOMPLETE)
    no_winner = Edit("hammer2_proofs.original.operations.reading:Reader._check_directories", "not agreed", "True")
    with injected(no_winner), pytest.raises(Violation, match="a quorum has one parent"):
        error_of_the_parent(0)


def after_a_disturbed_ascent(disturbance):
    state = OperationsMachine()
    state.begin(seed=0, world="two soft masters", bad=0)
    state.open(shared=False)
    state.create(key=38)
    state.with_faults({"node 0: wait for a lock": disturbance}).look_and_load_or_climb(climb=True)
    return state


@pytest.mark.parametrize("removal", ["deleted", "moved to another directory"])
def test_an_element_that_another_client_has_removed_may_be_climbed_again(removal):
    state = after_a_disturbed_ascent(removal)
    above = state.client.parent(state.child)
    assert above.error == (Error.INCOMPLETE if removal == "deleted" else 0)


@pytest.mark.parametrize("change", ["modified", "moved below a new indirect block"])
def test_no_other_change_by_another_client_excuses_a_missing_parent(change):
    state = after_a_disturbed_ascent(change)
    no_winner = Edit("hammer2_proofs.original.operations.reading:Reader._check_directories", "not agreed", "True")
    with injected(no_winner), pytest.raises(Violation, match="a quorum has one parent"):
        state.client.parent(state.child)


def test_a_caller_can_flag_an_element_and_cannot_clear_the_flag():
    client, directory = opened(sequences.WORLDS[SUPER_ROOT])
    accessors.set_chainflags(directory, CHAIN_DAMAGED, REPAIRED)
    accessors.clr_chainflags(directory, CHAIN_DAMAGED, REPAIRED)
    assert not client.lock(client.top())


def test_another_client_may_delete_two_unread_elements_of_one_key_but_no_third_may_vanish():
    state = OperationsMachine()
    state.begin(seed=0, world="a master", bad=0)
    state.open(shared=False)

    def create_and_lose(removed_by_others):
        state.create(key=34)
        chain = state.child.focus
        state.close()
        chain.parent = None
        removed_by_others.add(chain)
        state.open(shared=False)
        state.lookup(beg=3, nolock=False, stale=None)

    create_and_lose(state.client.model.removed_by_others)
    create_and_lose(state.client.model.removed_by_others)
    with pytest.raises(Violation, match="is not found, but its key must be 34"):
        create_and_lose(set())


def test_an_undone_move_leaves_the_nodes_alike_after_another_client_has_deleted_the_entry_on_one():
    state = OperationsMachine()
    state.begin(seed=0, world="three masters, the first lacks a key", bad=0)
    state.open(shared=False)
    state.lookup(beg=2, nolock=False, stale=None)
    state.close_and_keep_the_child()
    state.copy()
    state.with_faults({"node 2: wait for a lock": "deleted"}).open(shared=False)
    state.lookup(beg=2, nolock=False, stale=None)
    state.with_faults({"node 1: create": "no space"}).delete(then="move", key=14)

    model = state.client.model
    attached = [{chain.bref.key for chain in node.chains if chain.parent} for node in model.nodes]
    assert ([keys & {2, 14} for keys in attached], model.pfs.behind) == ([set()] * 3, {2})
