"""The rules by which a run with late nodes must match the program's sequential runs.

The *reference* is the sequential run without faults. A node is *faultless* if it has had no fault, and the reference
has trusted it so far. A run with bad answers is also compared with the sequential run that gets the same ones.
"""

from collections.abc import Collection, Iterable
from itertools import dropwhile
from typing import Final

from hammer2_cluster.original.data import rdata
from hammer2_cluster.original.objects import Cluster
from hammer2_cluster.original.snapshot import CLID, FSID
from hammer2_proofs.original.operations.caller import EDIT, FAILED, Call
from hammer2_proofs.original.operations.chain_model import UNWRITTEN_ELEMENT
from hammer2_proofs.original.operations.lateness.late_programs import reconnect
from hammer2_proofs.original.operations.lateness.late_run import LateRun
from hammer2_proofs.original.operations.lateness.sequential import (
    Answer,
    Fact,
    Program,
    Record,
    SequentialRun,
    facts_of,
    trusted_nodes,
)
from hammer2_proofs.original.operations.search import World
from hammer2_spec.quorum_rules import DECIDING_ALONE
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import PfsType

ALL_OR_NOTHING: Final = ("create", "snapshot")
"""The writes that take back what they have added if they fail."""


class SequentialRuns:
    """The sequential runs of one program in one world, each made once."""

    def __init__(self, program: Program, world: World, semantics: Semantics) -> None:
        self.program: Final = program
        self.world: Final = world
        self.semantics: Final = semantics
        self.reference: Final = SequentialRun(program, world, semantics)
        self._records: Final[dict[frozenset[Answer], list[Record]]] = {frozenset(): self.reference.records}

    def records_with(self, answers: Collection[Answer]) -> list[Record]:
        """Return the calls of the run with these bad answers, or none if that run does not ask their questions."""
        key = frozenset(answers)
        if key not in self._records:
            run = SequentialRun(self.program, self.world, self.semantics, key)
            self._records[key] = run.records if run.gave_every_answer else []
        return self._records[key]


def _results_of(calls: Iterable[Call]) -> list[tuple[str, object]]:
    return [(call.name, call.result) for call in calls]


def _since_the_reconnect(calls: Iterable[Call]) -> list[tuple[str, object]]:
    return _results_of(dropwhile(lambda call: call.name != reconnect.__name__, calls))


def has_the_results_of(records: list[Record], run: LateRun) -> bool:
    """Return whether a run has so far made the recorded calls, with their results."""
    return _results_of(record.call for record in records[: len(run.calls)]) == _results_of(run.calls)


