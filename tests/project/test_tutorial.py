"""The tutorial's commands, run in an empty directory, print the documented output."""

import doctest
import os
import re
import subprocess
from pathlib import Path

import pytest

from tests.support.paths import ROOT
from tests.support.toolchain_kit import needs

TUTORIAL = ROOT / "docs" / "tutorial" / "test-cluster-resolve.md"
TUTORIALS = {TUTORIAL.name: "a C compiler with json-c", "test-cluster-check.md": "a C compiler"}
BLOCK = re.compile(r"(?:`([\w.]+)`:\n)?\n((?: {4}.*\n)(?: {4}.*\n|\n(?= {4}))*)")
COUNT = re.compile(r"\b\d{1,3}(?:,\d{3})*(?= (?:decisions|agreed|differed)\b)")
"""Matches the counts of test cases, which change when cases are added."""


def script(text: str) -> tuple[str, str]:
    """The tutorial as a shell script, and what it should print. A command that shows a failure must fail."""
    commands = []
    expected = []
    for file, indented in BLOCK.findall(text):
        block = re.sub("^    ", "", indented, flags=re.MULTILINE)
        if not block.startswith("$ "):
            assert file, f"what is that? {block}"
            commands.append(f"cat > {file} <<'END'\n{block}END\n")
            continue
        for command, output in re.findall(r"(?m)^\$ (.*)\n((?:(?!\$ ).*\n)*)", block):
            fails = re.search("(?m)^(Reproduce with|undecided):", output)
            commands.append(f"if {command}; then exit 1; fi\n" if fails else f"{command}\n")
            expected.append(output.replace("...\n", "..."))
    return "set -e\n" + "".join(commands), "".join(expected)


@pytest.mark.slow
@pytest.mark.parametrize("name", [TUTORIAL.name, pytest.param("test-cluster-check.md", marks=pytest.mark.long)])
def test_the_tutorial_commands_print_the_documented_output(name: str, tmp_path: Path) -> None:
    needs(TUTORIALS[name])
    commands, expected = script(TUTORIAL.with_name(name).read_text())
    environment = {**os.environ, "CLONE": str(ROOT)}
    finished = subprocess.run(
        ["/bin/bash", "-c", commands], cwd=tmp_path, env=environment, capture_output=True, text=True, check=False
    )
    assert finished.stderr == ""
    assert finished.returncode == 0
    shown, printed = COUNT.sub("N", expected), COUNT.sub("N", finished.stdout)
    assert doctest.OutputChecker().check_output(shown, printed, doctest.ELLIPSIS), printed


def test_every_tutorial_command_is_extracted() -> None:
    text = TUTORIAL.read_text()
    commands, expected = script(text)
    assert commands.count("hammer2-cluster ") == text.count("    $ hammer2-cluster ") > 5
    assert commands.count("\ncc ") == 2
    assert expected.count("decisions: ") == 2
