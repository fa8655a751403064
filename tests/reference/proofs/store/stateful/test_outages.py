"""The rule ``outage`` reaches each place in which a call waits for a quorum."""

from contextlib import closing

import pytest

from hammer2_cluster.store.api.calls.download import Download
from hammer2_cluster.store.api.client.connection import Connection
from hammer2_proofs.common.promises import Violation
from hammer2_proofs.engines.mutation.injection import Edit, injected
from hammer2_proofs.store.stateful.rules.outages import PATIENT_SECONDS
from hammer2_proofs.store.stateful.simulator.events import Rare
from hammer2_proofs.store.stateful.system import System


@pytest.mark.slow
def test_download_goes_on_behind_the_delivered_pieces(monkeypatch):
    delivered_before_each_attempt = []
    run = Download.run

    def recording_run(download, operation):
        delivered_before_each_attempt.append(download._delivered)  # noqa: SLF001 - no result shows where it went on
        return run(download, operation)

    with closing(System(3, 0, 0, "network")) as system:
        system.change("put", "aa", 600_000)
        monkeypatch.setattr(Download, "run", recording_run)
        system.idle(1)
        system.outage(0, "get", "aa", 0, node=0, how="power", after=1000, seconds=25, timeout=PATIENT_SECONDS)
        assert system.world.events.counts[Rare.OUTLASTED_OUTAGE.value] == 1
    assert delivered_before_each_attempt[0] == 0
    assert delivered_before_each_attempt[-1] > 0


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["move", "write", "remove"])
def test_change_in_doubt_is_settled_when_the_quorum_returns(monkeypatch, kind):
    seconds_in_doubt = []
    has_taken_effect = Connection._has_taken_effect  # noqa: SLF001 - no result shows where the call waited

    def timed(*arguments):
        began = system.world.now
        result = has_taken_effect(*arguments)
        seconds_in_doubt.append(system.world.now - began)
        return result

    monkeypatch.setattr(Connection, "_has_taken_effect", timed)
    with closing(System(3, 0, 0)) as system:
        system.outage(0, kind, "aa", 8, node=0, how="write", after=6, seconds=3, timeout=PATIENT_SECONDS)
        system.read()
    assert max(seconds_in_doubt) > 2


@pytest.mark.slow
def test_an_unknown_outcome_is_a_failure_if_no_other_client_has_written():
    never_settles = Edit(f"{Connection.__module__}:Connection._has_taken_effect", "recovered <= tid", "False")
    with (
        injected(never_settles),
        closing(System(3, 0, 0)) as system,
        pytest.raises(Violation, match="UnknownOutcomeError"),
    ):
        system.outage(0, "write", "aa", 8, node=0, how="write", after=6, seconds=3, timeout=PATIENT_SECONDS)


@pytest.mark.slow
def test_only_an_unknown_outcome_is_permitted_after_another_client_has_merged():
    times_out = Edit(f"{Connection.__module__}:Connection._has_taken_effect", "UnknownOutcomeError", "TimedOutError")
    with injected(times_out), closing(System(1, 1, 18817, "network", "laptop")) as system:
        system.soft_write(client=1, which=0, size=700)
        system.change("put", "aa", 700, client=1)
        with pytest.raises(Violation, match="TimedOutError"):
            system.outage(1, "write", "aa", 65536, 0, "requests", after=18, seconds=15, timeout=PATIENT_SECONDS)
