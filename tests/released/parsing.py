"""Parse a command line without doing its work. Many subprocesses load this module, so it does not import pytest."""

import runpy
import sys
from pathlib import Path

import click

from hammer2_oracle.selfcheck.verify.steps import level, selected


class Accepted(BaseException):
    """A command line was parsed, and its work would begin."""


def stop_before_the_work(setattr):  # noqa: A002 - a test passes monkeypatch's
    invoke = click.Command.invoke

    def stop(command, context):
        if isinstance(command, click.Group):
            return invoke(command, context)
        if command.name == "verify":
            selected(level(), context.params["names"])
        raise Accepted

    setattr(click.Command, "invoke", stop)
    for files in (click.Path, click.File):  # the examples' files are not there
        setattr(files, "convert", lambda _, value, *__: value)


def parse_as_python_would(words):
    """In a process of its own: start a module or a script, and end with 0 once its command line is accepted."""
    stop_before_the_work(setattr)
    try:
        if words[0] == "-m":
            sys.argv = words[1:]
            runpy.run_module(words[1], run_name="__main__", alter_sys=True)
        else:
            sys.argv = words
            sys.path.insert(0, str(Path(words[0]).parent))
            runpy.run_path(words[0], run_name="__main__")
    except Accepted:
        return
    except SystemExit as end:
        sys.exit(end.code or "it has ended without parsing a command line")
    sys.exit("it has no command line")
