"""The protocol as a model: actions, invariants, bounds and symmetries.

Read ``hammer2_models.replication.survival`` first. It has the part that safety depends on, without switches or bounds.
"""

from collections.abc import Callable

from hammer2_models.replication.protocol import (
    failures,
    inductive,
    invariants,
    reading,
    resynchronization,
    sessions,
    soft,
    witnesses,
    writing,
)
from hammer2_models.replication.protocol.goals import goal_of, no_write_is_pending
from hammer2_models.replication.protocol.notation import SHOWN
from hammer2_models.replication.protocol.ranks import ranked
from hammer2_models.replication.protocol.sessions import EPOCHS
from hammer2_models.replication.protocol.state import (
    SEQUENCES,
    UNLIMITED,
    Client,
    Node,
    Phase,
    Setup,
    Soft,
    State,
    majority,
    mixture,
)
from hammer2_models.transition_system import Action, Model, StepInvariant

CLIENTS, NODES, MASTERS, SOFT, ALL_EPOCHS = "clients", "nodes", "masters", "soft", "epochs"


def groups(masters: int, nodes: int, views: tuple[int, ...]) -> tuple[tuple[int, ...], ...]:
    """Return the groups of interchangeable nodes: those of the same type and in the same views."""
    by_role: dict[tuple[bool, ...], list[int]] = {}
    for i in range(nodes):
        by_role.setdefault((i < masters, *(view >> i & 1 == 1 for view in views)), []).append(i)
    return tuple(tuple(group) for group in by_role.values())


ACTIONS: tuple[Action[Setup, State], ...] = (
    Action("Elect", sessions.elect, (CLIENTS,)),
    Action("Preempt", sessions.preempt, (CLIENTS,), fault=True),
    Action("Promise", sessions.promise, (CLIENTS, MASTERS), fair_over=MASTERS),
    Action("Win", sessions.win, (CLIENTS,)),
    Action("Restamp", sessions.restamp, (CLIENTS, NODES), fair_over=NODES),
    Action("Ready", sessions.ready, (CLIENTS,)),
    Action("GiveUp", sessions.give_up, (CLIENTS,)),
    Action("CrashClient", sessions.crash_client, (CLIENTS,), fault=True),
    Action("Begin", writing.begin, (CLIENTS,), fair=False),
    Action("BeginReplacement", writing.begin_replacement, (CLIENTS,)),
    Action("Deliver", writing.deliver, (CLIENTS, NODES), fair_over=NODES),
    Action("WriteFail", writing.write_fail, (CLIENTS, NODES), fault=True),
    Action("Flush", writing.flush, (NODES,), fair_over=NODES),
    Action("FlushFail", writing.flush_fail, (NODES,), fault=True),
    Action("Acknowledge", writing.acknowledge, (CLIENTS,)),
    Action("Disconnect", failures.disconnect, (NODES,), fault=True),
    Action("Reconnect", failures.reconnect, (NODES,), fair_over=NODES),
    Action("SyncBegin", resynchronization.sync_begin, (CLIENTS, NODES), fair_over=NODES),
    Action("SyncFinish", resynchronization.sync_finish, (NODES,), fair_over=NODES),
    Action("SyncRefused", resynchronization.sync_refused, (NODES,), fair_over=NODES),
    Action("SyncInterrupt", resynchronization.sync_interrupt, (NODES,), fault=True),
    Action("Read", reading.read, (), fair=False),
)
LOSE_MEDIA: Action[Setup, State] = Action("LoseMedia", failures.lose_media, (MASTERS,), fault=True)
BEGIN_AGAIN: Action[Setup, State] = Action("BeginAgain", writing.begin_again, (CLIENTS,), fair=False)
READ_AGAIN: Action[Setup, State] = Action("ReadAgain", reading.read_again, (), fair=False)
READER: tuple[Action[Setup, State], ...] = (
    Action("ReadStart", reading.read_start, (), fair=False),
    Action("ReadAnswer", reading.read_answer, (MASTERS,), fair_over=MASTERS),
    Action("ReadEnd", reading.read_end),
)
PARTITION: tuple[Action[Setup, State], ...] = (
    Action("Cut", failures.cut, (CLIENTS, NODES), fault=True),
    Action("Heal", failures.heal, (CLIENTS, NODES), fair_over=NODES),
    Action("Answer", sessions.answer, (CLIENTS, NODES), fair_over=NODES),
)
SPACE: tuple[Action[Setup, State], ...] = (
    Action("NoSpace", writing.no_space, (CLIENTS, NODES), fault=True),
    Action("NoSpaceForCopy", failures.no_space_for_copy, (NODES,), fault=True),
    Action("FreeSpace", failures.free_space, (NODES,), fair_over=NODES),
)
STORE_ACTIONS: tuple[Action[Setup, State], ...] = (*ACTIONS, BEGIN_AGAIN, READ_AGAIN, LOSE_MEDIA, *SPACE)
"""The actions that the store takes."""
SOFT_MASTER: tuple[Action[Setup, State], ...] = (
    Action("SoftFollow", soft.soft_follow, (CLIENTS, SOFT), fair=False),
    Action("SoftWrite", soft.soft_write, (SOFT,), fair=False),
)
ELECT_FREELY: Action[Setup, State] = Action("ElectFreely", sessions.elect_freely, (CLIENTS, ALL_EPOCHS), fault=True)
OPTIONAL_RECONNECT: Action[Setup, State] = Action("ComeBack", failures.reconnect, (NODES,), fault=True)
ABORT: Action[Setup, State] = Action("Abort", sessions.abort, (CLIENTS,))
CRASH: Action[Setup, State] = Action("Crash", failures.crash, (NODES,), fault=True)

