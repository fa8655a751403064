"""The text report on a failing operation."""

from collections.abc import Iterator, Sequence

from hammer2_oracle.conform.judging import CaseResult
from hammer2_oracle.conform.operation.answers import answers, drawn_arguments, drawn_objects
from hammer2_oracle.conform.operation.checker import (
    ContractJudgement,
    OperationJudgement,
    call_of,
    value_of,
    wire_format,
)
from hammer2_oracle.conform.operation.rules import rules
from hammer2_oracle.conform.port.examination import Failed
from hammer2_oracle.conform.port.implementation import ProtocolError
from hammer2_oracle.operations.kind import in_json
from hammer2_oracle.operations.record import AnyCall


def rules_of(judgement: OperationJudgement) -> list[str]:
    """Return the broken contract or, after a comparison, the original's claims about the operation."""
    op = judgement.performance.question.op
    if judgement.standing is not CaseResult.DIFFERS:
        return []
    return [f"{op} breaks a contract: {judgement.field}"] if isinstance(judgement, ContractJudgement) else rules(op)


def drawn_operation(judgement: OperationJudgement) -> Iterator[str]:
    """Yield the initial state, the calls with their answers, and the first difference or the broken contract."""
    performance, reply, standing = judgement[:3]
    detail = {ProtocolError: f": {reply}", Failed: f": {getattr(reply, 'reason', '')}"}.get(type(reply), "")
    yield f"{call_of(performance.question)}: {standing.value}{detail}"
    rest = _broken_contract(judgement) if isinstance(judgement, ContractJudgement) else _difference(judgement)
    yield from (f"    {line}" for line in rest)


def _calls(judgement: OperationJudgement, calls: Sequence[AnyCall]) -> Iterator[str]:
    for n, (call, answer_lines) in enumerate(zip(calls, answers(judgement.performance.question, calls), strict=True)):
        wrong = judgement.field.startswith(f"calls[{n}]")
        yield f"{'>' if wrong else ' '} calls[{n}]: {in_json(wire_format(call))}"
        yield from (f"      {line}" for line in answer_lines)


def _difference(judgement: OperationJudgement) -> Iterator[str]:
    calls = judgement.performance.calls
    yield from drawn_objects(judgement.performance.question, judgement.field)
    yield from _calls(judgement, calls)
    if judgement.field:
        expected = value_of(judgement.field, judgement.expected, calls)
        yield f"{judgement.field}: expected {expected}, got {value_of(judgement.field, judgement.got, calls)}"
        if judgement.like:
            yield f"this matches {' and '.join(judgement.like)}"
        yield from (f"claim: {rule}" for rule in rules_of(judgement))


def _broken_contract(judgement: ContractJudgement) -> Iterator[str]:
    yield from drawn_arguments(judgement.performance.question)
    yield "the port's calls:" if judgement.made else "the port has completed no call"
    yield from _calls(judgement, judgement.made)
    yield from judgement.ending
    yield from rules_of(judgement)
    if judgement.clause:
        yield f"    {judgement.got}"
        yield f"    The rule: {judgement.clause.text}"
        yield f"    Its entry: {judgement.clause.entry}"
    if judgement.in_the_reference:
        yield "the reference's answer, which is one allowed answer, differs in:"
        yield from (f"    {line}" for line in judgement.in_the_reference)
    elif judgement.in_the_reference is not None:
        yield "the reference's answer, which is one allowed answer, has the same result, clusters and marks"
