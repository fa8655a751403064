"""Judge a test case by the contracts, and shrink a failure."""

from collections.abc import Callable, Iterable, Iterator
from functools import cache
from typing import Final

from icontract import ViolationError
from msgspec import UNSET, structs

from hammer2_cluster.core.outcomes import Fatal
from hammer2_cluster.original.snapshot import UUID_BYTES
from hammer2_oracle.conform.judging import GOOD, CaseResult
from hammer2_oracle.conform.operation.by_contracts.clauses import ENDS, NEW_IDS, PAGE, Broken, broken
from hammer2_oracle.conform.operation.by_contracts.endings import differences, ending
from hammer2_oracle.conform.operation.by_contracts.performance import Performance
from hammer2_oracle.conform.operation.case import ModelledCase, OperationCase, world_of
from hammer2_oracle.conform.operation.checker import BrokenClause, ContractJudgement, OperationJudgement
from hammer2_oracle.conform.port.examination import Examination, Failed, Skipped
from hammer2_oracle.conform.port.messages import Done
from hammer2_proofs.original.operations.answers import simpler_faults
from hammer2_proofs.original.operations.chain_model import Misuse
from hammer2_spec.effects.modifying import PFS_CLID, PFS_FSID
from hammer2_spec.effects.snapshot import is_a_root
from hammer2_spec.semantics import Semantics

SHOWN_OF_A_LOOP: Final = 20
ILLEGAL: Final = (Fatal, Misuse, ViolationError)


def is_specified(case: OperationCase) -> bool:
    """Return whether the contracts cover a call. The exact comparison also has calls that no filesystem makes."""
    if case.asserts:
        return False
    question = case.question
    return question.op != "snapshot" or is_a_root(world_of(question.world).clusters[question.args["cluster"]])


def judge_by_contracts(case: ModelledCase, examination: Examination, semantics: Semantics) -> ContractJudgement:
    """Run a specified case. Raise GivenUp."""
    judgement, own_ids = _performed(case, examination, semantics)
    if own_ids and judgement.standing is CaseResult.AGREES and own_ids & _performed(case, examination, semantics)[1]:
        return _failed(judgement, broken(NEW_IDS, "an id of the snapshot", "the same in a second run", "a new one"))
    return judgement


def _failed(judgement: ContractJudgement, error: Broken) -> ContractJudgement:
    clause, breach = error.clause, error.breach
    found, allowed, entry = str(breach.found), str(breach.allowed), f"{PAGE}#{clause.anchor}"
    record = BrokenClause(clause.name, breach.subject, found, allowed, clause.text, entry)
    return judgement._replace(standing=CaseResult.DIFFERS, field=clause.name, got=str(breach), clause=record)


def _with_its_ending(judgement: ContractJudgement, performance: Performance, reply: Done) -> ContractJudgement:
    judgement = judgement._replace(ending=[*ending(performance, reply)])
    if performance.result is UNSET:
        return judgement
    of_the_reference = Performance(judgement.case, performance.below.on.semantics)
    try:
        of_the_reference.run_the_reference()
    except ILLEGAL:  # the port's failure is still reported
        return judgement
    return judgement._replace(in_the_reference=[*differences(performance, of_the_reference)])


def _performed(
    case: ModelledCase, examination: Examination, semantics: Semantics
) -> tuple[ContractJudgement, set[bytes]]:
    """Also return the ids that the port has flushed, and has not drawn from the oracle."""
    performance = Performance(case, semantics)
    below = performance.below
    reply = examination.perform(case.question, below)
    standings: dict[type, CaseResult] = {
        Done: CaseResult.AGREES,
        Skipped: CaseResult.SKIPPED,
        Failed: CaseResult.FAILED,
    }
    standing = standings.get(type(reply), CaseResult.MISBEHAVED)
    unchecked = below.notices.unchecked(case.question.op, semantics)
    judgement = ContractJudgement(
        case, reply, standing, has_notices=below.notices.has_any, unchecked=unchecked, made=below.answered
    )
    if below.broken:
        judgement = _failed(judgement, below.broken)
        if below.broken.clause is ENDS:
            judgement = judgement._replace(made=below.answered[:SHOWN_OF_A_LOOP])
    elif isinstance(reply, Done) and (error := performance.first_broken(reply)):
        judgement = _with_its_ending(_failed(judgement, error), performance, reply)
    flushed = [call.arguments[0] for call in below.log.calls if call.name == "flush"]
    ids = {data[field] for data in flushed for field in (PFS_CLID, PFS_FSID)}
    return judgement, ids - {bytes([byte + 1]) * UUID_BYTES for byte in range(below.model.uuids)}


def smallest(failure: ContractJudgement, examination: Examination, semantics: Semantics) -> ContractJudgement:
    """Leave out each fault without which the same clause is broken. Raise GivenUp."""
    case = failure.case
    for faults in simpler_faults(case.layer.faults) if case.layer.faults else ():
        simpler = ModelledCase.of(case, structs.replace(case.layer, faults=faults))
        try:
            simpler = Performance(simpler, semantics).run_the_reference()  # the saved file has its answer
        except ILLEGAL:
            continue  # without the fault, the call is not legal
        judgement = judge_by_contracts(simpler, examination, semantics)
        if judgement.kind == failure.kind:
            return smallest(judgement, examination, semantics)
    return failure


def first_failure(
    cases: Iterable[OperationCase], examination: Examination, semantics: Semantics
) -> ContractJudgement | None:
    """Run the specified cases until one fails. Raise GivenUp."""
    for case in cases:
        if isinstance(case, ModelledCase) and is_specified(case):
            judgement = judge_by_contracts(case, examination, semantics)
            if judgement.standing not in GOOD:
                return judgement
    return None


def explanations(
    differences: Iterable[OperationJudgement],
    cases_of: Callable[[str], Iterable[OperationCase]],
    examination: Examination,
    semantics: Semantics,
) -> Iterator[str]:
    """Say for each difference whether a contract is broken. A small case may hide the harm, so try the others too."""
    of_operation = cache(lambda op: first_failure(cases_of(op), examination, semantics))
    for difference in differences:
        op = difference.performance.question.op
        if here := first_failure([difference.performance], examination, semantics):
            yield f"broken contract: {here.field or ENDS.name}"
        elif elsewhere := of_operation(op):
            rule = elsewhere.field or ENDS.name
            yield f"broken contract, in another case of {op}, which --properties-only shows: {rule}"
        else:
            yield f"no case of {op} breaks a contract; to allow such differences, use --properties-only"
