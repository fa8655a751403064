"""One call of an operation, in which a port takes the place of the body of the reference's function."""

from collections.abc import Coroutine, Iterable, Iterator
from types import SimpleNamespace
from typing import Any, Final, cast

import msgspec
from msgspec import UNSET, structs

from hammer2_cluster.core.enforcement import Contracts
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.objects import Blockref, Chain, Cluster
from hammer2_oracle.conform.operation.by_contracts.clauses import (
    CLEAN_BLOCK,
    CONSERVATION,
    ENDS_NORMALLY,
    MARK_FIRST,
    NO_PARENT,
    RIGHT_FORM,
    Broken,
    Rule,
    binds_a_port,
    broken,
    clause_of,
)
from hammer2_oracle.conform.operation.by_contracts.live_calls import LiveCalls, named
from hammer2_oracle.conform.operation.calls import CALLS
from hammer2_oracle.conform.operation.case import OK, ModelledCase
from hammer2_oracle.conform.operation.checker import performances
from hammer2_oracle.conform.operation.notices import RETURNS_AN_ERROR
from hammer2_oracle.conform.operation.states import changes_in
from hammer2_oracle.conform.port.messages import Done
from hammer2_oracle.operations import record as records
from hammer2_oracle.operations.changes import look
from hammer2_oracle.operations.kind import in_json
from hammer2_oracle.operations.recorded import number as number_of
from hammer2_oracle.operations.replay import arguments_of
from hammer2_proofs.original.operations.chain_model import Misuse
from hammer2_proofs.original.operations.judge import parameters
from hammer2_spec.breach import Breach, Holds
from hammer2_spec.cluster_rules import ChainView
from hammer2_spec.effects import conservation, data, frames, writing
from hammer2_spec.effects.entry import Entry, Old
from hammer2_spec.quorum_rules import writable_slots
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import CHAIN_DAMAGED


def _answer_of(rule: Rule, arguments: Iterable[object]) -> Holds | None:
    """A clause may assume the others, and then raises for a reply that breaks them. Return None in that case."""
    try:
        return cast(Holds, rule(*arguments))
    except AttributeError, LookupError, TypeError, ValueError:
        return None


def _changes(earlier: dict[str, object], now: dict[str, object]) -> dict[str, frames.Change]:
    return {name: frames.Change(earlier[name], value) for name, value in now.items() if value != earlier[name]}