DESCRIPTIONS = {
    "promise": "a majority of masters promises an epoch, durably, before a session's first write",
    "restamp": "a session stamps the recovered version with its own epoch before serving it",
    "refuse_lower_epochs": "a node that promised a higher epoch also refuses resynchronization",
    "never_lower": "a resynchronization that would lower the tid on a node's media neither begins nor ends",
    "flush_before_ack": "acknowledged means flushed on a majority of masters",
    "read_flushed": "a hard read counts flushed versions, not those in memory",
    "unique_tids": "a tid is never reused, even after an aborted write",
    "epoch_in_tid": "a tid begins with the epoch of the session that made it",
    "check_predecessor": "a node accepts a write only if it has exactly the preceding version",
    "disable_on_disconnect": "a disconnected node is write-disabled and loses its dirty data",
    "disable_on_write_failure": "a node that failed a write is write-disabled",
    "resync_before_eligible": "a reconnected node accepts no writes until it is resynchronized",
    "blank_is_no_evidence": "replaced media makes no promise and reports no version",
    "record_replacement": "replaced media is admitted by a recorded write that commits without it",
    "disabled_is_evidence": "a write-disabled node's version counts in a recovery",
    "volatile_is_evidence": "in a recovery, a node reports the version in its memory",
    "fixed_majority": "a quorum is a majority of the configured masters, not of the reachable ones",
    "keep_old_version": "a node keeps its old version until the copy of the new one is complete",
    "exclusive_pass": "a resynchronization that was overtaken gets a pass that blocks new writes",
    "replacement_first": "recording a replacement precedes other writes",
    "wait_for_all": "a new write waits until all eligible nodes have received the last one",
    "sound_votes": "only error-free masters with a complete version answer a hard read",
    "majority_tid": "the version that a majority has decides, not the highest one reported",
    "stamp_last": "a copy gets the tid of its version when it is complete, not when it begins",
    "spare_kept_version": "freeing space never removes the version that is kept until a copy is complete",
    "resolve_at_begin": "the quorum is checked when a write begins, not when its cluster was locked",
}
"""The description of each protocol mechanism."""

ALTERNATIVE_DESCRIPTIONS = {
    "settle_at_promise": "a node that makes a promise is write-disabled if it has dirty data",
    "admit_between_writes": "replaced media is filled between writes only",
    "void_lost_promises": "a promise is void as soon as the media that held it is lost",
    "one_torn_at_a_time": "no master is resynchronized while another lacks a complete version",
    "copy_committed_only": "a session starts no resynchronization until it has recovered",
    "torn_is_no_evidence": "a recovery ignores the tid of an incomplete copy",
    "unmarked_copies": "an interrupted in-place copy is not marked as incomplete",
    "eligible_votes": "only masters that are not write-disabled answer a hard read",
    "session_reads": "a session answers reads from its own version, without asking a node",
}
"""Alternative mechanisms that were explored. None is part of the protocol."""

