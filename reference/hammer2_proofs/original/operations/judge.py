"""Runs operations on the model, checks the rules common to all of them, and computes the expected results.

``Judge`` is the base of the checking clients: ``Reader`` adds the operations that read, and ``Client`` those that
write. Between operations, each chain's references and locks must equal the sum over the clusters that hold it, so a
leak is reported at the operation that causes it. The expected verdicts, trusted members and winners of a vote come from
the functions in ``spec/`` that the contracts use. The judge applies them to the model's trees, and under any semantics.
The rule across calls, in ``history``, shares nothing with them.

The *deciding* members are those whose answer settles an operation: a quorum of masters, or one member of a type in
``DECIDING_ALONE``. A *bad answer* is a fault or another unusual result that the model's chain layer gives.
"""

from collections.abc import Callable, Collection, Coroutine, Mapping, Sequence
from functools import cache, partial
from inspect import signature
from textwrap import indent
from typing import Any, Final, NamedTuple, Protocol, TypeGuard, cast

from icontract import ViolationError

from hammer2_cluster.core.outcomes import Fatal, deref
from hammer2_cluster.original import lookups
from hammer2_cluster.original.call_log import CallLog
from hammer2_cluster.original.chain_layer import ChainLayer
from hammer2_cluster.original.contracts import ONE_CALL
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_cluster.original.runner import Runner
from hammer2_cluster.original.sequential import Sequential
from hammer2_proofs.original.operations.chain_model import QUESTIONS, Chooser, Misuse, Model, Node, NodeSpec
from hammer2_proofs.original.operations.frame_rules import Frame
from hammer2_proofs.original.operations.history import READS_THE_LAST_WRITE, History
from hammer2_proofs.original.operations.mark_rules import MarkRules
from hammer2_proofs.support.broken_rule import first_frames
from hammer2_spec import cluster_rules as rules
from hammer2_spec import quorum_rules
from hammer2_spec.effects.searches import asked_slots, deciding_focus, element_of, winning_slots
from hammer2_spec.effects.writing import error_of_a_refusal
from hammer2_spec.quorum_rules import DECIDING_ALONE
from hammer2_spec.semantics import ACROSS_CALLS, Semantics, all_but, repairs_directories
from hammer2_spec.vocabulary import CLUSTER_RDOK, CLUSTER_WROK, CLUSTER_ZFLAGS, ClusterFlag, PfsType
from hammer2_spec.vote.configuration import Verdict
from hammer2_spec.vote.resolve import majority

CONTRACTS: Final = "Every contract is kept"
PERVASIVE: Final = ("counted_masters", "isolated_errors", "cleared_access")
"""Without these repairs, almost every run breaks one of their rules, for example at its first unlock.

A run stops at its first violation, so a set that has none of them, such as the original, is judged without those rules.
"""
_VOTING: Final = (
    "lookup",
    "next",
    "parent",
    "modify",
    "modify_ip",
    "modsync",
    "resize",
    "create",
    "rename",
    "delete",
    "snapshot",
)


class Violation(AssertionError):
    """A rule was violated. It names the rule and the operation."""

    def __init__(self, rule: str, operation: str, detail: str = "", crash: Exception | None = None) -> None:
        if rule == CONTRACTS:  # the detail is the contract, which says more
            super().__init__(f"{detail.removesuffix('.')}; violated after {operation}")
        else:
            super().__init__(f"{rule.removesuffix('.')}; violated after {operation}{': ' if detail else ''}{detail}")
        self.rule = rule
        self.operation = operation
        self.frames = "" if crash is None else "\n" + indent(first_frames(crash), "  ")
        """The lines that lead to an unexpected exception, to be appended to a report."""


class Observer(Protocol):
    """Receives a client's operations as they run."""

    def begins(self, operation: str, args: dict[str, object]) -> None:
        """Note the start of an operation."""

    def ends(self, result: object) -> None:
        """Note its result."""

    def fails(self, end: Exception) -> None:
        """Note its exception."""


