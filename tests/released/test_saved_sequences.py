"""The failures that release 0.12.0 has printed or saved still fail exactly while their bugs are there.

Programs and divergences have the names of their edits in tests/proofs/wrong_copies.toml.
"""

import json
import sys
from pathlib import Path

import pytest

from hammer2_oracle.selfcheck.fuzz.machines import replay_example
from hammer2_oracle.selfcheck.fuzz.record import FAILS, FIXED
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.port.copies import importing
from hammer2_proofs.support.broken_rule import NO_CRASH, rule_broken_by
from tests.proofs.wrong_copies import WRONG_COPIES, edited_copy
from tests.released.test_stored_data import run
from tests.support.port_kit import replace_once

pytestmark = pytest.mark.slow

RELEASE = Path(__file__).with_name("086ab12")
PROGRAMS = json.loads((RELEASE / "programs.json").read_text())
FUZZED = json.loads((RELEASE / "fuzzing.json").read_text())
MOVED = {"hammer2_plain.failures:recover": "hammer2_plain.failures:unmark_newest"}
"""Where the line of a bug is now."""


def is_crash(rule):
    """A rule may be reworded, but a step that no longer exists must not pass for a broken rule."""
    return rule.startswith(NO_CRASH)


@pytest.mark.parametrize("name", PROGRAMS)
def test_a_program_of_the_search_fails_exactly_with_its_edit(name, tmp_path):
    program = "\n".join(PROGRAMS[name]["program"])
    exec(program, {})  # noqa: S102 - our own output
    with importing(edited_copy(tmp_path, WRONG_COPIES[name])), pytest.raises(Exception) as failure:  # noqa: PT011 - see below
        exec(program, {})  # noqa: S102 - our own output
    assert is_crash(rule_broken_by(failure.value)) == is_crash(PROGRAMS[name]["rule"])


@pytest.mark.parametrize("saved", FUZZED, ids=lambda saved: saved["bug"][0])
def test_a_failure_of_fuzzing_fails_exactly_with_its_bug(saved):
    assert replay_example(saved["machine"], saved["token"]).result == FIXED
    place, old, new = saved["bug"]
    with injected(Edit(MOVED.get(place, place), old, new)):
        result, failed, _ = replay_example(saved["machine"], saved["token"])
    assert result == FAILS
    assert not is_crash(failed.rule)


@pytest.mark.parametrize(
    "name", ["flush-reads-the-marks-once", "mount-leaves-the-old-chains", "mount-does-not-restamp"]
)
def test_a_divergence_of_the_recovery_fails_exactly_with_its_edit(name, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    run("harness", "plain", ".")
    Path("mine.py").write_text("import port\nport.harness.serve('mine', '1', 'repaired', recover=port.recover)\n")
    replay = ("replay", RELEASE / "recovery" / f"{name}.divergence.json", "--", sys.executable, "-B", "mine.py")
    run(*replay)
    edit = WRONG_COPIES[name]
    replace_once(Path("hammer2_plain", edit["file"]), edit["old"], edit["new"])
    run(*replay, status=1)