class Performance:
    """Takes the snapshots of the contracts when it is created, and evaluates them on the port's reply."""

    def __init__(self, case: ModelledCase, semantics: Semantics) -> None:
        self.case: Final = case
        self.below: Final = LiveCalls(case, semantics)
        self._question: Final = case.question
        self._model: Final = self.below.model
        self.cluster: Final = self._model.clusters.get(case.question.args.get("cluster", -1))
        self.cparent: Final = self._model.clusters.get(case.question.args.get("cparent", -1))
        self._lacks_its_parent: Final = "cparent" in case.question.args and self.cparent is None
        entry = Entry(cast(Any, self.below.on), self.cluster, self.cparent)
        self._old: Final = cast(Old, SimpleNamespace(entry=entry))
        self._fields: Final = {cluster: frames.fields_of(cluster) for cluster in self._model.clusters.values()}
        self._writable: Final = {cluster: writable_slots(self.below.on, cluster) for cluster in entry.before}
        self.result: object = UNSET
        """The result, as the reference's function would return it."""
        self.observed: frames.Observed | None = None
        self.edits: Final[dict[int, tuple[records.ChainChange, bytearray | None]]] = {}
        """The port's own changes of each chain, with its earlier data."""
        operation = CALLS[case.question.op].operation
        args = records.decode_arguments(case.question.op, case.question.args)
        self._arguments: Final = arguments_of(
            case.question.op, args, self._model.world, self.below.on, callback=lambda _: None, ptr=self.below.ptr
        )
        contracts: Contracts = vars(operation)["contracts"]
        self._checks, self._values = contracts.enter(self._arguments, {})
        if case.question.op == "from_chain":  # the cluster takes over the caller's reference and lock
            self.below.log.gains.append((self._values["chain"], 1, 1))

    def run_the_reference(self) -> ModelledCase:
        """Make the call without a port, and return the case with these calls and this result as the expected ones.

        Raise if the reference breaks a contract or misuses the chain layer.
        """
        operation, recording = CALLS[self._question.op].operation, self.below.recording
        arguments = dict(zip(parameters(operation), self._arguments, strict=True))
        recording.begins(self._question.op, {name: arguments[name] for name in arguments.keys() - {"on", "semantics"}})
        started = operation(*self._arguments)
        self.result = self.below.on.run(started) if isinstance(started, Coroutine) else started
        if self._model.misuses:
            raise Misuse(self._model.misuses[0])
        recording.ends(self.result)
        recorded = next(performances(recording.trace("")), self.case)
        return ModelledCase.of(recorded._replace(question=self._question), self.case.layer)

    def first_broken(self, done: Done) -> Broken | None:
        """Return the clause of the earliest stage that a reply breaks, which is the likely cause of any others."""
        if done.outcome != OK:
            return broken(ENDS_NORMALLY, "the outcome", done.outcome, OK)
        try:
            self.observed = self._lay_over_the_model(done.state)
            self.result = self._result(done.result)
        except Broken as error:
            return error
        answers = [(rule, _answer_of(rule, arguments)) for rule, arguments in self._rules(self.observed)]
        if breaches := [Broken(clause_of(rule), answer) for rule, answer in answers if isinstance(answer, Breach)]:
            return min(breaches, key=lambda each: each.breach.stage)
        for rule, answer in answers:
            if not answer:
                found = "of a shape that this clause cannot read"
                return broken(clause_of(rule), "the reply", found, "as the clause says")
        if late := self.below.notices.late_mark(self._question, done, self.below.answered):
            subject = f"at chain_unlock(chain {late.chain}), the set of marked nodes"
            return broken(MARK_FIRST, subject, late.shown, f"{late.due}, which adds the node of that member")
        return None

    def _rules(self, observed: frames.Observed) -> Iterator[tuple[Rule, Iterable[object]]]:
        """Yield the clauses with their arguments, as ``clauses_of`` lists them."""
        below = self.below
        values = self._values | {"result": self.result, "reads": below.reads, "deliveries": below.deliveries}
        for _, rule, names in self._checks.postconditions:
            if binds_a_port(rule) and rule not in CONSERVATION:
                yield rule, map(values.get, names)
        for rule in data.AFTER_THE_READS if below.notices.after_the_call else ():
            yield rule, map(values.get, parameters(rule))
        for rule in frames.rules_of(observed.frame):
            yield rule, [observed]
        yield conservation.references_and_locks_are_conserved, [self._old]
        yield conservation.a_cluster_is_freed_with_its_last_reference, [self.result, self._old]

    # ---- the state

    def _lay_over_the_model(self, state: records.State) -> frames.Observed:
        model, given = self._model, self._question.world
        self._require_known_objects(state)
        frame = frames.Frame() if self._lacks_its_parent else frames.FRAMES.get(self._question.op, frames.Frame())
        # The model has the effects of the calls, so any further change of a chain is the port's own assignment.
        present = look(model.chains).records()
        changes = changes_in(state, structs.replace(given, chains=present), ())
        assigned: dict[ChainView, dict[str, frames.Change]] = {}
        flagged = []
        for number, change in (changes.chains or {}).items():
            chain, earlier = model.chains[number], structs.asdict(present[number])
            fields = {
                name: frames.Change(earlier[name], value)
                for name, value in structs.asdict(change).items()
                if value is not UNSET
            }
            if self.below.on.semantics.marked_nodes and change.flags == chain.flags | CHAIN_DAMAGED:
                flagged.append(chain)
                del fields["flags"]
            for name in sorted(fields.keys() - {"error", *frame.of_chains}):  # they might not even leave a tree
                clause = clause_of(frames.only_the_permitted_fields_of_chains_are_assigned)
                raise Broken(clause, frames.forbidden_assignment(chain, name, fields[name]))
            if fields:
                assigned[chain] = fields
            self.edits[number] = change, chain.data

        others = self._marks_and_inodes()
        for pfs, record in zip(model.world.pmps, given.pmps, strict=True):  # a port may have lost a disconnect
            pfs.behind = set(record.behind or ())
        stated = given.clusters | (state.clusters or {})
        clusters = {number: record for number, record in stated.items() if number in model.clusters}
        model.world.become(records.State(clusters, chains=changes.chains, behind=changes.behind))
        for number, flags in (changes.inodes or {}).items():
            model.inodes[number].flags = flags
        self.below.assume_final_data_was_flushed()
        return frames.Observed(
            on=self.below.on,
            frame=frame,
            cluster=self.cluster,
            cparent=self.cparent,
            old=self._old,
            writable=self._writable,
            clusters={cluster: self._changed_fields(cluster) for cluster in self._fields},
            new_clusters=[cluster for cluster in model.clusters.values() if cluster not in self._fields],
            chains=assigned,
            flagged=flagged,
            others=_changes(others, self._marks_and_inodes()),
        )

    def _marks_and_inodes(self) -> dict[str, object]:
        marks = [sorted(pfs.behind) for pfs in self._model.world.pmps]
        return {"marks": marks, "inodes": [inode.flags for inode in self._model.inodes]}

    def _changed_fields(self, cluster: Cluster) -> dict[str, frames.Change]:
        if cluster.id not in self._model.clusters:
            return {"refs": frames.Change(self._fields[cluster]["refs"], "0, and it is freed")}
        return _changes(self._fields[cluster], frames.fields_of(cluster))

    def _require_known_objects(self, state: records.State) -> None:
        model = self._model
        clusters = (state.clusters or {}).values()
        in_clusters = [number for cluster in clusters for number in (cluster.focus, *cluster.slots)]
        for kind, count, numbers in (
            ("chain", len(model.chains), [*(state.chains or ()), *in_clusters]),
            ("cluster", model.made, [*(state.clusters or ())]),
            ("inode", len(model.inodes), [*(state.inodes or ())]),
            ("PFS", len(model.world.pmps), [*(state.behind or ()), *(cluster.pmp for cluster in clusters)]),
        ):
            for number in {*numbers} - {None, *range(count)}:
                named(kind, (), number)
        for number in state.freed or ():
            named("freed cluster", dict.fromkeys(model.freed), number)

    # ---- the result

    def _result(self, sent: object) -> object:
        """Convert a result to that of the reference's function."""
        op = self._question.op
        try:
            result = msgspec.convert(None if sent is UNSET else sent, records.OPERATIONS[op][1])
        except msgspec.ValidationError as error:
            raise broken(RIGHT_FORM, "result", in_json(sent or None), f"of another form ({error})") from None
        match op:
            case _ if op in RETURNS_AN_ERROR:
                result = self._returned_error()
            case "from_chain" | "copy" | "parent":
                result = named("returned cluster", self._model.clusters, result)
            case "lookup_init":
                result = self._returned_cluster(result)
            case "lookup" | "next":
                result = self._returned_cluster(result.cluster), result.key_next
            case "create" if isinstance(result.error, str):
                raise broken(RIGHT_FORM, "result.error", "uninitialized", "0 or an error")
            case "create":
                result = result.error, self._returned_cluster(result.cluster)
            case "bref":
                result = Blockref(*structs.astuple(result))
            case "rdata" | "wdata" | "modify_ip":
                result = self._owner_of_data(result)
            case "load_async":
                self._complete_control_block(result)
        return result

    def _returned_cluster(self, number: int | None) -> Cluster | None:
        return None if number is None else named("cluster", self._model.clusters, number)

    def _has_kept_its_access(self) -> bool:
        return deref(self.cluster).flags & writing.granted_access(self._old) != 0

    def _returned_error(self) -> int:
        """If the port does not show its error, take the one that its caller can read from the cluster."""
        returned, cluster = self.below.notices.returned, deref(self.cluster)
        if self._lacks_its_parent and returned == 0:
            raise broken(NO_PARENT, "the returned error", 0, "an error, because cparent is NULL")
        if returned is not None:
            return returned
        if self._question.op == "lock":
            return cluster.error
        return 0 if self._has_kept_its_access() else writing.error_of_a_refusal(cluster)

    def _owner_of_data(self, number: int | None) -> Chain | None:
        """NULL is also the pointer to the data of a focus that is not loaded."""
        if number is not None:
            return named("chain", self._model.chains, number)
        focus = deref(self.cluster).focus
        has_failed = self._question.op == "modify_ip" and not self._has_kept_its_access()
        return focus if focus is not None and focus.data is None and not has_failed else None

    def _complete_control_block(self, result: records.LoadResult) -> None:
        for call in self._old.entry.calls("callback", "io_getblk"):
            block = deref(self.cluster).iocb = call.target
            is_read = call.name == "io_getblk"
            has_zeros = not is_read and block.chain is not None and block.chain.data is None
            for field, found, allowed, is_checked in (
                ("flags", result.flags, 0, True),
                ("error", result.error, 0, is_read),
                ("dio", "NULL" if result.dio_null else "set", "NULL", block.chain is not None and not has_zeros),
                ("chain", result.chain, number_of(block.chain), True),
                ("cluster", result.cluster, block.cluster.id, True),
            ):
                if is_checked and found != allowed:
                    raise broken(CLEAN_BLOCK, f"after the call, iocb.{field}", found, allowed)
            block.error = result.error
            block.dio = bytes(block.chain.bytes) if has_zeros and not result.dio_null else None
            if not (is_read and self.below.notices.after_the_call):  # until the delivery, the port may use these two
                block.lbase = result.lbase
                block.ptr = self.below.ptr if result.ptr_ok else None
