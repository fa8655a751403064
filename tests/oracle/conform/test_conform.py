"""`hammer2-cluster conform`: a right implementation is green, and every bad one is caught for what it does."""

import json
import re
import shlex
import signal
import subprocess
import sys
from contextlib import closing
from itertools import product
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import hypothesis
import jsonschema
import msgspec
import pytest
from click.testing import CliRunner
from hypothesis import given
from msgspec import structs

from hammer2_cluster.core.program import program
from hammer2_cluster.decision.resolve import resolve
from hammer2_oracle.cli import main
from hammer2_oracle.conform import campaigns, examination, searching
from hammer2_oracle.conform.examination import Examination, Failed
from hammer2_oracle.conform.implementation import Implementation, ProtocolError
from hammer2_oracle.conform.judging import CaseResult, Judgement, Tally, inferred, judge
from hammer2_oracle.conform.messages import Answer, Question, answer, question
from hammer2_oracle.conform.operation_questions import fault_free_cases
from hammer2_oracle.conform.operations import OperationJudgement
from hammer2_oracle.conform.random_questions import run_call_sequence, search
from hammer2_oracle.conform.report import AnyJudgement
from hammer2_oracle.conform.run import Plan, run_conformance
from hammer2_oracle.conform.shrinking import smallest
from hammer2_oracle.terminal.status import Status
from hammer2_oracle.testing import configurations, semantics
from hammer2_spec.configuration import ABSENT, FOREIGN, Configuration, Outcome, Slot, Verdict
from hammer2_spec.semantics import REPAIRED, RESOLVE_REPAIRS, SEED, Semantics, parse
from hammer2_spec.vocabulary import PfsType
from tests.support.paths import PORTS, ROOT

FAKE = [sys.executable, str(PORTS / "fake_implementation.py")]
PROGRAM = Path(sys.executable).with_name("hammer2-cluster")
QUICK = ["--slots", "1", "--examples", "5", "--timeout", "30"]
IMPATIENT = ["--timeout", "3"]
"""For ports that hang. The others get a long timeout, which costs nothing."""