class NullObserver:
    """An observer that ignores everything."""

    def begins(self, operation: str, args: dict[str, object]) -> None:
        """Do nothing."""

    def ends(self, result: object) -> None:
        """Do nothing."""

    def fails(self, end: Exception) -> None:
        """Do nothing."""


def is_cluster(result: object) -> TypeGuard[Cluster]:
    """Return whether a value is a cluster."""
    return isinstance(result, Cluster)


@cache
def parameters(operation: Callable[..., Any]) -> list[str]:
    """Return the names of an operation's parameters."""
    return list(signature(operation).parameters)


ALWAYS: Final = (
    rules.is_referenced,
    rules.the_focus_is_none_or_a_member,
    rules.slots_beyond_nchains_are_empty,
    rules.no_slot_holds_a_released_chain,
)
"""The invariants of every cluster."""


class Write(NamedTuple):
    """The state before a write."""

    decides: int
    """The PfsType of the deciding members."""
    granted: int
    """The WROK bits that all clusters involved have."""
    able: int
    """The number of deciding members that can take the write."""
    others: Mapping[Chain, tuple[tuple[object, ...], bytes | None]]
    """The state of the members that must not be written."""


class _Ideal(NamedTuple):
    """Stands for a runner in the rules of the specification, which must not inherit the defects of the real one."""

    semantics: Semantics


class LoggingRunner(Sequential):
    """A sequential runner that logs the members that leave a cluster."""

    def __init__(self, chains: ChainLayer, semantics: Semantics, notes: list[tuple[object, ...]]) -> None:
        super().__init__(chains, semantics)
        self._notes = notes

    def left(self, chain: Chain) -> None:
        """Log that a member has left."""
        self._notes.append(("left", chain))


