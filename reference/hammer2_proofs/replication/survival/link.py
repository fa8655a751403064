"""The refinement proof: the protocol that the store runs takes only steps of the abstract protocol.

For each action of the store's ``Control``, ``_plan`` names the abstract steps that it stands for. z3 proves that in
related states (see ``relation``) these steps are enabled and lead to related states. The initial states are related
too, so by induction every run of the store has an abstract run, and the theorems of
``hammer2_models.replication.survival`` carry over. The plan need not be trusted: a wrong one can only make the proof
fail.

As in the specification, ``m`` is the setup, ``s`` a state, ``c`` a client, and ``i`` or ``n`` a node. Public names and
messages call the abstract protocol "page".
"""

from collections.abc import Callable, Iterator
from copy import copy
from functools import cached_property
from itertools import combinations, product
from typing import Any, Final, NamedTuple

import z3

from hammer2_cluster.replication.state.control import STEPS, Control
from hammer2_models.replication import survival as abstract
from hammer2_models.replication.protocol import model
from hammer2_models.replication.protocol.reading import has_new_write, quorum_answers
from hammer2_models.replication.protocol.state import (
    Client,
    Node,
    Phase,
    Setup,
    State,
    epoch_of,
    holds_reply,
    losses_so_far,
    sequence_of,
)
from hammer2_models.transition_system import Action, replaced
from hammer2_proofs.replication.survival.invariants import equal_tids_have_equal_writes
from hammer2_proofs.replication.survival.mismatch import described, differences
from hammer2_proofs.replication.survival.relation import RELATION, writes_in
from hammer2_proofs.replication.survival.shapes import (
    CLIENTS,
    LOSSES,
    SLAVES,
    WRITES,
    any_bits,
    any_like,
    any_record,
    fitted,
    plain,
    record_at,
)
from hammer2_proofs.smt import unbounded, values
from hammer2_proofs.smt.lift import Lifter
from hammer2_proofs.smt.obligations import MOSTLY_BOOLEAN, NotReproduced, Obligation, Read
from hammer2_proofs.smt.values import Bits, Truth, choose, conjunction, disjunction, equal, negation
from hammer2_proofs.support.words import counted

ACTIONS: Final = {action.name: action for action in model.STORE_ACTIONS if STEPS.get(action.name) is action.step}
READS: Final = {"Read": has_new_write, "ReadAgain": quorum_answers}
"""The hard reads, each with the test for the master whose version it returns."""
Function = Callable[..., Any]


def _nothing(_m: Setup, _s: State) -> int:
    return 0


def _next_write(_m: Setup, s: State) -> int:
    return 1 << s.begun


def _all_records(m: Setup, s: State) -> int:
    return ~(~0 << losses_so_far(s)) << m.writes


def _counts_its_write(before: State, after: State, begins_one: bool) -> bool:
    return after.begun == (before.begun + 1 if begins_one else before.begun)


_NEW_WRITES: Final = {"Win": _nothing, "Begin": _next_write, "BeginAgain": _nothing, "BeginReplacement": _all_records}
"""The writes that each proposal must add. They are not taken from its result, which could have dropped them."""


class PageStep(NamedTuple):
    """An action of the abstract protocol with its arguments, and the condition under which it is taken."""

    when: Truth
    action: Function
    arguments: tuple[Any, ...]


