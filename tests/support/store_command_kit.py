"""Helpers for the tests of hammer2-cluster store."""

import os
import sys
from pathlib import Path

from click.testing import CliRunner, Result

from hammer2_oracle.cli import main

COMMAND = Path(sys.executable).with_name("hammer2-cluster")


def run(*arguments: str | Path | bytes, stdin: bytes = b"") -> Result:
    return CliRunner().invoke(main, ["store", *(os.fsdecode(argument) for argument in arguments)], input=stdin)


def good(*arguments: str | Path | bytes, stdin: bytes = b"") -> bytes:
    """Run a command that must succeed silently, and return its standard output."""
    result = run(*arguments, stdin=stdin)
    assert (result.exit_code, result.stderr) == (0, ""), result.stderr
    return result.stdout_bytes


def refused(*arguments: str | Path | bytes) -> str:
    """Run a command that must fail, and return its one-line error."""
    result = run(*arguments)
    assert (result.exit_code, result.stdout_bytes) == (2, b""), result.stderr
    (line,) = result.stderr.splitlines()
    return line.removeprefix("hammer2-cluster: ")
