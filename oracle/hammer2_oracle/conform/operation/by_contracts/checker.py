"""Judge a test case by the contracts, and shrink a failure."""

from collections.abc import Callable, Iterable, Iterator
from functools import cache
from typing import Final

from msgspec import structs

from hammer2_cluster.original.snapshot import UUID_BYTES
from hammer2_oracle.conform.judging import GOOD, CaseResult
from hammer2_oracle.conform.operation.by_contracts.live_calls import ENDS
from hammer2_oracle.conform.operation.by_contracts.performance import Performance
from hammer2_oracle.conform.operation.case import ModelledCase, OperationCase, world_of
from hammer2_oracle.conform.operation.checker import ContractJudgement, OperationJudgement
from hammer2_oracle.conform.port.examination import Examination, Failed, Skipped
from hammer2_oracle.conform.port.messages import Done
from hammer2_proofs.original.operations.answers import simpler_faults
from hammer2_spec.original.effects.modifying import PFS_CLID, PFS_FSID
from hammer2_spec.original.effects.snapshot import is_a_root
from hammer2_spec.original.semantics import Semantics

NEW_IDS: Final = "no two snapshots get the same id"
SHOWN_OF_A_LOOP: Final = 20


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
        return judgement._replace(standing=CaseResult.DIFFERS, field=NEW_IDS, got="a second run has repeated one")
    return judgement


def _performed(
    case: ModelledCase, examination: Examination, semantics: Semantics
) -> tuple[ContractJudgement, set[bytes]]:
    """Also return the ids that the port has flushed, and has not drawn from the oracle."""
    performance = Performance(case, semantics)
    below = performance.below
    reply = examination.perform(case.question, below)
    broken = below.broken or (performance.first_broken(reply) if isinstance(reply, Done) else None)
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
    if broken:
        judgement = judgement._replace(standing=CaseResult.DIFFERS, field=broken.rule, got=broken.detail or None)
        if below.broken is None and isinstance(reply, Done):
            judgement = judgement._replace(ending=[*performance.ending(reply)])
        elif broken.rule == ENDS:
            judgement = judgement._replace(made=below.answered[:SHOWN_OF_A_LOOP])
    flushed = [call.arguments[0] for call in below.log.calls if call.name == "flush"]
    ids = {data[field] for data in flushed for field in (PFS_CLID, PFS_FSID)}
    return judgement, ids - {bytes([byte + 1]) * UUID_BYTES for byte in range(below.model.uuids)}


def smallest(failure: ContractJudgement, examination: Examination, semantics: Semantics) -> ContractJudgement:
    """Leave out each fault without which the same rule is broken. Raise GivenUp."""
    case = failure.case
    for faults in simpler_faults(case.layer.faults) if case.layer.faults else ():
        simpler = ModelledCase.of(case, structs.replace(case.layer, faults=faults))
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
            yield f"broken contract: {here.field or ENDS}"
        elif elsewhere := of_operation(op):
            rule = elsewhere.field or ENDS
            yield f"broken contract, in another case of {op}, which --properties-only shows: {rule}"
        else:
            yield f"no case of {op} breaks a contract; to allow such differences, use --properties-only"
