"""A failure of the machine ``interleavings`` that release 0.11.0 has kept still replays."""

from pathlib import Path

from hammer2_oracle.selfcheck.fuzz.machines import replay_example
from hammer2_oracle.selfcheck.fuzz.record import FAILS, FIXED, failing_before
from hammer2_proofs.engines.mutation.injection import Edit, injected

KEPT = Path(__file__).parent / "ef6ff98" / "interleavings.jsonl"
ITS_BUG = Edit("hammer2_cluster.replication.failure.failures:Failures.returned", "self.away.discard(n)", "pass")


def test_the_kept_failure_fails_exactly_with_its_bug():
    [command] = failing_before(KEPT)
    token = command.partition("--replay=")[2]
    assert replay_example("interleavings", token).result == FIXED
    with injected(ITS_BUG, with_contracts=True):
        replayed = replay_example("interleavings", token)
    assert replayed.result == FAILS
    assert "the_flags_match_the_vote is violated" in replayed.failed.report
