"""A short run of the generated ports, and the faults of the prover that it must notice."""

import pytest
from click.testing import CliRunner

from hammer2_oracle.selfcheck.fuzz import port_rewrites, ports
from tests.support.toolchain_kit import needs


def run(*arguments):
    needs("a C compiler")
    return CliRunner().invoke(ports.main, [*arguments, "--seconds", "600"], catch_exceptions=False)


@pytest.mark.slow
def test_no_wrong_port_is_proved():
    result = run("--seed", "1", "--ports", "5")
    assert result.exit_code == 0, result.stdout
    assert "wrong and not proved" in result.stdout
    assert "right and proved" in result.stdout


@pytest.mark.slow
@pytest.mark.parametrize(
    ("code", "word", "fault"), [("return 7;", "proved", "but is proved"), (";", "refused", "ordinary port is refused")]
)
def test_a_wrong_verdict_fails_the_run(monkeypatch, code, word, fault):
    monkeypatch.setattr(ports, "verdict_on", lambda *_: ports.Verdict(word))
    text = (ports.HARNESSES / "example_cluster.c").read_text().replace("\tquorum = pmp", f"{code} quorum = pmp")
    monkeypatch.setattr(ports, "generate", lambda *_: port_rewrites.Generated(text, is_ordinary=code == ";"))
    result = run("--seed", "9", "--ports", "1")
    assert result.exit_code == 1
    assert fault in result.stdout
    assert result.stdout.endswith("--seed 9 --ports 1\n")
