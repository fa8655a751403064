"""One call of an operation, in which a port takes the place of the body of the reference's function."""

from collections.abc import Callable, Coroutine, Iterator
from itertools import groupby
from types import SimpleNamespace
from typing import Any, Final, cast

import msgspec
from msgspec import UNSET, structs

from hammer2_cluster.core.enforcement import Contracts
from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.objects import Blockref, Chain, Cluster
from hammer2_oracle.conform.operation.by_contracts.live_calls import Broken, LiveCalls, named
from hammer2_oracle.conform.operation.calls import CALLS
from hammer2_oracle.conform.operation.case import OK, ModelledCase
from hammer2_oracle.conform.operation.checker import in_json
from hammer2_oracle.conform.operation.notices import RETURNS_AN_ERROR
from hammer2_oracle.conform.operation.states import changes_in
from hammer2_oracle.conform.port.messages import Done
from hammer2_oracle.operations import record as records
from hammer2_oracle.operations.changes import look
from hammer2_oracle.operations.picture import draw
from hammer2_oracle.operations.recorded import number as number_of
from hammer2_oracle.operations.recorded import unpack
from hammer2_proofs.original.operations.chain_model import Misuse
from hammer2_proofs.original.operations.judge import parameters
from hammer2_spec.original.cluster_rules import ChainView
from hammer2_spec.original.effects import conservation, data, frames, writing
from hammer2_spec.original.effects.entry import Entry, Old
from hammer2_spec.original.quorum_rules import writable_slots
from hammer2_spec.original.semantics import Semantics
from hammer2_spec.vocabulary import CHAIN_DAMAGED

ENDS_NORMALLY: Final = "no assertion fails in a legal call"
RIGHT_FORM: Final = "the result has the form of the protocol"
CLEAN_BLOCK: Final = "the control block describes this read, and keeps nothing of an earlier one"
NO_PARENT: Final = "a deletion without a parent fails"


def _words_of(rule: Callable[..., object]) -> str:
    return rule.__name__.replace("_", " ")


def _holds(rule: Callable[..., object], *arguments: object) -> bool:
    """A rule may assume those before it, and then raises for a result that breaks them."""
    try:
        return bool(rule(*arguments))
    except (AttributeError, LookupError, TypeError, ValueError):
        return False


def _changed_ranges(earlier: bytearray, now: bytearray) -> str:
    offsets = range(min(len(earlier), len(now)))
    runs = [[*run] for differs, run in groupby(offsets, lambda offset: earlier[offset] != now[offset]) if differs]
    return ", ".join(f"{run[0]:#x}-{run[-1]:#x}" for run in runs)


