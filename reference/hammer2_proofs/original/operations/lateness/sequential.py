"""A program's run under the sequential runner, with all contracts, and the state of the nodes after each call."""

from collections import Counter
from collections.abc import AsyncIterator, Callable, Collection, Sequence
from typing import Any, Final, NamedTuple

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.call_log import CallLog
from hammer2_cluster.original.matching import element
from hammer2_cluster.original.modifying import TABLE
from hammer2_cluster.original.objects import Cluster, Iocb
from hammer2_cluster.original.sequential import Sequential
from hammer2_cluster.original.snapshot import CLID, FSID
from hammer2_proofs.original.operations.caller import Call, Caller
from hammer2_proofs.original.operations.chain_model import WRITTEN_BY_OTHERS, Model, Node, inode_above
from hammer2_proofs.original.operations.judge import Violation
from hammer2_proofs.original.operations.search import World
from hammer2_spec.quorum_rules import trusted_slots
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import BrefType, ChainFlag

Program = Callable[[Caller], None]
NO_EXCEPTION: Final = "No call or program raises an exception"
_FLAGS: Final = [(flag.name, int(flag)) for flag in ChainFlag]


class Fact(NamedTuple):
    """One thing that a node stores about a chain."""

    chain: int
    """The chain's number on its node."""
    name: str
    value: object


def facts_of(model: Model, node: Node) -> frozenset[Fact]:
    """Return what a node stores, except for block tables, random ids and the byte that other clients write.

    An insertion modifies whichever table its search has reached, so a modified table counts as its modified inode.
    """
    facts = []
    tables = [chain for chain in node.chains if chain.bref.type == BrefType.INDIRECT]
    with_modified_tables = {inode_above(table) for table in tables if table.flags & ChainFlag.MODIFIED}
    for number, chain in enumerate(chain for chain in node.chains if chain.bref.type != BrefType.INDIRECT):
        directory = inode_above(chain)
        facts += [
            Fact(number, "element", element(chain)),
            Fact(number, "directory", directory and directory.id),
            Fact(number, "methods", chain.bref.methods),
        ]
        if flags := chain.flags | (ChainFlag.MODIFIED if chain in with_modified_tables else 0):
            facts += [Fact(number, name, True) for name, flag in _FLAGS if flags & flag]
        if not chain.error:
            content = bytearray(model.stored(chain) if chain.data is None else chain.data)
            content[WRITTEN_BY_OTHERS] = 0
            if chain.bref.type == BrefType.DATA:  # the model marks this part with its node, as in an inode
                del content[TABLE]
            del content[CLID.start : FSID.stop]
            facts.append(Fact(number, "data", bytes(content)))
    return frozenset(facts)


def trusted_nodes(caller: Caller, cluster: Cluster) -> frozenset[int]:
    """Return the nodes of the members that the specification trusts."""
    slots = trusted_slots(caller.on, cluster) if cluster.refs else ()
    return frozenset(deref(deref(cluster.array[slot].chain).hmp) for slot in slots)


class Answer(NamedTuple):
    """A bad answer of the chain layer, and its place, which does not depend on the order of the nodes."""

    call: int
    """The number of the call that has sent the step."""
    node: int
    question: str
    earlier: int
    """How often that call has asked this question on the node before."""
    answer: str


class Record(NamedTuple):
    """A call, and the state after it."""

    call: Call
    asks: bool
    """Whether the call needs answers of the nodes."""
    has_usable_cluster: bool
    """Whether a vote has given some cluster a focus. A load can ask before that."""
    trusted: tuple[frozenset[int], ...]
    """The trusted nodes in each of the program's clusters."""
    in_sync: frozenset[int]
    """The nodes that every usable cluster has trusted so far."""
    facts: tuple[frozenset[Fact], ...]
    """The facts of each node. Only a run without bad answers records them."""


class _NotingQuestions(Sequential):
    has_asked = False

    def ask(self, *args: Any, **options: Any) -> AsyncIterator[tuple[int, Any]]:  # noqa: ANN401 - passed on
        self.has_asked = True
        return super().ask(*args, **options)

    def read(self, iocb: Iocb, unread: list[int]) -> None:
        self.has_asked = True
        super().read(iocb, unread)


class SequentialRun(Caller):
    """Runs a program at once. Raises Violation if it breaks a contract, leaks or raises."""

    def __init__(self, program: Program, world: World, semantics: Semantics, answers: Collection[Answer] = ()) -> None:
        super().__init__(world.specs, world.nmasters, semantics, self)
        self.on = self._runner = _NotingQuestions(CallLog(self.model), semantics)
        self._answers: Final = {answer[:-1]: answer.answer for answer in answers}
        self._records_facts: Final = not answers
        self._asked: Final = Counter[tuple[int, int, str]]()
        self._in_sync = frozenset(range(len(world.specs)))
        self.first_facts: Final = self._facts()
        self.records: Final[list[Record]] = []
        try:
            program(self)
        except Violation:
            raise
        except Exception as error:
            raise Violation(NO_EXCEPTION, self.doing, repr(error), error) from error

    @property
    def gave_every_answer(self) -> bool:
        """Whether the run has come to the place of each bad answer."""
        return not self._answers

    def choose(self, question: str, answers: Sequence[str]) -> str:
        """Give the bad answer of this place, or else the usual one."""
        place = len(self.records), self.model.last_node, question
        self._asked[place] += 1
        return self._answers.pop((*place, self._asked[place] - 1), answers[0])

    def after_call(self, call: Call) -> None:
        """Check the references and locks, and record the state."""
        self.judge()
        trusted = tuple(trusted_nodes(self, cluster) for cluster in self.held)
        usable = [
            nodes
            for cluster, nodes in zip(self.held, trusted, strict=True)
            if cluster.focus is not None and not cluster.error
        ]
        self._in_sync = self._in_sync.intersection(*usable)
        self.records.append(Record(call, self._runner.has_asked, bool(usable), trusted, self._in_sync, self._facts()))
        self._runner.has_asked = False

    def _facts(self) -> tuple[frozenset[Fact], ...]:
        return tuple(facts_of(self.model, node) for node in self.model.nodes if self._records_facts)