@pytest.fixture(autouse=True)
def empty_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Where divergences are kept."""
    monkeypatch.chdir(tmp_path)
    return tmp_path


def conform(*fake: str, options: list[str] | None = None) -> subprocess.CompletedProcess[str]:
    words = [str(PROGRAM), "conform", *QUICK, *(options or []), "--", *FAKE, *fake]
    return subprocess.run(words, capture_output=True, text=True, check=False, timeout=120)


def examined(*fake: str, options: list[str] | None = None) -> dict[str, Any]:
    """What conform finds, asked in this process: only the implementation is started, which is what takes part."""
    finished = CliRunner().invoke(main, ["conform", *QUICK, "--json", *(options or []), "--", *FAKE, *fake])
    found: dict[str, Any] = json.loads(finished.stdout)
    assert found["status"] == finished.exit_code
    kinds = ("agrees", "differs", "undefined", "skipped", "failed", "misbehaved")
    assert found["decisions"] == sum(found[kind] for kind in kinds)
    return found


@pytest.mark.parametrize("semantics", ["seed", "repaired", "+majority_tid", "-fresh_focus"])
def test_a_right_implementation_is_green(semantics: str) -> None:
    found = examined(semantics)
    assert found["status"] == Status.AGREE
    assert found["agrees"] == found["decisions"] > 300
    assert not found["divergences"]


@pytest.mark.slow
@pytest.mark.parametrize("missing", RESOLVE_REPAIRS)
def test_claiming_a_repair_that_is_missing_is_found(missing: str) -> None:
    found = examined(f"-{missing}", "repaired")
    assert found["status"] == Status.DIFFER
    first = found["divergences"][0]
    asked = msgspec.convert(first["question"], Question)
    assert first["standing"] == "differs"
    assert first["stable"]
    assert msgspec.convert(first["expected"], Answer).verdict == resolve(*asked.configuration, REPAIRED)
    assert first["got"] != first["expected"]


@pytest.mark.slow
def test_whose_answers_differ_is_said() -> None:
    found = examined("repaired", "seed")
    assert list(found["like"]) == ["the repaired decision"]
    assert {"like"} <= set(found["divergences"][0])
    assert examined("seed", "repaired")["like"].keys() >= {"the original"}


@pytest.mark.parametrize("semantics", ["seed", "repaired", "+sound_votes,+ranked_roots", "-honest_access"])
def test_what_is_mended_is_inferred_from_the_answers(semantics: str) -> None:
    found = examined(semantics, "seed", options=["--semantics", "auto"])
    assert (found["status"], found["semantics"], found["unexplained"]) == (Status.AGREE, semantics, 0)


def test_an_implementation_that_dies_of_the_assertions_of_the_original_is_spared_them() -> None:
    found = examined("seed", "seed", "assert")
    assert found["status"] == Status.AGREE
    assert found["not_asked"] > 10
    assert found["undefined"] > 2  # of the first questions, which tell that it dies
    assert found["agrees"] == found["decisions"] - found["undefined"] > 200


def test_what_is_undefined_in_the_original_may_be_anything() -> None:
    found = examined("repaired", "seed")
    assert found["undefined"] > 10


@pytest.mark.slow
@pytest.mark.parametrize(
    ("how", "said"),
    [
        ("exit", "exited: exit status 7"),
        ("crash", "exited: killed by SIGSEGV"),
        ("split", "sent a malformed message"),
        ("garbled", r"sent a malformed message: '\x00\xff not a message'"),
        ("wrong-number", "replied with the wrong run number: run "),
        ("earlier-number", "replied with the wrong run number: run "),
        ("one-less", "sent an invalid reply: 0 results for 1 cases"),
        ("a-float", "sent an invalid reply: Expected `int | str | null`, got `float` - at `$.result[0].F`"),
        (
            "two-answers",
            "sent an invalid reply: Expected exactly one of `result`, `call`, `skipped` and `error`",
        ),
        ("key-twice", "sent a duplicate key: 'e' in '{"),
        ("early", "replied before the request: '{"),
    ],
)
def test_every_misbehaviour_has_a_verdict_of_its_own(how: str, said: str) -> None:
    # Two are told only by who asks one question at a time, as after an accident in the first run of 256.
    found = examined("repaired", "repaired", how, "200" if how in ("one-less", "early") else "900")
    assert found["status"] == Status.DIFFER
    assert found["misbehaved"] > 0
    assert found["agrees"] > 200
    details = [it["detail"] for it in found["divergences"] if it["standing"] == "misbehaved"]
    assert any(it.startswith(said) for it in details), details


@pytest.mark.slow
@pytest.mark.parametrize(
    ("how", "said"),
    [
        ("silent", "timed out: no line within 3 s"),
        ("slow", "timed out in the middle of a reply: no line"),
        ("drips", "timed out in the middle of a reply: no line"),
    ],
)
def test_who_says_nothing_is_not_waited_for(monkeypatch: pytest.MonkeyPatch, how: str, said: str) -> None:
    monkeypatch.setattr(examination, "RESTARTS", 1)  # each silence takes its seconds
    report = run_conformance([*FAKE, "repaired", "repaired", how, "210"], Plan(slots=1, lives=0, timeout=3))
    assert (report.status, report.stopped) == (Status.DIFFER, "the implementation was restarted 1 times")
    assert report.tally.counts[CaseResult.AGREES] > 200
    assert str(report.tally.first[0].reply).startswith(said)


@pytest.mark.parametrize("twice", ['"protocol":1,"protocol":1', '"protocol":1,"\\u0070rotocol":1'])
def test_an_introduction_with_a_key_twice_is_none(twice: str) -> None:
    who = f'{{"started":{{{twice},"name":"x","language":"x","version":"1","parts":["resolve"],"semantics":"seed"}}}}'
    with pytest.raises(ProtocolError, match="sent a duplicate key: 'protocol' in"):
        Implementation([sys.executable, "-c", f"print({who!r}); input()"], 30)


@pytest.mark.slow
def test_an_implementation_that_always_fails_is_given_up_and_what_it_did_is_told() -> None:
    found = examined("repaired", "repaired", "exit", "0")
    assert found["stopped"] == "the implementation was restarted 20 times"
    assert (found["status"], found["misbehaved"], found["agrees"]) == (Status.DIFFER, 20, 0)
    assert {it["detail"] for it in found["divergences"]} == {"exited: exit status 7"}
    assert {it["stable"] for it in found["divergences"]} == {None}


def test_after_a_breach_everything_is_asked_all_the_same() -> None:
    """Also what was under way when the implementation had to be started anew."""
    questions = list(campaigns.edges())
    with closing(Examination([*FAKE, "seed", "seed", "exit", "500"], 30)) as examined_one:
        asked = list(examined_one.ask_all(questions))
    assert [it for it, _ in asked] == questions
    assert sum(isinstance(reply, Answer) for _, reply in asked) > 0.9 * len(questions)
    assert any(isinstance(reply, ProtocolError) for _, reply in asked)


@pytest.mark.slow
def test_a_breach_that_nobody_is_to_blame_for_alone_is_a_breach() -> None:
    found = examined("repaired", "repaired", "dies-of-many", options=["--slots", "1", "--examples", "0"])
    assert (found["status"], found["stopped"]) == (Status.DIFFER, None)
    assert 0 < found["misbehaved"] < 12
    assert found["agrees"] == found["decisions"] - found["misbehaved"] > 200
    for it in found["divergences"]:
        assert re.fullmatch(
            r"exited: exit status 7; in a batch of 2\d\d cases, none of which fails alone", it["detail"]
        )
        assert it["stable"] is False


@pytest.mark.slow
def test_a_reason_that_says_nothing_is_none() -> None:
    found = examined("repaired", "repaired", "empty-reason")
    assert found["status"] == Status.DIFFER
    assert found["skipped"] == 0
    assert found["divergences"][0]["detail"].startswith("sent an invalid reply: Expected `str` matching")


def test_what_is_said_after_the_last_answer_is_noticed() -> None:
    found = examined("repaired", "repaired", "goes-on")
    assert found["status"] == Status.DIFFER
    assert found["stopped"] == r"sent a malformed message: after its last reply: 'one more thing\n'"


def test_whoever_answers_what_it_never_reads_is_not_believed() -> None:
    who = '{"started":{"protocol":1,"name":"x","language":"x","version":"1","parts":["resolve"],"semantics":"seed"}}'
    said = "\n".join([who, *(f'{{"run":{n},"skipped":"x"}}' for n in range(1, 100)), ""]).encode()
    # one write of less than PIPE_BUF bytes: whoever can read the introduction can read the rest
    port = f"import os, time; os.write(1, {said!r}); time.sleep(60)"
    words = [str(PROGRAM), "conform", "--examples", "0", "--timeout", "20", "--json", "--", sys.executable, "-c", port]
    finished = subprocess.run(words, capture_output=True, text=True, check=False, timeout=60)
    found = json.loads(finished.stdout)
    assert (finished.returncode, found["skipped"], found["agrees"]) == (Status.DIFFER, 0, 0)
    assert found["misbehaved"] > 10
    assert found["divergences"][0]["detail"].startswith('replied before the request: \'{"run":1,"skipped"')


def test_the_numbers_of_runs_cannot_be_foretold() -> None:
    echo = (
        r"[print(json.dumps({'run': json.loads(line)['run'], 'error': line[:30]}), flush=True) for line in sys.stdin]"
    )
    who = '{"started":{"protocol":1,"name":"x","language":"x","version":"1","parts":["resolve"],"semantics":"seed"}}'
    port = f"import json, sys; input(); print({who!r}, flush=True); {echo}"
    numbers = []
    for _ in range(2):
        with closing(examination.Examination([sys.executable, "-c", port], 30)) as asked:
            numbers.append([getattr(asked.ask([Configuration((), 1, None, 0)])[0], "reason", "") for _ in range(3)])
    assert numbers[0] != numbers[1]
    assert len({*numbers[0], *numbers[1]}) == 6


@pytest.mark.slow
def test_one_that_has_ended_is_told_from_one_that_is_silent_whoever_holds_its_pipe() -> None:
    port = "import os, sys, time; os.fork() or time.sleep(60); sys.exit(3)"
    finished = CliRunner().invoke(main, ["conform", "--timeout", "2", "--", sys.executable, "-c", port])
    assert finished.stderr.endswith("exited: exit status 3\n")


@pytest.mark.parametrize("option", ["--json", "--semantics=seed", "--seed=1", "--html=x"])
def test_what_says_nothing_of_vectors_is_refused_beside_them(option: str) -> None:
    finished = conform("seed", options=["--vectors", ".", option])
    assert finished.returncode == Status.BAD_INPUT
    assert "does not apply to --vectors" in finished.stderr


def test_where_the_original_asserts_failing_is_undefined_too() -> None:
    soft = Slot(True, PfsType.SOFT_MASTER, 7, 0)
    judgement = judge(Configuration((soft, soft), 1, None, 4), Failed("I would panic"), SEED)
    assert judgement.standing is CaseResult.UNDEFINED


@pytest.mark.parametrize(("how", "standing"), [("skip", "skipped"), ("fail", "failed")])
def test_skipping_and_failing_are_counted_with_their_reasons(how: str, standing: str) -> None:
    found = examined("repaired", "repaired", how, "0")
    assert found[standing] > 0
    if how == "skip":
        assert found["skipped_because"] == {"not written yet": found["skipped"]}
    else:
        assert found["status"] == Status.DIFFER
        assert found["divergences"][0]["detail"] == "out of memory"


@pytest.mark.slow
def test_what_only_random_questions_find_is_shrunk() -> None:
    found = examined("repaired", "repaired", "high-tids", options=["--seed", "3", "--examples", "300"])
    [divergence] = found["divergences"]
    assert divergence["fields"] == ["error"]
    assert len(divergence["question"]["s"]) == 3
    assert divergence["question"]["s"][2][1] > 2**63


@pytest.mark.slow
@pytest.mark.parametrize("field", Verdict._fields)
def test_an_answer_that_is_wrong_in_one_field_alone_is_found(field: str) -> None:
    found = examined("repaired", "repaired", field)
    assert found["status"] == Status.DIFFER
    assert found["divergences"][0]["fields"] == [field]


def test_of_semantics_that_fit_alike_the_one_with_the_fewest_repairs_is_inferred() -> None:
    assert inferred([]) == (SEED, 0)


def test_answers_that_fit_no_semantics_are_not_explained_away() -> None:
    found = examined("seed", "seed", "error", options=["--semantics", "auto"])
    assert found["status"] == Status.DIFFER
    assert found["unexplained"] > 0


def test_the_semantics_that_are_asked_for_decide_not_the_claimed_ones() -> None:
    found = examined("seed", "seed", options=["--semantics", "repaired"])
    assert (found["status"], found["semantics"]) == (Status.DIFFER, "repaired")


def test_an_implementation_that_skips_everything_has_passed_nothing() -> None:
    found = examined("seed", "seed", "skip-all")
    assert (found["status"], found["agrees"]) == (Status.UNDECIDED, 0)


@pytest.mark.slow
def test_ctrl_c_ends_the_examination_and_says_so() -> None:
    words = [
        str(PROGRAM),
        "conform",
        "--slots",
        "4",
        "--timeout",
        "60",
        "--json",
        "--",
        *FAKE,
        "seed",
        "",
        "announces",
        "500",
    ]
    process = subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    assert process.stderr is not None
    assert "its own affair" in process.stderr.readline()
    assert process.stderr.readline() == "the test is under way\n"
    process.send_signal(signal.SIGINT)
    output, _ = process.communicate(timeout=60)
    assert process.returncode == Status.UNDECIDED
    assert json.loads(output)["stopped"] == "interrupted"


def test_small_questions_are_all_there_are() -> None:
    for most, members in ((0, []), (1, [1]), (2, [1, 2])):
        asked = list(campaigns.small(most))
        assert len({it._replace(flags=0) for it in asked}) == len(asked)
        for count in members:
            of_that_size = [it for it in asked if len(it.slots) == count]
            assert {it.slots for it in of_that_size} == set(product(campaigns.MEMBERS, repeat=count))
        assert {it.pfs_nmasters for it in asked} == {None, 0, 1, 2, 3}
        assert {it.prior for it in asked} == {None, FOREIGN, *range(most)}
    kinds = {(slot.type, slot.error != 0) for slot in campaigns.MEMBERS if slot.present}
    votes = (PfsType.MASTER, PfsType.SLAVE, PfsType.SOFT_MASTER, PfsType.SOFT_SLAVE, PfsType.SUPROOT)
    assert kinds >= set(product(votes, (False, True)))


def test_a_life_goes_on_with_what_was_left() -> None:
    asked: list[Configuration] = []
    master = Slot(True, PfsType.MASTER, 5, 0)

    def ask(configuration: Configuration) -> Judgement:
        asked.append(configuration)
        return judge(configuration, answer(resolve(*configuration, SEED)), SEED)

    one = Configuration((ABSENT, master), 1, None, 4)
    run_call_sequence([(one, False), (one, True), (one._replace(slots=(master, ABSENT)), True), (one, False)], ask)
    flags = resolve(*one, SEED).flags
    assert [it.prior for it in asked] == [None, 1, FOREIGN, None]
    assert [it.flags for it in asked] == [4, flags, flags, 4]


def test_the_seed_decides_what_is_asked() -> None:
    def lives(seed: int) -> list[Configuration]:
        asked: list[Configuration] = []

        class Listens:
            def ask(self, batch: list[Configuration]) -> list[Answer]:
                asked.extend(batch)
                return [answer(resolve(*it, REPAIRED)) for it in batch]

        search(Listens(), REPAIRED, 10, seed, False, lambda _: None)  # type: ignore[arg-type]  # it only asks
        return asked

    assert lives(1) == lives(1) != lives(2)


def test_an_unstable_answer_is_called_so() -> None:
    found = examined("seed", "seed", "unstable", "50")
    assert not found["divergences"][0]["stable"]


@pytest.mark.slow
@pytest.mark.parametrize(("after", "made_smaller"), [("50", True), ("1500", False)])
def test_what_goes_wrong_only_after_many_other_questions_is_not_stable(after: str, made_smaller: bool) -> None:
    """Neither where making it smaller takes as many, nor where it does not: then it is kept as it was asked."""
    found = examined("seed", "seed", "tires", after, options=["--examples", "0"])
    assert found["divergences"]
    assert not any(it["stable"] for it in found["divergences"])
    assert any(it["question"]["s"] == [] for it in found["divergences"]) == made_smaller


@pytest.mark.slow
@pytest.mark.parametrize(
    ("fake", "said"),
    [
        (["seed", "seed", "version"], "uses another protocol version: 2, expected 1"),
        (["seed", "seed", "mute"], "timed out: no line within 3 s"),
        (["seed", "nonsense"], "cannot be tested: semantics 'nonsense'"),
    ],
)
def test_who_does_not_introduce_himself_is_not_examined(fake: list[str], said: str) -> None:
    finished = conform(*fake, options=IMPATIENT if "mute" in fake else [])
    assert finished.returncode == Status.BAD_INPUT
    [complaint] = [line for line in finished.stderr.splitlines() if line.startswith("hammer2-cluster: ")]
    assert said in complaint
    assert finished.stdout == ""


def test_a_command_that_is_not_there_is_one_line() -> None:
    finished = subprocess.run(
        [PROGRAM, "conform", "--", "/no/such/program"], capture_output=True, text=True, check=False
    )
    assert finished.returncode == Status.BAD_INPUT
    assert finished.stderr == (
        "hammer2-cluster: /no/such/program: could not be started: /no/such/program: No such file or directory\n"
    )


@pytest.mark.slow
def test_one_that_does_not_stop_has_not_passed() -> None:
    found = examined("seed", "seed", "never-stops", options=IMPATIENT)
    assert found["status"] == Status.DIFFER
    assert found["stopped"] == "timed out: still running 3 s after stop"


def test_one_that_ends_badly_has_not_passed() -> None:
    found = examined("seed", "seed", "ends-badly")
    assert found["status"] == Status.DIFFER
    assert found["stopped"] == "exited: after stop: exit status 3"


def test_standard_error_passes_through() -> None:
    assert "is its own affair" in conform("seed").stderr


@pytest.mark.slow
def test_a_person_sees_the_slots_and_the_rules_and_can_do_it_again() -> None:
    finished = conform("repaired", "seed")
    text = finished.stdout
    assert "expected focus" in text
    assert "this matches the repaired decision" in text
    assert f"    $ {program()} resolve --semantics seed " in text
    *_, sentence, last = text.splitlines()
    assert " differed" in sentence
    assert last.startswith(f"Reproduce with: {program()} conform --slots 1 --examples 5 --timeout 30 -- ")
    again = subprocess.run([PROGRAM, *shlex.split(last)[3:]], capture_output=True, text=True, check=False)
    assert again.returncode == Status.DIFFER
    assert again.stdout == text


@given(configurations())
def test_a_question_is_read_as_it_was_written(configuration: Configuration) -> None:
    assert (
        msgspec.json.decode(msgspec.json.encode(question(configuration)), type=Question).configuration == configuration
    )


@given(configurations(), semantics())
def test_an_answer_is_read_as_it_was_written(configuration: Configuration, chosen: Semantics) -> None:
    verdict = resolve(*configuration, chosen)
    assert msgspec.json.decode(msgspec.json.encode(answer(verdict)), type=Answer).verdict == verdict


def test_many_wrong_decisions_hide_no_wrong_operation() -> None:
    tally: Tally[AnyJudgement] = Tally(kept=2)
    decision = judge(Configuration((), 1, None, 0), Failed("no"), SEED)
    performance = next(fault_free_cases(SEED, 1))
    wrong = [decision._replace(reply=Answer(outcome, None, 5, 4)) for outcome in ("ok", "kkassert:L510", "no outcome")]
    operation = OperationJudgement(performance, Failed("no"), CaseResult.FAILED)
    bad: list[AnyJudgement] = [*wrong, decision, operation]
    for it in bad:
        tally.note(it)
    assert [type(it) for it in tally.first] == [Judgement, Judgement, OperationJudgement]


SMALL = [
    Configuration(slots, pfs_nmasters, prior, 0)
    for count in range(3)
    for slots in product(campaigns.MEMBERS, repeat=count)
    for pfs_nmasters in (0, 1, 2, None)
    for prior in (None, FOREIGN, *(i for i, slot in enumerate(slots) if slot.present))
]


@pytest.mark.slow
@pytest.mark.parametrize(("has", "claimed"), [("seed", "repaired"), ("repaired", "seed"), ("-fresh_focus", "repaired")])
def test_the_smallest_cluster_that_goes_wrong_in_each_way_is_kept_and_told_how_many_others(
    has: str, claimed: str
) -> None:
    port, judged_by = parse(has), parse(claimed)
    least: dict[object, Configuration] = {}
    for configuration in sorted(SMALL, key=campaigns.size):
        judgement = judge(configuration, answer(resolve(*configuration, port)), judged_by)
        if judgement.standing is CaseResult.DIFFERS:
            least.setdefault(judgement.kind, configuration)
    report = run_conformance([*FAKE, has, claimed], Plan(lives=0, timeout=30))
    for it in report.tally.first:
        assert isinstance(it, Judgement)
        assert it.kind not in least or campaigns.size(it.configuration) <= campaigns.size(least[it.kind])
    assert len({it.kind for it in report.tally.first} & least.keys()) >= 5
    assert sum(report.tally.kinds.values()) == report.tally.counts[CaseResult.DIFFERS]


def test_numbers_are_made_smaller_until_no_smaller_one_goes_wrong() -> None:
    class Port:
        def ask(self, batch: list[Configuration]) -> list[Answer]:
            right = [answer(resolve(*it, SEED)) for it in batch]
            wrong = (any(slot.tid > 1000 for slot in it.slots) and it.flags & 0x40 for it in batch)
            return [structs.replace(it, e=7) if is_wrong else it for it, is_wrong in zip(right, wrong, strict=True)]

    large = Configuration((ABSENT, *[Slot(True, PfsType.MASTER, 2**63 + 5, -9)] * 3), 200, 2, 2**32 - 1)
    [reply] = Port().ask([large])
    found = smallest(judge(large, reply, SEED), Port(), SEED)  # type: ignore[arg-type]  # it only asks
    assert found.configuration == Configuration((Slot(True, 0, 1001, 0),), 0, None, 0x40)


def test_one_that_dies_of_a_single_assertion_is_spared_it() -> None:
    smoke = {resolve(*it, SEED).outcome for it in campaigns.smoke()}
    assert smoke == set(Outcome)


def test_the_page_shows_messages_that_are_some() -> None:
    page = (ROOT / "docs" / "reference" / "conform.md").read_text()
    schema = json.loads((ROOT / "docs" / "reference" / "conform.schema.json").read_text())
    shown = [line.strip() for line in page.splitlines() if line.startswith('    {"')]
    assert len(shown) == 29
    published = jsonschema.Draft202012Validator(schema)
    for line in shown:
        published.validate(json.loads(line))


def test_the_page_describes_every_key_of_the_object() -> None:
    page = (ROOT / "docs" / "reference" / "conform.md").read_text()
    found = examined("repaired", "seed")
    assert [key for key in {**found, **found["divergences"][0]} if f"`{key}`" not in page] == []


ASKED = """
import sys
from importlib import import_module
from hypothesis import strategies as st
for module in sys.argv[1:]:
    import_module(module)