class Performance:
    """Takes the snapshots of the contracts when it is created, and evaluates them on the port's reply."""

    def __init__(self, case: ModelledCase, semantics: Semantics) -> None:
        self.below: Final = LiveCalls(case, semantics)
        self._question: Final = case.question
        self._model: Final = self.below.model
        self._cluster: Final = self._model.clusters.get(case.question.args.get("cluster", -1))
        self._cparent: Final = self._model.clusters.get(case.question.args.get("cparent", -1))
        self._lacks_its_parent: Final = "cparent" in case.question.args and self._cparent is None
        entry = Entry(cast(Any, self.below.on), self._cluster, self._cparent)
        self._old: Final = cast(Old, SimpleNamespace(entry=entry))
        self._fields: Final = {cluster: frames.fields_of(cluster) for cluster in self._model.clusters.values()}
        self._writable: Final = {cluster: writable_slots(self.below.on, cluster) for cluster in entry.before}
        self._observed: frames.Observed | None = None
        self._edits: Final[dict[int, tuple[records.ChainChange, bytearray | None]]] = {}
        """The port's own changes of each chain, with its earlier data."""
        operation = CALLS[case.question.op].operation
        self._arguments: Final = tuple(map(self._argument, parameters(operation)))
        contracts: Contracts = vars(operation)["contracts"]
        self._checks, self._values = contracts.enter(self._arguments, {})
        if case.question.op == "from_chain":  # the cluster takes over the caller's reference and lock
            self.below.log.gains.append((self._values["chain"], 1, 1))

    def _argument(self, name: str) -> object:
        arguments, world = self._question.args, self._model.world
        if name == "key" and "bref" in arguments:
            return arguments["bref"] and (arguments["bref"]["key"], arguments["bref"]["keybits"])
        if look_up := {"chain": world.chain, "ip": world.inode, "pmp": world.pfs}.get(name):
            return look_up(arguments[name])
        objects = {"on": self.below.on, "semantics": self.below.on.semantics, "ptr": self.below.ptr}
        clusters = dict.fromkeys(("cluster", "ocluster", "supplied"), self._cluster) | {"cparent": self._cparent}
        return {**arguments, **objects, **clusters, "callback": lambda _: None}[name]

    def run_the_reference(self) -> None:
        """Make the call without a port. Raise if the reference breaks a contract or misuses the chain layer."""
        started = CALLS[self._question.op].operation(*self._arguments)
        if isinstance(started, Coroutine):
            self.below.on.run(started)
        if self._model.misuses:
            raise Misuse(self._model.misuses[0])

    def first_broken(self, done: Done) -> Broken | None:
        """Return the first rule that a reply breaks, if any."""
        if done.outcome != OK:
            return Broken(ENDS_NORMALLY, done.outcome)
        try:
            self._observed = self._lay_over_the_model(done.state)
            self._values["result"] = self._result(done.result)
        except Broken as broken:
            return broken
        for description, rule, arguments in self._rules(self._observed):
            if not _holds(rule, *arguments):
                return Broken(description, " ".join((rule.__doc__ or "").partition("\n\n")[0].split()))
        return None

    def ending(self, done: Done) -> Iterator[str]:
        """Describe the reply that ``first_broken`` has judged."""
        notices = self.below.notices
        result = done.result if notices.returned is None else notices.returned
        if result is not UNSET:
            yield f"it returns {in_json(result)}"
        yield from (f"then: {in_json(said)}" for said in notices.after_the_call)
        for number, (change, earlier) in self._edits.items():
            if change.data and earlier:
                ranges = _changed_ranges(earlier, deref(unpack(change.data)))
                yield f"it changes these bytes of chain {number}: {ranges}"
        if self._observed:
            clusters = cast(list[Cluster], [*self._observed.arguments, *self._observed.new_clusters])
            yield from (f"afterwards, {line}" for line in draw(clusters))

    def _rules(self, observed: frames.Observed) -> Iterator[tuple[str, Callable[..., object], list[object]]]:
        """Yield the general rules and the operation's own. Those that name the cause most directly come first."""

        def applied(rule: Callable[..., object], *arguments: object) -> tuple[str, Callable[..., object], list[object]]:
            return _words_of(rule), rule, [*arguments]

        below, values = self.below, self._values
        yield applied(conservation.references_and_locks_are_conserved, self._old)
        yield applied(conservation.a_cluster_is_freed_with_its_last_reference, values["result"], self._old)
        for declared, condition, names in self._checks.postconditions:
            yield declared.description, condition, [*map(values.get, names)]
        yield from (applied(rule, observed) for rule in frames.RULES)
        if below.notices.after_the_call:
            rule = data.a_load_delivers_its_first_good_read_once
            yield applied(rule, below.ptr, below.reads, below.deliveries, values.get("OLD"))

    # ---- the state

    def _lay_over_the_model(self, state: records.State) -> frames.Observed:
        model, given = self._model, self._question.world
        self._require_known_objects(state)
        frame = frames.Frame() if self._lacks_its_parent else frames.FRAMES.get(self._question.op, frames.Frame())
        # The model has the effects of the calls, so any further change of a chain is the port's own assignment.
        changes = changes_in(state, structs.replace(given, chains=look(model.chains).records()), ())
        assigned: dict[ChainView, set[str]] = {}
        flagged = []
        for number, change in (changes.chains or {}).items():
            fields = {name for name, value in structs.asdict(change).items() if value is not UNSET}
            if self.below.on.semantics.marked_nodes and change.flags == model.chains[number].flags | CHAIN_DAMAGED:
                flagged.append(model.chains[number])
                fields.remove("flags")
            if forbidden := sorted(fields.difference(frame.of_chains)):  # they might not even leave a tree
                rule = _words_of(frames.only_the_permitted_fields_of_chains_are_assigned)
                raise Broken(rule, f"{', '.join(forbidden)} of chain {number}")
            if fields:
                assigned[model.chains[number]] = fields
            self._edits[number] = change, model.chains[number].data

        stated = given.clusters | (state.clusters or {})
        clusters = {number: record for number, record in stated.items() if number in model.clusters}
        model.world.become(records.State(clusters, chains=changes.chains, behind=changes.behind))
        for number, flags in (changes.inodes or {}).items():
            model.inodes[number].flags = flags
        self.below.assume_final_data_was_flushed()
        return frames.Observed(
            on=self.below.on,
            frame=frame,
            cluster=self._cluster,
            cparent=self._cparent,
            old=self._old,
            writable=self._writable,
            clusters={cluster: self._changed_fields(cluster) for cluster in self._fields},
            new_clusters=[cluster for cluster in model.clusters.values() if cluster not in self._fields],
            chains=assigned,
            flagged=flagged,
            others={name for name, change in (("marks", changes.behind), ("inodes", changes.inodes)) if change},
        )

    def _changed_fields(self, cluster: Cluster) -> set[str]:
        if cluster.id not in self._model.clusters:
            return {"refs"}
        return {name for name, value in frames.fields_of(cluster).items() if value != self._fields[cluster][name]}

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
            raise Broken(RIGHT_FORM, str(error)) from None
        match op:
            case _ if op in RETURNS_AN_ERROR:
                result = self._returned_error()
            case "from_chain" | "copy" | "lookup_init" | "parent":
                result = self._returned_cluster(result)
            case "lookup" | "next":
                result = self._returned_cluster(result.cluster), result.key_next
            case "create" if isinstance(result.error, str):
                raise Broken(RIGHT_FORM, "the error is uninitialized")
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
        return deref(self._cluster).flags & writing.granted_access(self._old) != 0

    def _returned_error(self) -> int:
        """If the port does not show its error, take the one that its caller can read from the cluster."""
        returned, cluster = self.below.notices.returned, deref(self._cluster)
        if self._lacks_its_parent and returned == 0:
            raise Broken(NO_PARENT)
        if returned is not None:
            return returned
        if self._question.op == "lock":
            return cluster.error
        return 0 if self._has_kept_its_access() else writing.error_of_a_refusal(cluster)

    def _owner_of_data(self, number: int | None) -> Chain | None:
        """NULL is also the pointer to the data of a focus that is not loaded."""
        if number is not None:
            return named("chain", self._model.chains, number)
        focus = deref(self._cluster).focus
        has_failed = self._question.op == "modify_ip" and not self._has_kept_its_access()
        return focus if focus is not None and focus.data is None and not has_failed else None

    def _complete_control_block(self, result: records.LoadResult) -> None:
        for call in self._old.entry.calls("callback", "io_getblk"):
            block = deref(self._cluster).iocb = call.target
            is_read = call.name == "io_getblk"
            has_zeros = not is_read and block.chain is not None and block.chain.data is None
            is_stale = (
                result.flags or (is_read and result.error) or (block.chain and not (result.dio_null or has_zeros))
            )
            if is_stale or (result.chain, result.cluster) != (number_of(block.chain), block.cluster.id):
                raise Broken(CLEAN_BLOCK)
            block.error = result.error
            block.dio = bytes(block.chain.bytes) if has_zeros and not result.dio_null else None
            if not (is_read and self.below.notices.after_the_call):  # until the delivery, the port may use these two
                block.lbase = result.lbase
                block.ptr = self.below.ptr if result.ptr_ok else None