class Comparison:
    """The rules for one run."""

    def __init__(self, sequential: SequentialRuns) -> None:
        self._sequential: Final = sequential
        self._reference: Final = sequential.reference.records
        types = [spec.type for spec in sequential.world.specs]
        self._masters: Final = {node for node, pfs_type in enumerate(types) if pfs_type == PfsType.MASTER}
        self._soft: Final = {node for node, pfs_type in enumerate(types) if pfs_type in DECIDING_ALONE}
        self._deciding_soft: Final = {node for node in self._soft if types[node] == PfsType.SOFT_MASTER} or self._soft
        self._matching = 0
        """The number of first calls that have had the reference's results."""

    def _faultless(self, run: LateRun) -> frozenset[int]:
        return self._reference[len(run.calls) - 1].in_sync - run.faulty

    def _can_decide(self, run: LateRun, nodes: Collection[int]) -> bool:
        """Return whether these nodes include all soft members that decide or, without any, a majority of masters."""
        if self._soft:
            return self._deciding_soft.issubset(nodes)
        return len(self._masters.intersection(nodes)) >= run.needed()

    def _must_match(self, run: LateRun) -> bool:
        return not run.faulty or self._can_decide(run, self._faultless(run))

    # ---- calls

    def check_call(self, run: LateRun) -> None:
        """Check the last call's result, and the nodes for which it has waited."""
        self._compare_with_the_reference(run)
        if run.returned:
            self._check_retry(run)
        elif run.calls[-1].result == FAILED and not run.lost:
            self._check_failure(run)

    def _compare_with_the_reference(self, run: LateRun) -> None:
        number = len(run.calls) - 1
        if self._matching < number or self._soft & run.faulty:  # after a soft member, the masters have other data
            return
        call = run.calls[number]
        expected = self._reference[number].call if number < len(self._reference) else None
        if expected is None or call.name != expected.name:
            run.demand(run.bad_answers_given, "A program makes the calls of its sequential run", call.name)
        elif call.result != expected.result:
            detail = f"{call.result}, expected {expected.result}"
            if call.result == FAILED:
                run.demand(not self._must_match(run), "A call fails only without a faultless majority", detail)
            else:
                is_explained = has_the_results_of(self._sequential.records_with(run.bad_answers_given), run)
                run.demand(is_explained and not self._must_match(run), "A call returns the right result", detail)
        else:
            self._matching += 1
            if run.awaited and call.result != FAILED:
                self._check_wait(run)

    def _check_failure(self, run: LateRun) -> None:
        """Bad answers of different nodes can leave no faultless majority, although each call still has a majority.

        A stale master leaves if it is late, but can help a sequential ``parent`` to its majority. So none may be stale.
        """
        if not self._masters <= self._reference[-1].in_sync:
            return
        number = len(run.calls) - 1
        expected = _results_of(record.call for record in self._sequential.records_with(run.bad_answers_given))
        if number < len(expected) and expected[:number] == _results_of(run.calls[:number]):
            name, result = expected[number]
            rule = "Without a disconnect, a call fails only if it does with the same answers from prompt nodes"
            run.demand(result == FAILED or name != run.calls[number].name, rule, f"expected {result}")

    def _check_retry(self, run: LateRun) -> None:
        """The calls before the reconnect may have failed, so the other rules compare no longer."""
        if self._must_match(run):
            found = _since_the_reconnect(run.calls)
            expected = _since_the_reconnect(record.call for record in self._reference)[: len(found)]
            run.demand(
                found == expected, "After a reconnect, calls have the results of a run without faults", str(found[-1])
            )

    def _check_wait(self, run: LateRun) -> None:
        """In a cluster of super-roots every member decides alone, and so is needed.

        So does a soft member for a load before any vote, which takes the version of the first trusted member.
        """
        call = run.calls[-1]
        is_of_super_roots = any(cluster.pmp is None for cluster in call.given)
        if self._soft and call.name == "load_async" and call.given[0].focus is None:
            return
        prompt = self._faultless(run).difference(run.slow.nodes)
        rule = "No call waits for a node that the majority does not need"
        run.demand(is_of_super_roots or not self._can_decide(run, prompt), rule, f"nodes {sorted(run.awaited)}")

    # ---- nodes

    def check_nodes(self, run: LateRun) -> None:
        """Check what the nodes store and which of them are trusted, once all have caught up."""
        number = len(run.calls) - 1
        if self._soft & run.lost:
            return
        trusted = [trusted_nodes(run, cluster) for cluster in run.held]
        self._check_failed_members(run, trusted)
        if self._matching < number:
            return
        facts = [facts_of(run.model, node) for node in run.model.nodes]
        if run.calls[number].name in ALL_OR_NOTHING and number < len(self._reference):
            self._check_all_or_nothing(run, facts)
        if self._matching == number:
            return
        if (written := run.calls[number].written) is not None:
            self._check_write(run, written, facts)
        if self._must_match(run):
            self._check_faultless_nodes(run, facts, trusted)

    def _check_failed_members(self, run: LateRun, trusted: list[frozenset[int]]) -> None:
        """A failed read is left to the vote: a member that has left unlocks its chain, so the next lock reads again."""
        records = self._sequential.records_with(run.bad_answers_given)
        misread = {answer.node for answer in run.bad_answers_given if answer.question == "load"}
        if has_the_results_of(records, run) and run.calls[-1].result != FAILED:
            for nodes, expected in zip(trusted, records[len(run.calls) - 1].trusted, strict=False):
                rule = "A late member is trusted only if a prompt one would be"
                run.demand(nodes - misread <= expected, rule, f"nodes {sorted(nodes - expected)}")

    def _facts_before(self, number: int) -> tuple[frozenset[Fact], ...]:
        """Return the reference's facts before a call. An edit is part of the ``modsync`` that follows it."""
        if number > 0 and self._reference[number - 1].call.name == EDIT:
            number -= 1
        return self._reference[number - 1].facts if number else self._sequential.reference.first_facts

    def _holders(self, run: LateRun, facts: list[frozenset[Fact]]) -> set[int]:
        """Return the nodes that have all that the last call has changed on them in the reference."""
        number = len(run.calls) - 1
        changes = zip(self._facts_before(number), self._reference[number].facts, strict=True)
        return {node for node, (before, after) in enumerate(changes) if after - before <= facts[node]}

    def _check_write(self, run: LateRun, written: Cluster, facts: list[frozenset[Fact]]) -> None:
        record = self._reference[len(run.calls) - 1]
        expected = record.trusted[run.held.index(written)]
        holders = self._holders(run, facts) & expected
        is_enough = written.pmp is None or self._can_decide(run, holders) or bool(self._soft & holders)
        run.demand(is_enough, "An accepted write is on a majority", f"it is on nodes {sorted(holders)}")
        missing = trusted_nodes(run, written) & expected - holders
        run.demand(not missing, "An accepted write is on every trusted member", f"nodes {sorted(missing)} lack it")

    def _check_all_or_nothing(self, run: LateRun, facts: list[frozenset[Fact]]) -> None:
        """A node may keep part of the write only if the deletion that takes it back has had a fault of its own.

        A node that could not write the element is marked instead, and gets no deletion (F53).
        """
        number = len(run.calls) - 1
        has_failed = run.calls[number].result == FAILED
        holders = set() if has_failed else self._holders(run, facts)
        faults = [
            each
            for each in run.bad_answers_given
            if each.question not in ("modify", "create") or each.answer == UNWRITTEN_ELEMENT
        ]
        for node in self._reference[number].in_sync - run.lost - holders - {answer.node for answer in faults}:
            added = facts[node] - self._facts_before(number)[node]
            is_attached = any(fact.name == "directory" and fact.value is not None for fact in added)
            run.demand(not is_attached, "A creation that fails leaves nothing behind", f"node {node}")
        snapshots = [chain for node in holders for chain in run.model.snapshots_on(node)]
        ids = {bytes((chain.data or run.model.stored(chain))[CLID.start : FSID.stop]) for chain in snapshots}
        run.demand(len(ids) <= 1, "A snapshot has one filesystem id and one cluster id on all nodes")

    def _check_faultless_nodes(self, run: LateRun, facts: list[frozenset[Fact]], trusted: list[frozenset[int]]) -> None:
        number = len(run.calls) - 1
        record = self._reference[number]
        faultless = self._faultless(run)
        for nodes, expected in zip(trusted, record.trusted, strict=False):
            missing = faultless & expected - nodes
            if run.faulty and len(self._masters & faultless & expected) < run.needed():
                missing &= self._soft  # only they are trusted without a quorum
            run.demand(not missing, "A faultless node stays a member", f"nodes {sorted(missing)}")
        nodes_to_compare = set(range(len(facts))) - run.faulty
        if record.call.name == EDIT:  # only the focus has the edit, and that may be on another node in the reference
            nodes_to_compare.discard(rdata(run.calls[number].given[0]).hmp)
            record = self._reference[number - 1]
        for node in nodes_to_compare:
            if node in faultless:
                wrong = facts[node] ^ record.facts[node]
                rule = "A faultless node ends as in the sequential run"
            else:
                wrong = facts[node].difference(*(earlier.facts[node] for earlier in self._reference[: number + 1]))
                wrong -= self._sequential.reference.first_facts[node]
                rule = "An untrusted node gets no write that the sequential run withholds"
            if wrong:
                run.demand(False, rule, f"node {node} differs in {', '.join(sorted({fact.name for fact in wrong}))}")