class Link:
    """The obligations for one number of masters, of clients and of slaves."""

    def __init__(self, masters: int, clients: int = CLIENTS, slaves: int = SLAVES) -> None:
        """Use the setup and the initial state of the store itself."""
        self.clients = clients
        self.slaves = slaves
        control = Control([0] * (masters + slaves), masters, self.clients, writes=WRITES, replacements=LOSSES)
        self.masters = masters
        self.setup = control.setup
        self._initial_states = (
            control.state,
            abstract.State((abstract.Master(),) * masters, (abstract.Client(),) * (self.clients + 1)),
        )
        self._lifter = Lifter({replaced: unbounded.replaced})
        self.state: Any = State(
            tuple(any_record(f"node{i}", Node, clients) for i in range(masters + slaves)),
            tuple(any_record(f"client{c}", Client, clients) for c in range(self.clients)),
        )._replace(known=any_bits("known", (1 << WRITES + LOSSES) - 1), begun=any_bits("begun", WRITES))  # type: ignore[arg-type]  # symbolic
        self.page: Any = any_like("page", self._initial_states[1], masters)
        self._sizes = {model.CLIENTS: self.clients, model.NODES: masters + slaves, model.MASTERS: masters}
        self._client_id, self._node_id = any_bits("c", self.clients - 1), any_bits("i", masters + slaves - 1)

    def without(self, mechanism: str) -> "Link":
        """Return the refinement proof of a protocol that lacks a mechanism."""
        other = copy(self)
        other.setup = self.setup._replace(**{mechanism: False})  # type: ignore[arg-type]  # a mechanism is a bool
        return other

    def _value(self, function: Function, *arguments: Any) -> Any:  # noqa: ANN401 - symbolic
        """Return the value of a call that cannot raise. Raises ValueError if it may."""
        value, is_defined = self._lifter.lift_partial(function, *arguments)
        if is_defined is not True:
            raise ValueError(f"{function.__name__} may raise")
        return value

    def _related(self, state: State, abstract_state: abstract.State) -> Truth:
        conditions: list[Any] = []
        for part in RELATION:
            holds, is_defined = self._lifter.lift_partial(part, self.setup, state, abstract_state)
            conditions += [holds, is_defined]
        return conjunction(*conditions)

    def _is_below(self, index: Bits, size: int) -> Truth:
        return values.contains(tuple(range(size)), index)

    @cached_property
    def _before(self) -> tuple[Truth, ...]:
        return (z3.simplify(self._related(self.state, self.page)),)

    def _lemma(self, action: Action[Any, Any]) -> Iterator[Truth]:
        """Yield instances of a proved invariant of the abstract protocol, whose state is reachable by induction."""
        if action.name in READS:
            instances = [(0, n, k) for n, k in combinations(range(self.masters), 2)]
        elif len(action.over) == 2:
            instances = [(c, n, n) for c in range(self.clients) for n in range(self.masters)]
        else:
            instances = []
        return (self._value(equal_tids_have_equal_writes, self.page, *instance) for instance in instances)

    def _plan(self, name: str, after: Any) -> Iterator[PageStep]:  # noqa: ANN401 - symbolic; one case for each action
        """Yield the abstract steps for an action. An action that is not listed leaves the abstract state unchanged."""
        c = self._client_id
        i = self._node_id
        is_master = self._is_below(self._node_id, self.masters)
        client, node = record_at(self.state.clients, c), record_at(self.state.nodes, i)
        if name in _NEW_WRITES:
            yield self._proposal_step(name, after)
        match name:
            case "Elect" | "Preempt":
                yield PageStep(True, abstract.elect, (c, record_at(after.clients, c).epoch))
            case "Promise":
                yield PageStep(True, abstract.promise, (c, i))
            case "Restamp" | "Deliver":
                yield PageStep(is_master, abstract.send, (c, i))
                yield PageStep(is_master, abstract.accept, (i,))
            case "Ready" | "Acknowledge":
                yield PageStep(True, abstract.commit, (c,))
            case "WriteFail" | "NoSpace" | "FlushFail" | "Disconnect":
                yield PageStep(is_master, abstract.crash, (i,))
            case "SyncBegin":
                recovers = equal(client.phase, Phase.RECOVER)
                yield PageStep(is_master, abstract.crash, (i,))
                yield PageStep(conjunction(is_master, recovers), abstract.send, (c, i))
                yield PageStep(conjunction(is_master, negation(recovers)), abstract.resync, (c, i))
            case "Flush" | "SyncFinish":
                if name == "SyncFinish":
                    yield PageStep(conjunction(is_master, node.blank), abstract.refill, (i,))
                    yield PageStep(conjunction(is_master, negation(node.blank)), abstract.accept, (i,))
                yield PageStep(is_master, abstract.flush, (i,))
                yield from self._confirmation_steps(node, after, is_master)
            case "LoseMedia":
                for loss in range(1, LOSSES + 1):
                    yield PageStep(
                        equal(record_at(after.nodes, i).media_lost, loss), abstract.lose_disk, (i, WRITES + loss - 1)
                    )
            case "Read" | "ReadAgain":
                yield from self._read_steps(name)

    def _proposal_step(self, name: str, after: Any) -> PageStep:  # noqa: ANN401 - symbolic
        """Return the abstract step in which a client proposes a version, with the tid that the store chose."""
        client = record_at(after.clients, self._client_id)
        tid = abstract.Tid(self._value(epoch_of, client.tid), self._value(sequence_of, client.tid))
        writes = self._value(writes_in, self.setup, self._value(_NEW_WRITES[name], self.setup, self.state))
        if name == "Win":
            return PageStep(True, abstract.win, (self._client_id, tid))
        return PageStep(True, abstract.begin, (self._client_id, tid, writes))

    def _confirmation_steps(self, node: Any, after: Any, is_master: Truth) -> Iterator[PageStep]:  # noqa: ANN401 - symbolic
        """Yield a confirmation for each client to which the action adds a reply of the node."""
        for c in range(self.clients):
            node_after = record_at(after.nodes, self._node_id)
            had_reply = self._value(holds_reply, node, c)
            has_reply = self._value(holds_reply, node_after, c)
            yield PageStep(conjunction(is_master, negation(had_reply), has_reply), abstract.confirm, (c, self._node_id))

    def _read_steps(self, name: str) -> Iterator[PageStep]:
        """Yield the steps of a hard read: take one master's version, let its holders confirm it, and commit."""
        reader = self.clients  # the abstract protocol has one more client, for hard reads
        first: Any = 0
        for n in reversed(range(self.masters)):
            first = choose(self._value(READS[name], self.setup, self.state, n), n, first)
        yield PageStep(True, abstract.read, (reader, first))
        tid = record_at(self.state.nodes, first).durable_tid
        for n, master in enumerate(self.state.nodes[: self.masters]):
            agrees = conjunction(negation(master.blank), equal(master.durable_tid, tid))
            yield PageStep(agrees, abstract.confirm, (reader, n))
        yield PageStep(True, abstract.commit, (reader,))

    def of_action(self, action: Action[Any, Any]) -> Obligation:
        """Return the obligation that an action raises nothing, and is matched by the abstract protocol."""
        indices = [self._client_id if domain == model.CLIENTS else self._node_id for domain in action.over]
        in_range = [
            self._is_below(index, self._sizes[domain]) for index, domain in zip(indices, action.over, strict=True)
        ]
        result, is_defined = self._lifter.lift_partial(action.step, self.setup, self.state, *indices)
        result = values.optional(result)
        required: list[Truth] = []
        after = fitted(result.value or self.state, self.state, required)
        plan = list(self._plan(action.name, after))
        abstract_state = self.page
        for when, step, arguments in plan:
            taken, raises_nothing = self._lifter.lift_partial(step, abstract_state, *arguments)
            taken = values.optional(taken)
            required.append(disjunction(negation(when), conjunction(raises_nothing, negation(taken.none))))
            abstract_state = choose(when, taken.value or abstract_state, abstract_state)
        abstract_state = fitted(abstract_state, self.page, required)
        required.append(self._value(_counts_its_write, self.state, after, action.name == "Begin"))
        goal = conjunction(
            is_defined, disjunction(result.none, conjunction(*required, self._related(after, abstract_state)))
        )

        def reproduce(read: Read) -> str:
            steps = [(step, plain(read(arguments))) for when, step, arguments in plan if read(when)]
            return self._replayed(action, plain(read(tuple(indices))), steps, *plain(read((self.state, self.page))))

        # An action that is never enabled makes its obligation vacuous.
        happens = conjunction(*in_range, disjunction(negation(result.none), negation(is_defined)))
        cases = self._cases(disjunction(negation(happens), goal), indices)
        return Obligation(
            f"{self._size}: {action.name} is matched by the abstract protocol",
            (*self._before, *self._lemma(action), happens),
            conjunction(*cases),
            reproduce,
            z3_options=MOSTLY_BOOLEAN,
        )

    def _cases(self, goal: Truth, indices: list[Bits]) -> Iterator[Truth]:
        """Split a goal by the indices. Most of each case then simplifies to a hypothesis, which is much faster."""
        bits = [bit for index in indices for bit in index.bit.values()]
        for case in product((z3.BoolVal(False), z3.BoolVal(True)), repeat=len(bits)):
            pairs = list(zip(bits, case, strict=True))
            here = conjunction(*(bit == value for bit, value in pairs))
            yield disjunction(negation(here), z3.simplify(z3.substitute(goal, *pairs)))

    def _replayed(
        self,
        action: Action[Any, Any],
        indices: tuple[int, ...],
        steps: list[tuple[Function, tuple[Any, ...]]],
        state: State,
        abstract_state: abstract.State,
    ) -> str:
        """Run a counterexample in CPython, and describe it. Raises NotReproduced."""
        call = f"{action.name}({', '.join(map(str, indices))})"
        lines = ["  in this state (defaults omitted)", *described(self.setup, state)]
        try:
            after = action.step(self.setup, state, *indices)
        except (ArithmeticError, LookupError, ValueError) as error:
            return "\n".join([*lines, f"  the step {call} raises {error!r}"])
        if after is None:
            raise NotReproduced(f"{call} is not enabled in {state}")
        before = set(lines)
        lines += [f"  the step {call} gives", *(line for line in described(self.setup, after) if line not in before)]
        for step, arguments in steps:
            if (abstract_state := step(abstract_state, *arguments)) is None:
                return "\n".join([*lines, f"  but the abstract protocol does not allow {step.__name__}"])
        broken = [part.__name__.replace("_", " ") for part in RELATION if not part(self.setup, after, abstract_state)]
        if not _counts_its_write(state, after, action.name == "Begin"):
            broken.append("begun counts the writes")
        fits: list[Truth] = []
        fitted(after, self.state, fits)
        if not broken and all(fits):
            raise NotReproduced(f"the abstract protocol matches {call} in {state}")
        lines.append(f"  which breaks: {', '.join(broken) or 'every field is within its range'}")
        return "\n".join([*lines, *differences(self.setup, after, abstract_state)])

    @property
    def _size(self) -> str:
        parts = [counted(self.masters, "master")]
        if self.clients != CLIENTS:
            parts.append(f"{self.clients} clients")
        if self.slaves != SLAVES:
            parts.append(counted(self.slaves, "slave"))
        return ", ".join(parts)

    def obligations(self) -> Iterator[Obligation]:
        """Yield the axiom of majorities, the base case, and an obligation for each action of the store."""
        left, right = (any_like(f"{name}.votes", frozenset(), self.masters) for name in ("one", "two"))
        later = any_like("later", self._initial_states[1], self.masters)  # votes are counted in different states
        first = self._value(abstract.is_majority, self.page, left)
        second = self._value(abstract.is_majority, later, right)
        meet = values.truth(values.bit_and(left, right, _defined))
        yield Obligation(f"{self._size}: two majorities intersect", (first, second), meet)
        within = values.less_or_equal(left, right, _defined)
        yield Obligation(f"{self._size}: a set that contains a majority is one", (first, within), second)
        yield Obligation(f"{self._size}: every action of the store is lifted", (), ACTIONS.keys() == STEPS.keys())
        yield Obligation(
            f"{self._size}: a new store corresponds",
            (),
            all(conjunct(self.setup, *self._initial_states) for conjunct in RELATION),
        )
        for action in ACTIONS.values():
            yield self.of_action(action)


def _defined(condition: Truth, otherwise: str) -> None:
    if condition is not True:
        raise ValueError(otherwise)