from hammer2_oracle.conform.searching import smallest_bad
from hammer2_oracle.testing import configurations
smallest_bad(st.lists(configurations()), print, 100, 7)
"""


def test_what_is_asked_only_to_make_something_smaller_is_not_counted() -> None:
    noted: list[Judgement] = []
    notes = searching.Notes(noted.append)
    one = Configuration((Slot(True, PfsType.MASTER, 7, 0),), 1, None, 4)
    right = answer(resolve(*one, SEED))
    good, bad = (judge(one, reply, SEED) for reply in (right, structs.replace(right, e=99)))
    notes.take(good)
    with pytest.raises(searching.Found):
        notes.take(bad)
    notes.take(good)
    assert noted == [good]


@pytest.mark.parametrize("port", [["port.py", "seed"], ["operations_port.py", "seed"], ["small_cluster.py"]])
def test_every_part_is_asked_by_the_seed_that_is_given(monkeypatch: pytest.MonkeyPatch, port: list[str]) -> None:
    seed = Mock(wraps=hypothesis.seed)
    monkeypatch.setattr(searching, "seed", seed)
    command = [sys.executable, str(PORTS / port[0]), *port[1:]]
    report = run_conformance(command, Plan(slots=0, lives=1, programs=1, seed=4711, timeout=30))
    assert report.status == Status.AGREE
    seed.assert_called_once_with(4711)


@pytest.mark.slow
def test_the_seed_alone_decides_what_is_asked() -> None:
    """Neither what else is loaded, nor where it lies in memory."""
    loaded = ((), ("hammer2_oracle.store.directory", "hammer2_spec.claims"))
    asked = [subprocess.check_output([sys.executable, "-c", ASKED, *modules]) for modules in loaded]
    assert asked[0].count(b"\n") >= 100
    assert asked[0] == asked[1]
