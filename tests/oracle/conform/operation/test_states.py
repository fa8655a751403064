"""A reply is judged by the state to which it leads, and an undefined value matches any other."""

from functools import cache

import msgspec
import pytest

from hammer2_oracle.conform.judging import CaseResult, inferred, is_real_pfs
from hammer2_oracle.conform.operation.answers import answers
from hammer2_oracle.conform.operation.checker import Below, judged, performances, wire_format
from hammer2_oracle.conform.operation.generation import fault_free_cases, random_cases
from hammer2_oracle.conform.operation.hypotheses import normalized_reply, right_for
from hammer2_oracle.conform.operation.inference import Observation, infer
from hammer2_oracle.conform.operation.saved_case import require_possible
from hammer2_oracle.conform.port.messages import ASKED, Answer, Done, answer
from hammer2_oracle.conform.resolve.campaigns import smoke
from hammer2_oracle.operations.kind import STORED, decode
from hammer2_oracle.operations.recorder import record_case
from hammer2_proofs.original.operations.programs import PROGRAMS, WORLDS
from hammer2_proofs.original.operations.search import Case, Script
from hammer2_spec.semantics import REPAIRED, SEED, all_but
from hammer2_spec.vocabulary import PfsType
from hammer2_spec.vote.resolve import resolve


@cache
def cases():
    return [case for case in [*fault_free_cases(SEED, 33), *random_cases(SEED, 2, 1)] if not case.asserts]


@cache
def undefined_cases():
    program, world = "move under an older parent", "a master and a soft master with other elements"
    move = Case(program, PROGRAMS[program], world, WORLDS[world])  # its create returns an uninitialized error
    traces = [*map(decode, STORED.read_bytes().splitlines())]
    traces.append(record_case(move, Script(), all_but("reported_create"), program)[0])
    original = (right_for(SEED, case) for trace in traces for case in performances(trace))
    return [case for case in original if case and case.asserts]


def first(op):
    return next(case for case in cases() if case.question.op == op)


def as_json(value):
    return msgspec.json.decode(msgspec.json.encode(value))


def restated(case):
    """Return the right reply, with all objects and fields."""
    world, reply = as_json(case.question.world), as_json(case.expected)
    changes = reply.get("state", {})
    chains = {str(number): chain for number, chain in enumerate(world["chains"])}
    for number, change in changes.get("chains", {}).items():
        chains[number] = chains.get(number, {}) | change
    freed = changes.get("freed", [])
    clusters = world["clusters"] | changes.get("clusters", {})
    inodes = {str(number): inode["flags"] for number, inode in enumerate(world["inodes"])}
    reply["state"] = {
        "clusters": {number: cluster for number, cluster in clusters.items() if int(number) not in freed},
        "freed": freed,
        "chains": chains,
        "inodes": inodes | changes.get("inodes", {}),
    }
    return reply


def calls_of(case):
    return [msgspec.convert(wire_format(call), ASKED[type(call)]) for call in case.calls]


def done(reply):
    return msgspec.convert(reply, Done, str_keys=True)


def verdict(case, reply):
    below = Below(case.calls)
    for call in calls_of(case):
        below(call)
    return judged(case, done(reply), below)


def unexplained(case, reply):
    said = normalized_reply(calls_of(case), done(reply), case.question.world)
    return infer([Observation(case, said)], SEED, known=SEED._fields).unexplained


def test_changes_alone_and_a_restated_world_both_agree():
    for case in cases():
        for reply in (as_json(case.expected), restated(case)):
            assert verdict(case, reply).standing is CaseResult.AGREES
            assert unexplained(case, reply) == 0


def test_every_omitted_change_differs():
    omissions = 0
    for case in cases():
        for kind, changes in as_json(case.expected.state).items():
            for number in changes:
                reply = as_json(case.expected)
                part = reply["state"][kind]
                part.remove(number) if kind == "freed" else part.pop(number)
                assert verdict(case, reply).field.startswith(f"state.{kind}")
                omissions += 1
    assert omissions > 100