class Judge:
    """Performs operations and checks the rules after each."""

    def __init__(self, specs: Sequence[NodeSpec], nmasters: int | None, semantics: Semantics, chooser: Chooser) -> None:
        self.model = Model(specs, nmasters, chooser)
        self.model.may_damage_elements = repairs_directories(semantics)
        self.checks_frames = any(getattr(semantics, name) for name in PERVASIVE)
        """Whether the rules of the ``PERVASIVE`` repairs apply."""
        if self.checks_frames and nmasters is not None:  # quorums intersect only if every master counts
            nmasters = self.model.nmasters = max(nmasters, sum(spec.type == PfsType.MASTER for spec in specs))
        self.nmasters = nmasters
        self.on: Runner = LoggingRunner(CallLog(self.model), semantics, self.model.notes)
        excused = ACROSS_CALLS if self.checks_frames else ACROSS_CALLS + PERVASIVE
        self.ideal: Final = _Ideal(all_but(*(name for name in excused if not getattr(semantics, name))))
        self.checks_across_calls = all(getattr(semantics, name) for name in ONE_CALL)
        """Without one of those repairs, a rule of a single call fails, and that names the defect better."""
        self.history: Final = History(self.model, partial(self.demand, False, READS_THE_LAST_WRITE))
        has_marks = self.checks_across_calls and semantics.marked_nodes
        self.mark_rules: Final = MarkRules(self.model, repairs_directories(semantics)) if has_marks else None
        self._roles: Final = self._roles_in_the_pfs()
        self.observer: Observer = NullObserver()
        self.doing = "nothing"
        self._broken = False
        self.finds_tables = False
        """Whether the last search had MATCHIND, with which a block table counts as an element."""
        self.bad = 0
        """The number of bad answers from the chain layer during the last operation."""

    def top(self, nchains: int | None = None) -> Cluster:
        """Return the root directory's cluster, referenced and unlocked, with only ``nchains`` slots if given."""
        nodes = self.model.nodes[:nchains]
        cluster = self.model.kmalloc()
        cluster.pmp = self.model.pfs
        cluster.refs = 1
        cluster.nchains = len(nodes)
        cluster.flags = ClusterFlag.NOSYNC
        for i, node in enumerate(nodes):
            cluster.array[i].chain = node.root
            node.root.refs += 1
        if self.checks_across_calls:
            self.history.mount(cluster, nodes)
        return cluster

    def _roles_in_the_pfs(self) -> tuple[int, ...]:
        pfs = self.model.pfs
        return () if pfs is None else (pfs.pfs_nmasters, *pfs.pfs_types)

    def miss_a_write(self) -> None:
        """Let the last node miss another client's write to the root directory."""
        self.model.miss_a_write()

    # ---- performing

    def demand(self, holds: object, rule: str, detail: str = "") -> None:
        """Raise Violation for the rule unless it holds."""
        if not holds:
            self._broken = True
            raise Violation(rule, self.doing, detail)

    def obeys(self, rule: Callable[[Any], bool], cluster: Cluster) -> None:
        """Raise Violation unless the cluster obeys a rule of the specification."""
        if not rule(cluster):
            self.demand(False, " ".join((rule.__doc__ or "").split()), f"cluster {cluster.id}")

    def perform(self, operation: Callable[..., Any], *args: object) -> Any:  # noqa: ANN401 - whatever it returns
        """Run one operation, and check the common rules."""
        bad_before = self.bad_answers()
        clusters = {*self.model.clusters}
        given = [arg for arg in args if is_cluster(arg)]
        members = [(cluster, [item.chain for item in cluster.array]) for cluster in given]
        if parameters(operation)[-1] == "semantics":
            args = (*args, self.on.semantics)
        frame = Frame(operation, args) if self.checks_frames else None
        result = self.do(operation, *args)
        if frame:
            for rule in frame.violations(result):
                self.demand(False, rule)
        if operation is lookups.next:  # next refills its second cluster
            members = members[:1]
        for cluster, chains in members:
            self._check_departures_are_reported(cluster, chains)
        self.bad = self.bad_answers() - bad_before
        results = result if isinstance(result, tuple) else (result,)
        returned = {cluster.id for cluster in results if is_cluster(cluster)}
        leaked = {*self.model.clusters} - clusters - returned
        self.demand(not leaked, "Every cluster that is made is given to the caller or given back", f"{sorted(leaked)}")
        self.judge()
        if self.mark_rules and self.doing in _VOTING:
            for cluster in filter(is_cluster, (*given, *results)):
                self._check_synced_flags(cluster)
        return result

    def _check_synced_flags(self, cluster: Cluster) -> None:
        """This includes the parent of a call, and a cluster that it has refused."""
        untrue = cluster.flags & (ClusterFlag.MSYNCED | ClusterFlag.SSYNCED) & ~self.verdict_on(cluster).flags
        self.demand(
            not untrue, "MSYNCED and SSYNCED are set only if those members are in sync", f"cluster {cluster.id}"
        )

    def _check_departures_are_reported(self, cluster: Cluster, before: Sequence[Chain | None]) -> None:
        """Check that every member that left the cluster was queued for resynchronization (C81)."""
        if cluster.refs == 0:
            return
        held = {i: chain for i, chain in enumerate(before) if chain is not None}
        soft_masters = {i: chain for i, chain in held.items() if self.model.types[i] == PfsType.SOFT_MASTER}
        if self.on.semantics.no_soft_fallback and soft_masters and not rules.has_members(cluster):
            held = soft_masters  # the others have left with them, without a failure
        for i, old_chain in held.items():
            if cluster.array[i].chain is None:
                reported = {chain.hmp for (chain,) in self.noted("left") if isinstance(chain, Chain)}
                self.demand(
                    old_chain.hmp in reported,
                    "A member that leaves a cluster is reported for resynchronization",
                    f"{i}",
                )

    def do(self, operation: Callable[..., Any], *args: object) -> Any:  # noqa: ANN401 - whatever it returns
        """Run one operation, and check only that it ends normally and keeps the rules across calls."""
        self.doing = operation.__name__
        names = parameters(operation)
        if names[0] == "on":
            args = (self.on, *args)
        self.model.notes.clear()
        arguments = {name: arg for name, arg in zip(names, args, strict=False) if name != "semantics"}
        mark_rules = self.mark_rules if isinstance(self.on, Sequential) else None
        if mark_rules:
            mark_rules.before_a_call(self.doing)
        answered = len(self.model.answered)
        self.observer.begins(self.doing, arguments.copy())
        try:
            result = operation(*args)
            if isinstance(result, Coroutine):
                result = self.run(result)
        except Fatal as end:
            raise self._failed("No operation faults, asserts or panics", end) from end
        except Misuse as end:
            raise self._failed("The chain layer's preconditions are met", end) from end
        except ViolationError as end:
            raise self._failed(CONTRACTS, end) from end
        self.observer.ends(result)
        if self.model.misuses:
            raise Violation("The chain layer's preconditions are met", self.doing, self.model.misuses[0])
        self.demand(self._roles_in_the_pfs() == self._roles, "No operation changes the roles or the number of masters")
        self.history.ends(self.doing, arguments, result)
        for rule, detail in mark_rules.of_a_call(self.doing, self.model.answered[answered:]) if mark_rules else ():
            self.demand(False, rule, detail)
        return result

    def _failed(self, rule: str, end: Exception) -> Violation:
        self._broken = True
        self.observer.fails(end)
        return Violation(rule, self.doing, str(end).splitlines()[0], crash=None if rule == CONTRACTS else end)

    def run(self, operation: Coroutine[Any, Any, Any]) -> Any:  # noqa: ANN401 - whatever it returns
        """Run an operation's coroutine and return its result."""
        assert isinstance(self.on, Sequential)  # noqa: S101 - subclasses with other runners override this
        return self.on.run(operation)

    def bad_answers(self) -> int:
        """Count the chain layer's bad answers so far."""
        return sum(count for (question, answer), count in self.model.given.items() if answer != QUESTIONS[question][0])

    def noted(self, what: str) -> list[tuple[object, ...]]:
        """Return the arguments of the model's log entries of one kind from the last operation."""
        return [tuple(arguments) for kind, *arguments in self.model.notes if kind == what]

    def passes_on(self, what: str, *arguments: object) -> None:
        """Check that the last operation passed the caller's arguments on to all calls of one kind."""
        noted = self.noted(what)
        self.demand(
            all(passed == arguments for passed in noted), "The caller's arguments are passed on", f"{what}: {noted}"
        )

    @property
    def has_kept_the_rules(self) -> bool:
        """Whether no rule has been violated."""
        return not self._broken

    def judge(self) -> None:
        """Check that every reference and lock belongs to exactly one cluster, and that the invariants hold."""
        refs: dict[Chain, int] = {}
        locks: dict[Chain, int] = {}
        for cluster in self.model.clusters.values():
            locked = rules.is_locked(cluster)
            for chain in self.model.members_of(cluster):
                refs[chain] = refs.get(chain, 0) + cluster.refs
                locks[chain] = locks.get(chain, 0) + locked
            for rule in ALWAYS:
                self.obeys(rule, cluster)
            if self.checks_frames:
                self.obeys(rules.access_needs_a_focus, cluster)
        for chain in self.model.chains:
            if chain.refs != refs.get(chain, 0) or chain.locks != locks.get(chain, 0):
                where = f"chain {chain.id} of node {chain.hmp}: {chain.refs} refs, {chain.locks} locks"
                self.demand(chain.refs == refs.get(chain, 0), "Every reference taken is released exactly once", where)
                self.demand(False, "Every lock taken is released exactly once", where)

    def is_gone(self, cluster: Cluster, last: bool) -> None:
        """Check a cluster after a reference was dropped. ``last``: it was the only one."""
        freed = cluster.id in self.model.freed
        self.demand(last == freed, "The last reference, and no other, destroys the cluster")
        left = cluster.focus is not None or any(item.chain is not None for item in cluster.array)
        self.demand(not freed or not left, "A destroyed cluster refers to nothing")

    # ---- expected results

    def verdict_on(self, cluster: Cluster) -> Verdict:
        """Return the specified verdict on the members, using their inodes' tids."""
        return quorum_rules.specified_verdict(self.ideal, cluster)

    def deciding_type(self, cluster: Cluster) -> int:
        """Return the deciding PfsType: soft master, soft slave, super-root or master, in that order."""
        present_types = {self.model.types[i] for i, _ in cluster.members()}
        return next((pfs_type for pfs_type in DECIDING_ALONE if pfs_type in present_types), PfsType.MASTER)

    def needed(self, pfs_type: int = PfsType.MASTER) -> int:
        """Return how many deciding members are needed: a quorum of masters, or one of any other type."""
        return majority(self.nmasters) if pfs_type == PfsType.MASTER and self.nmasters is not None else 1

    def deciding(self, cluster: Cluster, pfs_type: int | None = None) -> list[tuple[Node, Chain]]:
        """Return the error-free members of the deciding type. Masters must be at the quorum's tid."""
        wanted = self.deciding_type(cluster) if pfs_type is None else pfs_type
        trusted = quorum_rules.trusted_slots(self.ideal, cluster)
        return [(self.model.nodes[i], deref(cluster.array[i].chain)) for i in trusted if self.model.types[i] == wanted]

    def tid(self, chain: Chain) -> int:
        """Return the tid of a chain or, for a block table, of its inode."""
        return quorum_rules.voting_tid(self.ideal, chain)

    def is_out_of_the_pfs(self, chain: Chain | None) -> bool:
        """Return whether a chain belongs to the super-root topology above the world's PFS."""
        return chain is not None and chain.pmp is self.model.spmp

    def inode_of(self, chain: Chain) -> Chain:
        """Return the inode above a block table, or else the chain itself."""
        return cast("Chain", rules.owner_of(chain))

    def may_be_read(self, cluster: Cluster) -> list[int]:
        """Return the members that the specified verdict allows to be read."""
        return quorum_rules.slots_with(self.ideal, cluster, self.verdict_on(cluster).flags & CLUSTER_RDOK)

    def may_be_written(self, cluster: Cluster) -> list[Chain]:
        """Return the members that the specified verdict allows to be written."""
        slots = quorum_rules.slots_with(self.ideal, cluster, self.verdict_on(cluster).flags & CLUSTER_WROK)
        return [deref(cluster.array[i].chain) for i in slots]

    def first_elements(
        self, cluster: Cluster, beg: int, end: int, scanning: Collection[int] | None = None
    ) -> dict[int, Chain | None]:
        """Return the first element of a range in each slot that a search asks. scanning: the slots of a scan."""
        asked = asked_slots(self.may_be_read(cluster), scanning)
        return {i: self.first_of(self.model.nodes[i], deref(cluster.array[i].chain), beg, end) for i in asked}

    def first_of_quorum(
        self, cluster: Cluster, beg: int, end: int, scanning: Collection[int] | None = None
    ) -> tuple[bool, Chain | None]:
        """Return whether the deciding members agree on the first element of a range, and that element."""
        firsts = self.first_elements(cluster, beg, end, scanning)
        votes = {i: element_of(first) for i, first in firsts.items()}
        winners = winning_slots(self.ideal, cluster, deciding_focus(self.ideal, cluster), votes)
        return bool(winners), firsts[winners[0]] if winners else None

    def first_of(self, node: Node, parent: Chain, beg: int, end: int) -> Chain | None:
        """Return a node's first element in a range. A file with embedded data is its own element."""
        inode = self.inode_of(parent)
        if inode.data is not None and inode.data[0x051] & 1:
            return inode
        held = node.entries(inode) if self.finds_tables else node.elements(inode)
        return next(
            (
                element
                for element in held
                if beg < element.bref.key + 2**element.bref.keybits and element.bref.key <= end
            ),
            None,
        )

    def anywhere(self, key: int) -> bool:
        """Return whether any node has an element with this key."""
        return any(chain.bref.key == key for node in self.model.nodes for chain in node.elements())

    def holders(self, key: int, pfs_type: int) -> int:
        """Count the nodes of a type that hold this key. Masters must be at the majority's tid."""
        true_tid = self.model.true_tid()
        types = self.model.types
        nodes = [candidate for candidate in self.model.nodes if types[candidate.number] == pfs_type]
        nodes = [candidate for candidate in nodes if pfs_type != PfsType.MASTER or candidate.spec.tid == true_tid]
        return sum(any(element.bref.key == key for element in node.elements()) for node in nodes)

    # ---- checks after particular operations

    def check_resolved(self, cluster: Cluster, follows: int | None = None) -> None:
        """Check a resolved cluster against the specification.

        follows: the slot that must be the focus if it is as good as the one that resolve chooses.
        """
        self.obeys(rules.what_is_locked_holds_its_chains_locked, cluster)
        verdict = quorum_rules.specified_verdict(self.ideal, cluster, follows)
        self.demand(
            cluster.error == verdict.error,
            "A cluster has an error exactly if its members cannot serve it",
            f"error {cluster.error}, expected {verdict.error}",
        )
        self.demand(
            cluster.flags & CLUSTER_ZFLAGS == verdict.flags & CLUSTER_ZFLAGS,
            "A cluster's flags say what its members allow",
            f"{cluster.flags:#x}, expected {verdict.flags:#x}",
        )
        if not cluster.error:
            self.obeys(rules.without_an_error_there_is_a_focus_without_error, cluster)
            slot = cluster.slot_of(cluster.focus)
            self.demand(
                slot == verdict.focus,
                "The focus is the member that resolve chooses, or follows another cluster's",
                f"member {slot}, expected {verdict.focus}",
            )

    def check_unservable(self, cluster: Cluster) -> None:
        """Check that a refused cluster really could not be served."""
        self.demand(self.verdict_on(cluster).error, "A cluster whose quorum, or soft member, responds can be locked")

    def check_usable(self, cluster: Cluster) -> None:
        """Check that a cluster's chains are locked, and that it has a focus or an error."""
        self.obeys(rules.what_is_locked_holds_its_chains_locked, cluster)
        self.obeys(rules.without_an_error_there_is_a_focus_without_error, cluster)
        self.obeys(rules.an_error_grants_no_access, cluster)

    def check_derived(self, cluster: Cluster, like: Cluster, refs: int = 1, *, is_above: bool = False) -> None:
        """Check that a derived cluster has the PFS and the slots of its source.

        is_above: it may instead be a cluster of super-roots above the PFS.
        """
        above = is_above and any(self.is_out_of_the_pfs(chain) for _, chain in cluster.members())
        rule = "A cluster belongs to the PFS of the one that it is made from, or to none above it"
        self.demand(cluster.pmp is (None if above else like.pmp), rule)
        self.demand(cluster.nchains == like.nchains, "A cluster has the slots of the one that it is made from")
        self.demand(
            cluster.refs == refs, "A new cluster has one reference, others those that were taken", f"{cluster.refs}"
        )

    def check_refused(self, cluster: Cluster, error: int, write: "Write") -> None:
        """Check that a failed write really was impossible, and that it reported the cause."""
        fit = write.able - self.bad >= self.needed(write.decides)
        self.demand(not fit, "A write succeeds where a quorum of nodes is fit for it", f"{write.able} are")
        self.demand(not cluster.flags & write.granted, "A write fails only where a quorum cannot be written")
        self.demand(error == error_of_a_refusal(cluster), "A write that fails says why", f"error {error}")

    def flags_are_kept(self, before: int, cluster: Cluster, *, locked: bool) -> None:
        """Check that LOCKED is as expected, and that no other flag outside the verdict has changed."""
        others = ~(CLUSTER_ZFLAGS | ClusterFlag.LOCKED)
        self.demand(rules.is_locked(cluster) == locked, "LOCKED says whether a cluster is locked")
        self.demand(cluster.flags & others == before & others, "Flags that are no verdict stay", f"{cluster.flags:#x}")
