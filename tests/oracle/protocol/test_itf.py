"""ITF is written and read as Apalache's ADR-015 specifies, and a changed trace never agrees."""

import json

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_oracle.protocol.itf import export
from hammer2_oracle.protocol.record import Cluster, Event, ProtocolTrace, decode


@pytest.fixture
def trace():
    return export(ProtocolTrace("t", Cluster(3, writes=2), [Event("Begin", [0]), Event("Deliver", [0, 1])]))


def status(trace):
    return CliRunner().invoke(main, ["check", "-"], input=json.dumps(trace, indent=1)).exit_code


def big(number):
    return {"#bigint": str(number)}


def fields(state):
    for record in (state, *state["nodes"], *state["clients"]):
        yield from ((record, name) for name, value in record.items() if name != "#meta" and not isinstance(value, list))


def test_integers_are_written_as_bigint_and_read_in_both_forms(trace):
    assert status(trace) == 0
    for record, name in fields(trace["states"][1]):
        assert type(record[name]) is not int
        if isinstance(record[name], dict):
            record[name] = int(record[name]["#bigint"])
    assert status(trace) == 0


@pytest.mark.long
@pytest.mark.parametrize("state", [0, 2])
def test_no_changed_value_agrees(trace, state):
    for record, name in fields(trace["states"][state]):
        right = record[name]
        number = int(right["#bigint"]) if isinstance(right, dict) else 5
        for wrong in (big(number + 2), big(number + 2**20), big(number - 2**20), None, "other", [[1]]):
            record[name] = wrong
            assert status(trace) in (1, 2), (name, wrong)
        record[name] = right


@pytest.mark.slow
@pytest.mark.parametrize(("loop", "expected"), [(0, 1), (1, 1), (3, 2), (-1, 2), ("x", 2), (None, 0)])
def test_a_loop_must_be_possible(trace, loop, expected):
    assert status(trace | {"loop": loop}) == expected


@pytest.mark.parametrize(("first", "expected"), [(0, 0), (1, 0), (2, 2)])
def test_a_function_over_consecutive_integers_is_a_sequence(trace, first, expected):
    for state in trace["states"]:
        state["nodes"] = {"#map": [[big(i), node] for i, node in enumerate(state["nodes"], first)][::-1]}
    assert status(trace) == expected


@pytest.mark.slow
@pytest.mark.parametrize("state", [0, 1])
@pytest.mark.parametrize("change", [{"begun": big("0x1")}, {"clients": []}, {"nodes": []}, {"other": True}])
def test_a_malformed_state_is_bad_input(trace, state, change):
    trace["states"][state] |= change
    assert status(trace) == 2


@pytest.mark.parametrize("name", ["masters", "writes"])
def test_a_huge_bound_is_refused(trace, name):
    trace["#meta"]["setup"][name] = 2**31 - 1
    assert status(trace) == 2


def test_a_huge_bound_in_a_protocol_trace_is_reduced_and_the_trace_is_checked():
    event = {"action": "Begin", "index": [0], "seen": {"known": [0]}}
    trace = {"id": "t", "cluster": {"masters": 3, "writes": 2**31 - 1}, "events": [event]}
    assert decode(json.dumps(trace).encode()).cluster.writes == 4096
    assert status(trace) == 1
