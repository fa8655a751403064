"""A failure is kept as its steps, and a replay calls it fixed only if that same program has run."""

import base64
import json
import zlib
from contextlib import contextmanager
from random import Random

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from hammer2_oracle.selfcheck.fuzz import examples, machines, record
from hammer2_oracle.selfcheck.fuzz.examples import Draws, Example, Step, example_in, token_of
from hammer2_oracle.selfcheck.fuzz.failed_runs import failed_run, play
from hammer2_oracle.selfcheck.fuzz.player import new_player
from hammer2_oracle.selfcheck.fuzz.registry import MACHINES
from hammer2_proofs.original.interleavings import Bounds
from hammer2_proofs.original.operations.programs import WORLDS
from hammer2_proofs.store.stateful.scenarios import Setup
from hammer2_spec.vocabulary import PfsType
from hammer2_spec.vote.configuration import Configuration, Slot

FINAL_CHECKS = {name: path.replace(":", ".") + ".teardown" for name, path in MACHINES.items()} | {
    "interleavings": "hammer2_proofs.original.interleavings.InterleavingMachine.recover",
    "cluster": "hammer2_proofs.store.stateful.system.System.finish",
}
BEGIN = Step("begin", {"seed": 0, "world": "a master", "bad": 0})
START = Step("start", Bounds()._asdict())
OPEN = Step("open_store", Setup()._asdict())


@pytest.fixture(autouse=True)
def _restored_environment(monkeypatch):
    monkeypatch.setenv("ICONTRACT_SLOW", "")


def replayed(name, token):
    return CliRunner().invoke(main, ["fuzz", f"--machine={name}", f"--replay={token}"])


def token(name, *steps):
    return token_of(Example(name, steps, Draws.of([])))


def packed(text):
    return examples.PREFIX + base64.urlsafe_b64encode(zlib.compress(text.encode())).decode().rstrip("=")


