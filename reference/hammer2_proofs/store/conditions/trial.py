"""Try each call in a state, from a fresh copy, and follow the advice until the call works."""

from collections.abc import Hashable
from typing import Final, NamedTuple

from hammer2_proofs.store.conditions import calls
from hammer2_proofs.store.conditions.advice import Action, Advice, advice_in, names_what_is_missing
from hammer2_proofs.store.conditions.building import UNREAD_FILLERS, build
from hammer2_proofs.store.conditions.calls import NEW_NAME, Call, Kind, calls_for
from hammer2_proofs.store.conditions.sight import Observer
from hammer2_proofs.store.conditions.states import DAMAGE, MAJORITY, MASTERS, Fault, Position, State
from hammer2_proofs.store.conditions.steps import Breach, BreachError, Outcome, Steps

MAX_ADVICE: Final = 8
"""An operator takes at most this many advised actions for one call."""


class Failure(NamedTuple):
    """A broken promise, with the steps that led to it."""

    breach: Breach
    detail: str
    log: list[str]

    def __str__(self) -> str:
        return "\n".join((f"  {self.breach.value}: {self.detail}", *(f"    {line}" for line in self.log)))


def _must_work(state: State, call: Call) -> bool:
    """Return whether the faults leave the store no reason to refuse a call."""
    if len(state.intact_nodes) >= MAJORITY:
        return True
    if state.node_at(Position.AHEAD) in state.nodes_with(*DAMAGE) and state.nodes_with(Fault.FULL):
        return False  # outvoting the damaged version takes the full node's promise, and adopting it would cost a file
    concerns_other_file = call.kind is not Kind.REPAIR and call.name != state.site
    return concerns_other_file and len(state.writable_nodes) >= MAJORITY and not state.nodes_with(Fault.DIRECTORY)


class _Operator:
    """A user who wants one call to work, and does what the messages say."""

    def __init__(self, state: State, call: Call, steps: Steps) -> None:
        self._state: Final = state
        self._call: Final = call
        self._steps: Final = steps
        self._tried: Final[set[tuple[Advice, Hashable]]] = set()

    def insist(self, names: list[str]) -> None:
        """Make the call, and repeat it after each advised action. Raises BreachError."""
        outcome = self._steps.take(self._call)
        if _must_work(self._state, self._call):
            self._require_success(outcome)
        if not advice_in(outcome.message):
            if outcome.error is not None and not names_what_is_missing(outcome.error, names):
                raise BreachError(Breach.VAGUE_ERROR, "the error gives no advice, and names no node or file")
            return
        reply = ""
        for _ in range(MAX_ADVICE):
            # The reply to the last action comes first: it says what keeps that action from helping.
            if (advice := self._next_of([*advice_in(reply), *advice_in(outcome.message)])) is None:
                break
            reply = self._follow(advice).message
            outcome = self._steps.take(self._call)
            if outcome.error is None and not advice_in(outcome.message):
                return
        if not (self._is_past_help(outcome, names) or self._is_needed_node(outcome)):
            raise BreachError(Breach.DEAD_END, "the advice does not make the call work")

    def _require_success(self, outcome: Outcome) -> None:
        out_of_step = {report.node for report in outcome.reports if not report.in_step}
        if outcome.error is not None or out_of_step & self._state.writable_nodes:
            raise BreachError(Breach.UNAVAILABLE, "enough masters are usable for this call")

    def _is_past_help(self, outcome: Outcome, names: list[str]) -> bool:
        """Return whether a majority of the disks is lost, and the store says so without advising a repair."""
        actions = {advice.action for advice in advice_in(outcome.message)}
        is_lost = len(self._state.nodes_with(Fault.BLANK)) >= MAJORITY
        is_honest = actions <= {Action.RESCUE, Action.RECONNECT} and names_what_is_missing(outcome.message, names)
        return is_lost and is_honest

    def _is_needed_node(self, outcome: Outcome) -> bool:
        """Return whether only a ``replace`` is refused, without advice, while another node is lost or unwritable."""
        others = {*range(MASTERS)} - {self._call.replaces}
        is_needed = self._call.replaces is not None and not others <= self._state.writable_nodes
        return is_needed and not advice_in(outcome.message)

    def _next_of(self, candidates: list[Advice]) -> Advice | None:
        """Choose the first advice that is new since the last change of the hardware or of the files."""
        disks = self._steps.disks
        removals = sum(advice.action in (Action.REMOVE_FILE, Action.REMOVE_ENTRY) for advice in self._kinds_tried())
        situation = frozenset(disks.absent), frozenset(disks.full), tuple(map(id, disks.images)), removals
        for advice in candidates:
            if (advice, situation) not in self._tried and self._applies(advice):
                self._tried.add((advice, situation))
                return advice
        return None

    def _kinds_tried(self) -> set[Advice]:
        return {advice for advice, _ in self._tried}

    def _applies(self, advice: Advice) -> bool:
        disks = self._steps.disks
        match advice.action:
            case Action.RECONNECT:
                return bool(disks.absent) if advice.node is None else advice.node in disks.absent
            case Action.FREE_SPACE:
                return bool(disks.full) if advice.node is None else advice.node in disks.full
            case Action.MOVE_AWAY | Action.REPLACE | Action.ENLARGE:
                return advice.node is not None
            case _:
                return True

    def _follow(self, advice: Advice) -> Outcome:
        steps = self._steps
        disks = steps.disks
        nodes = {*range(MASTERS)} if advice.node is None else {advice.node}
        steps.log.append(f"advice: {advice}")
        match advice.action:
            case Action.RECONNECT:
                disks.absent -= nodes
            case Action.FREE_SPACE:
                disks.full -= nodes
            case Action.RESCUE:
                steps.save_with_rescue()
            case Action.MOVE_AWAY:
                disks.absent |= nodes
            case Action.RESYNC:
                return steps.take(calls.resync())
            case Action.REPLACE:
                return steps.take(calls.replace(min(nodes)))
            case Action.ENLARGE:
                return steps.take(calls.replace(min(nodes), 2 * max(image.size for image in disks.images)))
            case Action.REMOVE_FILE:
                is_read = self._call.kind is Kind.READ and self._call.name is not None
                return steps.take_advised_removal(calls.remove(str(self._call.name if is_read else self._state.site)))
            case Action.REMOVE_ENTRY:
                return steps.take_advised_removal(calls.remove_damaged_entries())
        return Outcome()


def failures_in(state: State) -> list[Failure]:
    """Return the first broken promise of each call that has one."""
    disks, ledger = build(state)
    observer = Observer({*ledger.names(), NEW_NAME} - {*UNREAD_FILLERS})
    failures = []
    for call in calls_for(state):
        steps = Steps(disks.copy(), ledger, observer)
        try:
            _Operator(state, call, steps).insist(observer.names)
        except BreachError as error:
            failures.append(Failure(error.breach, str(error), steps.log))
        except Exception as error:  # noqa: BLE001 - the store may raise only ClusterError
            failures.append(Failure(Breach.CRASH, f"in or after {call.title}: {error!r}", steps.log))
    return failures
