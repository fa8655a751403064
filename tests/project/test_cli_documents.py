"""The commands print the output that the documents show."""

import doctest
import json
import re
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest
from click.testing import CliRunner

from hammer2_oracle.cli import main
from tests.support.paths import ROOT

HOW_TO = ROOT / "docs" / "how-to"
BLOCK = re.compile(r"(?m)^    \$ .*\n(?:(?:    .*)?\n)*?(?=^\S|\Z)")


def examples(document: Path) -> list[tuple[str, str]]:
    """Return each command in a document with its documented output."""
    blocks = [textwrap.dedent(block).strip() for block in BLOCK.findall(document.read_text())]
    return [(command.removeprefix("$ "), output) for command, _, output in (block.partition("\n") for block in blocks)]


def without_lines(text: str) -> str:
    """Remove the specification's line numbers, which change often."""
    return re.sub(r"\.py:\d+", ".py:N", text)


@pytest.mark.slow
@pytest.mark.parametrize(("name", "commands"), [("check-recorded-calls.md", 4), ("check-an-event-log.md", 3)])
def test_examples_print_the_documented_output(name: str, commands: int, tmp_path: Path, monkeypatch) -> None:
    shown = examples(HOW_TO / name)
    assert len(shown) == commands
    (first, rows), *rest = shown
    assert first.startswith("cat ")
    (tmp_path / first.removeprefix("cat ")).write_text(rows + "\n")
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=":")
    for command, output in rest:
        finished = subprocess.run(
            ["/bin/bash", "-c", command], cwd=tmp_path, capture_output=True, text=True, check=False
        )
        assert without_lines(finished.stdout.rstrip()) == without_lines(output), command
        assert finished.stderr == ""


@pytest.mark.slow
def test_the_readme_quotes_the_plain_port_and_what_its_commands_print(tmp_path, monkeypatch) -> None:
    readme = (ROOT / "README.md").read_text()
    [quoted] = re.findall(r"(?s)```python\n(.*?)```", readme)
    assert textwrap.indent(quoted, " " * 8) in (ROOT / "impl/hammer2_plain/failures.py").read_text()

    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=":")
    statuses = []
    for command, output in re.findall(r"(?m)^\$ (.*)\n((?:[^$`].*\n)*)", readme):
        finished = subprocess.run(["/bin/sh", "-c", command], cwd=tmp_path, capture_output=True, text=True, check=False)
        assert doctest.OutputChecker().check_output(output, finished.stdout, doctest.ELLIPSIS), finished
        statuses.append(finished.returncode)
    assert statuses == [0, 0, 0, 1]


def test_every_json_key_is_documented() -> None:
    text = (ROOT / "docs" / "reference" / "check.md").read_text()
    printed = json.loads(CliRunner().invoke(main, ["check", "--json", "nothing"]).stdout)
    assert [key for key in printed if f"`{key}`" not in text] == []
    assert [key for key in printed["unreadable"][0] if f"`{key}`" not in text] == []