@contextmanager
def failing_at_the_end(name):
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(FINAL_CHECKS[name], lambda _: 1 // 0)
        yield


def failed_turn(name, seed=3):
    turn = machines.Turn(name, seed)
    with failing_at_the_end(name):
        turn.generate_runs(1)
    return turn


def other_random(seed):
    return Random(f"other {seed}")


def other_worlds(patch):
    for name, world in WORLDS.items():
        patch.setitem(WORLDS, name, type(world)(world.specs, (world.nmasters or 0) + 1))


def setting(target, value):
    return lambda patch: patch.setattr(f"hammer2_proofs.{target}", value)


SECOND_GENERATORS = {
    "vote": [setting("upstream.vote.machine.Random", other_random)],
    "sync": [
        setting("upstream.sync.machine.with_storage", lambda case, _: case._replace(passes=4)),
        setting("upstream.sync.machine.with_disturbance", lambda case, _: case),
    ],
    "operations": [
        setting("original.operations.answers.RandomAnswers.choose", lambda _, __, answers: answers[0]),
        other_worlds,
        # The undo runs backwards, and must restore the order, on which the cases of conform depend.
        lambda patch: [patch.delitem(WORLDS, name) for name in reversed([*WORLDS])],
    ],
}


@pytest.mark.slow
@pytest.mark.parametrize("name", SECOND_GENERATORS)
def test_a_seed_that_now_gives_other_values_is_never_called_fixed(name):
    tokens = (failed_turn(name, seed).failed.token for seed in range(20))
    kept = next(token for token in tokens if example_in(token).draws.number > 1)
    assert machines.replay(name, kept) == (record.FIXED, None)
    for change in SECOND_GENERATORS[name]:
        with pytest.MonkeyPatch.context() as patch:
            change(patch)
            assert machines.replay(name, kept) == (record.CHANGED, None)


@pytest.mark.slow
def test_other_settings_of_the_store_are_never_called_fixed():
    with failing_at_the_end("cluster"):
        player = new_player("cluster")
        played = play(player, [OPEN])
    kept = failed_run(played.error, player, played.steps).token
    assert machines.replay("cluster", kept) == (record.FIXED, None)
    for change in (
        setting("store.stateful.simulator.thresholds._SHARE", 0),
        setting("store.stateful.simulator.world.Random", other_random),
    ):
        with pytest.MonkeyPatch.context() as patch:
            change(patch)
            result = replayed("cluster", kept)
            assert (result.exit_code, "seeds now give other values" in result.output) == (3, True)


@pytest.mark.slow
def test_a_program_whose_damage_is_no_longer_admitted_is_never_called_fixed(monkeypatch):
    opening = Step("open_store", Setup(damage="tolerated")._asdict())
    with failing_at_the_end("cluster"):
        player = new_player("cluster")
        played = play(player, [opening, Step("rot", {"name": "aa", "nodes": 1, "block": 0})])
    kept = failed_run(played.error, player, played.steps).token
    assert machines.replay("cluster", kept) == (record.FIXED, None)
    monkeypatch.setattr("hammer2_proofs.store.stateful.rules.tolerance.LEAST_MASTERS", 4)
    assert machines.replay("cluster", kept) == (record.CHANGED, None)


@pytest.mark.slow
@pytest.mark.parametrize("name", MACHINES)
def test_a_replay_takes_the_same_steps_without_any_generator_of_steps(name, monkeypatch):
    found = failed_turn(name).failed
    for generator in (
        "hammer2_oracle.selfcheck.fuzz.machines.run_state_machine_as_test",
        "hammer2_proofs.original.interleavings.machine.steps_for",
        "hammer2_proofs.store.stateful.machine.steps_of",
    ):
        monkeypatch.setattr(generator, None)
    with failing_at_the_end(name):
        result, failure = machines.replay(name, found.token)
    assert len(example_in(found.token).steps) > 2
    assert (result, failure.report.partition("\n# ")[2]) == (record.FAILS, found.report.partition("\n# ")[2])


@pytest.mark.slow
@pytest.mark.parametrize("name", MACHINES)
def test_a_shrunk_program_has_only_the_needed_steps_and_runs_as_printed(name):
    turn = failed_turn(name)
    with failing_at_the_end(name):
        turn.shrink()
        names = {}
        with pytest.raises(ZeroDivisionError):
            exec(turn.failure.report[turn.failure.report.index("\n# ") :], names)  # noqa: S102 - our own output
    if "system" in names:
        names["system"].close()
    assert len(example_in(turn.failed.token).steps) == 1


@pytest.mark.parametrize(
    ("name", "steps", "cause"),
    [
        ("operations", [BEGIN, Step("gone", {})], "no rule 'gone'"),
        ("operations", [BEGIN, Step("teardown", {})], "no rule 'teardown'"),
        ("operations", [BEGIN, Step("open", {})], "now has the parameters (shared)"),
        ("operations", [BEGIN, Step("close", {})], "close() is not enabled"),
        ("operations", [BEGIN, Step("from_chain", {"faults": {"node 0: load": "fire"}})], "no answer 'fire'"),
        ("operations", [BEGIN, BEGIN], "is not enabled"),
        ("operations", [Step("from_chain", {})], "is not enabled"),
        ("interleavings", [START, Step("unlock", {"client": 0})], "unlock(client=0) is not enabled"),
        ("interleavings", [START, Step("_take_drawn_step", {"ticket": "ab"})], "no longer a step"),
        ("interleavings", [Step("start", {"masters": 3})], "now has the parameters"),
        ("cluster", [Step("close", {})], "no rule 'close'"),
        ("cluster", [Step("heal", {})], "heal() is not enabled"),
        ("cluster", [Step("heal", {"fast": True})], "now has the parameters ()"),
        ("cluster", [Step("open_store", OPEN.arguments | {"disks": "gone"})], "no disks 'gone'"),
    ],
)
def test_a_step_that_cannot_be_taken_is_named(name, steps, cause):
    result = replayed(name, token(name, *steps))
    assert (result.exit_code, "cannot be replayed: " in result.output, cause in result.output) == (3, True, True)


def test_a_token_of_another_machine_or_with_an_unknown_type_is_not_run():
    assert "of the machine 'operations'" in replayed("vote", token("operations", BEGIN)).output
    foreign = packed(json.dumps(["resolve", [["begins", {"configuration": {"Popen": {}}}]], [0, ""]]))
    assert machines.replay_example("resolve", foreign).cause == "the type 'Popen' of an argument has changed"


def test_a_token_keeps_the_types_of_its_arguments():
    slots = (Slot(present=True, type=PfsType.MASTER, tid=2**64 - 1, error=-1),)
    arguments = {"a": Configuration(slots, None, None, 0), "b": [1, (2,)], "c": {3: 4}, "d": float("inf"), "e": "é"}
    example = Example("resolve", (Step("rule", arguments),), Draws.of([1]))
    assert repr(example_in(token_of(example))) == repr(example)


def test_every_typo_and_cut_in_a_token_is_noticed():
    whole = token("operations", BEGIN)
    for position in range(len(whole)):
        for text in (whole[:position], *(whole[:position] + typo + whole[position + 1 :] for typo in ("", "A", "!"))):
            if text != whole:
                with pytest.raises(examples.NoExampleError):
                    example_in(text)


@pytest.mark.parametrize(
    "text",
    [
        token("operations", BEGIN)[:-3],
        token("operations", BEGIN).replace("steps1", "steps2"),
        token("operations"),
        packed("[" * 100_000),
        packed('["operations", [["begin", {"seed": {}}]], [0, ""]]'),
        packed(json.dumps(["operations", [BEGIN], Draws.of([])]) + " " * examples.MAX_DECOMPRESSED_BYTES),
        base64.b64encode(b"\1" + zlib.compress(bytes(2 * examples.MAX_DECOMPRESSED_BYTES))).decode(),
    ],
    ids=["cut", "later version", "no steps", "deep", "no type", "too large", "too large a blob"],
)
def test_a_bad_token_is_one_line_and_a_usage_error(text):
    result = replayed("operations", text)
    assert (result.exit_code, len(result.output.splitlines()), "not an example" in result.output) == (2, 1, True)


@pytest.mark.slow
def test_a_blob_that_a_changed_scenario_reads_as_another_program_does_not_pass():
    with_three_downloads = (
        "AXicNU9bDsIgENyloLSaNjHGRKJ8eJPp+Tyox3B2QkP2we48wGC4wnb77vZjf5yuvKCgMTur87wZhkn5xliRsLE6NRwXIRP3CXf2GZVdgxs+"
        "yCaFYGahTLiiGoqd8+DOZJ44TZydhX8KH/eF+zp4Vb55+NlQdDpneVTpFM5e8s3CdOU53vQ4/hq7Jo/CH0Vdyd30+on7IjX/Ax8FKbU="
    )
    assert replayed("cluster", with_three_downloads).exit_code == 3


@pytest.mark.parametrize("value", ["[1]", '{"list":[1]}', '"1"', "1.5", "[" * 300 + "]" * 300], ids=range(5))
@pytest.mark.parametrize(
    ("name", "step", "argument"),
    [("operations", BEGIN, "seed"), ("sync", Step("start", {}), "seed"), ("interleavings", START, "masters")],
)
def test_a_mistyped_argument_is_refused_and_is_no_failure_of_the_reference(name, step, argument, value):
    text = json.dumps([name, [[step.rule, {argument: "VALUE"}]], Draws.of([])])
    result = replayed(name, packed(text.replace('"VALUE"', value)))
    assert (result.exit_code, result.stderr.count("\n")) == (2, 1)