@pytest.mark.parametrize("kind", ["clusters", "chains"])
def test_a_wrong_field_of_an_untouched_object_is_named(kind):
    case = first("type")
    number, fields = next(iter(restated(case)["state"][kind].items()))
    for name, right in fields.items():
        if not isinstance(right, list) and name != "data":
            reply = restated(case)
            wrong = reply["state"][kind][number][name] = 0 if right else 1
            judgement = verdict(case, reply)
            assert (judgement.field, judgement.expected, judgement.got) == (
                f"state.{kind}[{number}].{name}",
                right,
                wrong,
            )
            assert unexplained(case, reply) == 1


@pytest.mark.parametrize(
    ("state", "field"),
    [
        ({"freed": [0]}, "state.freed"),
        ({"freed": [99]}, "state.freed"),
        ({"chains": {"999": {}}}, "state.chains[999]"),
        ({"inodes": {"0": 2**20}}, "state.inodes[0]"),
        ({"inodes": {"9": 0}}, "state.inodes[9]"),
    ],
)
def test_a_change_that_the_operation_does_not_make_differs(state, field):
    case = first("type")
    assert verdict(case, as_json(case.expected) | {"state": state}).field == field


def test_data_is_compared_as_bytes_and_a_difference_has_its_offset():
    case = first("rdata")
    reply = restated(case)
    number, chain = next((number, chain) for number, chain in reply["state"]["chains"].items() if chain["data"])
    chain["data"] = [[1, byte] for count, byte in chain["data"] for _ in range(count)]
    assert verdict(case, reply).standing is CaseResult.AGREES
    chain["data"][700][1] ^= 1
    assert verdict(case, reply).field == f"state.chains[{number}].data[700]"
    del chain["data"][600:]
    assert verdict(case, reply).field == f"state.chains[{number}].data[600]"


def test_an_uninitialized_value_matches_any_number_and_a_defined_one_does_not():
    uninitialized = next(case for case in undefined_cases() if case.expected.outcome == "ok" and case.expected.result)
    for case, result in ((uninitialized, CaseResult.AGREES), (first("create"), CaseResult.DIFFERS)):
        for error in (32767, "uninit"):
            reply = as_json(case.expected)
            reply["result"]["error"] = error
            assert verdict(case, reply).standing is result
            assert unexplained(case, reply) == (result is CaseResult.DIFFERS)


@pytest.mark.parametrize("outcome", ["ok", "kkassert:L1"])
def test_any_reply_is_explained_only_where_the_original_asserts(outcome):
    reply = {"outcome": outcome, "result": 77}
    assert {unexplained(case, reply) for case in undefined_cases()} == {0}
    assert {unexplained(case, reply) for case in cases()[:33]} == {1}


@pytest.mark.slow
@pytest.mark.parametrize("outcome", ["ok", "kkassert:L1"])
def test_inference_of_resolve_accepts_any_answer_only_where_the_original_asserts(outcome):
    right = [(case, answer(resolve(*case, SEED))) for case in smoke()]
    anything = Answer(outcome, None, 77, 0)
    assert inferred([(case, reply if reply.o == "ok" else anything) for case, reply in right]) == (SEED, 0)
    assert inferred([(right[0][0], anything), *right[1:]]) == (SEED, 1)


@pytest.mark.slow
def test_every_generated_case_can_be_drawn_and_read_back():
    for semantics, made in ((SEED, [*cases(), *undefined_cases()]), (REPAIRED, random_cases(REPAIRED, 3, 1))):
        for case in made:
            require_possible(case, semantics)
            assert len([*answers(case.question, case.calls)]) == len(case.calls)


@pytest.mark.parametrize(
    ("types", "nmasters", "is_real"),
    [
        ([PfsType.MASTER], 1, True),
        ([PfsType.MASTER, PfsType.SLAVE], 3, True),
        ([PfsType.SUPROOT], 0, True),
        ([PfsType.SLAVE], 0, False),
        ([PfsType.MASTER], None, False),
        ([PfsType.MASTER] * 2, 1, False),
        ([PfsType.MASTER], 9, False),
        ([PfsType.MASTER, PfsType.SUPROOT], 1, False),
        ([200], 1, False),
    ],
)
def test_which_configurations_are_real(types, nmasters, is_real):
    assert is_real_pfs(types, nmasters) is is_real