INVARIANTS = (
    invariants.every_intact_majority_has_all_acknowledged_writes,
    invariants.hard_reads_return_all_acknowledged_writes,
    invariants.equal_tids_have_equal_content,
    invariants.nodes_reported_in_sync_are_up_to_date,
    invariants.partial_copies_never_appear_in_sync,
    invariants.the_focus_is_valid,
    invariants.msynced_and_ssynced_are_accurate,
)
TWO_CLIENTS = (invariants.writable_sessions_share_a_master,)
SESSION_READS = (invariants.local_reads_return_all_acknowledged_writes,)
NONATOMIC_READS = (invariants.nonatomic_reads_return_all_earlier_writes,)
STEP_INVARIANTS: tuple[StepInvariant[Setup, State], ...] = (
    StepInvariant(
        invariants.write_disabled_media_is_unchanged, exempt=("Restamp", "SyncBegin", "SyncFinish", "LoseMedia")
    ),
    StepInvariant(invariants.writable_sessions_end_only_when_preempted, only=("GiveUp",)),
    StepInvariant(invariants.acknowledged_versions_are_nested, only=("Acknowledge",)),
    StepInvariant(invariants.known_writes_stay_known),
    StepInvariant(invariants.acknowledged_writes_become_known, only=("Acknowledge",)),
    StepInvariant(invariants.writes_returned_by_a_read_become_known, only=("Read",)),
)
STEPS_OF_NONATOMIC_READS: tuple[StepInvariant[Setup, State], ...] = (
    StepInvariant(invariants.required_writes_are_fixed_when_a_read_begins),
    StepInvariant(invariants.writes_returned_by_a_nonatomic_read_become_known, only=("ReadEnd",)),
)
STEPS_OF_SOFT_MASTERS: tuple[StepInvariant[Setup, State], ...] = (
    StepInvariant(invariants.soft_master_writes_are_preserved, exempt=("SoftWrite",)),
)
STRENGTHENING_STEPS: tuple[StepInvariant[Setup, State], ...] = (
    StepInvariant(inductive.durable_tids_never_decrease, exempt=("LoseMedia",)),
    StepInvariant(inductive.promised_epochs_never_decrease, exempt=("LoseMedia",)),
    StepInvariant(inductive.disconnected_nodes_do_not_change, exempt=("Reconnect", "ComeBack", "LoseMedia", "Crash")),
)
WITNESSES = (
    witnesses.a_new_session_has_a_quorum_after_a_failure,
    witnesses.a_reconnected_master_is_ahead_of_all_others,
    witnesses.two_resynchronizations_at_once,
    witnesses.all_writes_are_acknowledged,
    witnesses.an_unacknowledged_write_survives_a_recovery,
)


def expected(setup: Setup, soft_masters: int = 0) -> tuple[Callable[[Setup, State], bool], ...]:
    """Return the witnesses that are reachable within these bounds."""
    result = list(WITNESSES)
    if setup.faithful_clients and setup.steady_nodes and len(setup.views) == 1 and not setup.partitions:
        # A session ends when no source is left, and any node that has flushed the pending write is a source.
        result.remove(witnesses.an_unacknowledged_write_survives_a_recovery)
        if not setup.losses:
            result.remove(witnesses.a_reconnected_master_is_ahead_of_all_others)
    if setup.writes > 1 or setup.endless:
        result.append(witnesses.a_resynchronization_was_overtaken_by_a_write)
    if setup.faults > setup.masters - majority(setup) and not setup.steady_nodes:
        result.append(failures.no_quorum_is_connected)
        if setup.history:
            result.append(witnesses.a_quorum_was_lost_and_regained)
    if any(view.bit_count() > majority(setup) for view in setup.views):
        result.append(witnesses.a_write_was_acknowledged_while_a_node_stalled)
    if setup.losses and setup.masters > majority(setup):
        result.append(witnesses.a_replaced_master_is_back_in_sync)
        if setup.losses > 1:
            result.append(witnesses.a_second_replacement_is_back_in_sync)
    if setup.late_finish:
        result.append(witnesses.a_pass_outlived_its_session)
    if setup.space:
        result.append(witnesses.a_node_is_full)
    if len(setup.views) > 1:
        result.append(witnesses.two_sessions_at_once)
        if setup.partitions and setup.faults > 1:
            result.append(witnesses.two_sessions_in_a_partition)
        if setup.free_epochs:
            result.append(witnesses.a_client_requests_an_epoch_below_a_promised_one)
    if soft_masters:
        result.append(witnesses.a_soft_master_diverged)
    return tuple(result)


