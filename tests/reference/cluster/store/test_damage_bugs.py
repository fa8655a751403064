"""Each bug that needs heavy damage fails its check, which passes without the bug."""

from pathlib import Path

import pytest

from hammer2_proofs.engines.mutation.injection import read_bugs
from hammer2_proofs.store.conditions.states import parse
from hammer2_proofs.store.conditions.trial import failures_in
from hammer2_proofs.store.stateful import injected_bugs

pytestmark = pytest.mark.slow
HERE = Path(__file__).parent
BUGS = read_bugs(HERE / "damage_bugs.toml") | {name: bug for name, bug in injected_bugs.BUGS.items() if bug.check}


class Errors(list):
    """A pytest plugin that collects the errors of the tests."""

    def pytest_runtest_makereport(self, call):
        if call.excinfo:
            self.append(call.excinfo.exconly())


def failures_of(check):
    """Run a state or a test in this process, which may have an injected bug."""
    if "::" not in check:
        return [*map(str, failures_in(parse(check)))]
    errors = Errors()
    # The fixtures of conftest.py are in effect already, and its hooks must see only the outer run.
    options = ["--noconftest", "-p", "no:cacheprovider", "--timeout=0", "--capture=no", "--tb=no"]
    status = pytest.main([*options, f"{HERE}/{check}"], plugins=[errors])
    assert status in (pytest.ExitCode.OK, pytest.ExitCode.TESTS_FAILED), f"{check} cannot be run"
    return errors


@pytest.mark.long
@pytest.mark.parametrize("bug", BUGS.values(), ids=list(BUGS))
def test_the_check_fails_only_with_the_bug(bug):
    assert failures_of(bug.check) == []
    with bug.injected():
        assert bug.shows in "\n".join(failures_of(bug.check))