def enabled_actions(setup: Setup, soft_masters: int = 0) -> tuple[Action[Setup, State], ...]:
    """Return the actions that exist for these bounds and mechanisms."""
    actions = [
        action
        for action in ACTIONS
        if not (action.name == "Preempt" and len(setup.views) == 1)
        # With one client, no node promises another epoch during a pass, and no media overtakes a copy to it.
        and not (action.name == "SyncRefused" and len(setup.views) == 1 and not setup.admit_between_writes)
        and not (action.name == "CrashClient" and setup.faithful_clients)
        and not (action.name in ("Disconnect", "Reconnect") and setup.steady_nodes)
        and not (action.name == "WriteFail" and not setup.disable_on_write_failure)
        and not (action.name == "BeginReplacement" and not (setup.losses and setup.record_replacement))
        # Two masters have no majority without one of them.
        and not (action.name == "BeginReplacement" and setup.masters == majority(setup) and setup.fixed_majority)
    ]
    if setup.losses:
        actions.append(LOSE_MEDIA)
    if setup.endless:
        actions.append(BEGIN_AGAIN)
    if setup.reader:
        actions.extend(READER)
    if not setup.unique_tids:
        actions.append(ABORT)
    if not setup.disable_on_disconnect:
        actions.append(CRASH)
    if setup.partitions:
        actions.extend(PARTITION)
    if setup.space:
        actions.extend(SPACE)
    if setup.free_epochs:
        actions.append(ELECT_FREELY)
    if setup.stay_away:
        actions = [OPTIONAL_RECONNECT if action.name == "Reconnect" else action for action in actions]
    if soft_masters:
        actions.extend(SOFT_MASTER)
    return tuple(actions)


def protocol(
    setup: Setup,
    slaves: int = 0,
    *,
    warm: bool = True,
    soft_masters: int = 0,
    operations: bool = False,
    strengthened: bool = False,
) -> Model[Setup, State]:
    """Build the protocol model for these bounds.

    Args:
        setup: bounds and mechanisms.
        slaves: how many nodes besides the masters.
        warm: start with all nodes synchronized and one session open; else with no session.
        soft_masters: how many soft masters.
        operations: the goal is that operations complete, not that all nodes are synchronized.
        strengthened: also check the auxiliary invariants that make the others inductive.
    """
    nodes = setup.masters + slaves
    clients = [Client() for _ in setup.views]
    if warm:
        clients[0] = Client(phase=Phase.READY)
    epochs = EPOCHS - 1 if setup.elections >= UNLIMITED or setup.free_epochs else setup.elections
    # One write more than counted for the replacement; a session's numbers start again with each epoch.
    sequences = SEQUENCES - 1
    tids = epochs * SEQUENCES + sequences
    content = 2 * mixture(setup) - 1
    unlimited_faults = setup.faults >= UNLIMITED
    ranges = {
        "nodes.promised": epochs,
        "nodes.durable_tid": tids,
        "nodes.volatile_tid": tids,
        "nodes.snapshot_tid": tids,
        "nodes.durable_content": content,
        "nodes.volatile_content": content,
        "nodes.snapshot_content": content,
        "nodes.owner": len(clients) - 1,
        "nodes.replies": (1 << len(clients)) - 1,
        "nodes.media_lost": setup.losses,
        "nodes.earlier_records": content if setup.losses > 1 else 0,
        "nodes.cut": (1 << len(clients)) - 1 if setup.partitions else 0,
        "nodes.full": int(setup.space),
        "nodes.pass_epoch": epochs if setup.late_finish else 0,
        "soft.tid": tids,
        "outage": int(setup.history),
        "clients.epoch": epochs,
        "clients.tid": tids,
        "clients.prior_tid": tids,
        "clients.content": content,
        "clients.prior_content": content,
        "known": content,
        "begun": setup.writes,
        "faults": 0 if unlimited_faults else setup.faults,
        "elections": 0 if setup.elections >= UNLIMITED else setup.elections,
        "read_tid": tids if setup.reader else 0,
        "read_content": content if setup.reader else 0,
        "read_since": content if setup.reader else 0,
    }
    return Model(
        name="protocol",
        setup=setup,
        initial=(State(nodes=(Node(),) * nodes, clients=tuple(clients), soft=(Soft(),) * soft_masters),),
        sizes={NODES: nodes, MASTERS: setup.masters, CLIENTS: len(clients), SOFT: soft_masters, ALL_EPOCHS: EPOCHS},
        ranges=ranges,
        actions=enabled_actions(setup, soft_masters),
        invariants=(
            *INVARIANTS,
            *(TWO_CLIENTS if len(clients) > 1 else ()),
            *(NONATOMIC_READS if setup.reader else ()),
            *(SESSION_READS if setup.session_reads else ()),
            *(inductive.strengthening(setup) if strengthened else ()),
        ),
        step_invariants=(
            *STEP_INVARIANTS,
            *(STEPS_OF_NONATOMIC_READS if setup.reader else ()),
            *(STEPS_OF_SOFT_MASTERS if soft_masters else ()),
            *(STRENGTHENING_STEPS if strengthened else ()),
        ),
        witnesses=expected(setup, soft_masters),
        normalize=ranked if setup.rank_tids else None,
        alike=groups(setup.masters, nodes, setup.views),
        symmetric=NODES,
        goal=no_write_is_pending if operations else goal_of(setup),
        shown=SHOWN,
    )
