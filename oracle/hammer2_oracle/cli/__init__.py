"""The ``hammer2-cluster`` command line.

Each command returns its exit status. Usage errors, I/O errors and Ctrl-C are reported here, in one line on stderr.
"""

import os
import sys
import traceback
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from importlib import import_module
from typing import Final

import click

from hammer2_oracle.terminal.ending import Ending
from hammer2_oracle.terminal.interrupts import Block, insistent_interrupts
from hammer2_oracle.terminal.standard_streams import make_standard_streams_whole
from hammer2_proofs.support.command_lines import NAME, pasted
from hammer2_proofs.support.optional import FULL_INSTALL_ONLY, remedy
from hammer2_proofs.support.progress import progress_log
from hammer2_proofs.support.status import ExitStatus

GROUPS: Final = {
    "Verify the reference": {
        "verify": "Run the proofs and model checkers.",
        "resolve": "Explain one quorum decision.",
        "findings": "Show the defects found, and their repairs.",
        "claims": "Show the original's claims and their checks.",
        "prove": "Run the SMT proofs.",
        "explore": "Visit every reachable state of a model.",
    },
    "Fuzz it in CI": {
        "fuzz": "Run the state machines with random steps.",
    },
    "Test another implementation": {
        "harness": "Write a harness for conform, or a copy of the plain port.",
        "test": "Run the machine and the searches on such a copy.",
        "conform": "Test a port or a cluster against the reference.",
        "replay": "Rerun the failures that conform saved.",
        "check": "Check recorded calls, or a history for linearizability.",
        "vectors": "Write test vectors and traces.",
    },
    "Inspect upstream's disks": {
        "image": "Read, verify and compare real HAMMER2 images.",
    },
    "Run the replicated store": {
        "store": "Run a real cluster on file-backed nodes.",
        "node": "Serve one node of a store over the network.",
    },
}
"""The headings of the help text, each with its commands and their summaries."""
COMMANDS: Final = {name: summary for group in GROUPS.values() for name, summary in group.items()}
"""Each command is the function of that name in ``hammer2_oracle.cli.commands.<name>``."""


class CommandLine(click.Group):
    """A group that imports a command's module only when the command is used."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        """List the commands in the order of the help text."""
        del ctx
        return list(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Import a command."""
        del ctx
        if cmd_name not in COMMANDS:
            return None
        command: click.Command = getattr(import_module(f"hammer2_oracle.cli.commands.{cmd_name}"), cmd_name)
        return command

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the commands by their use, without importing them."""
        del ctx
        width = max(map(len, COMMANDS))
        for heading, group in GROUPS.items():
            with formatter.section(heading):
                formatter.write_dl([(name.ljust(width), summary) for name, summary in group.items()])

    def make_context(
        self, info_name: str | None, args: list[str], parent: click.Context | None = None, **extra: object
    ) -> click.Context:
        """Parse the arguments, which also prints ``--help``."""
        with _exceptions_as_exit_status():
            make_standard_streams_whole()
            return super().make_context(info_name, args, parent, **extra)

    def invoke(self, ctx: click.Context) -> None:
        """Run the command, flush its output and exit with its status."""
        with _exceptions_as_exit_status():
            with insistent_interrupts(Block.COMMAND), progress_log(NAME):
                status = super().invoke(ctx)
            ctx.exit(status or ExitStatus.AGREE)


@contextmanager
def _exceptions_as_exit_status() -> Iterator[None]:
    """Turn any exception into one line and an exit status."""
    try:
        try:
            yield
        finally:
            _flush()
    except click.exceptions.NoArgsIsHelpError:
        raise
    except click.UsageError as error:
        command = error.ctx.command_path.split()[1:] if error.ctx else []
        place = f" (see {pasted(*command, '--help')})" if error.ctx else ""
        raise Ending(ExitStatus.BAD_INPUT, error.format_message() + place) from None
    except Ending, click.exceptions.Exit:
        raise
    except click.ClickException as error:
        raise Ending(ExitStatus.BAD_INPUT, error.format_message()) from None
    except OSError as error:
        _discard_output()
        if isinstance(error, BrokenPipeError) and error.filename is None:  # the reader, such as head, has exited
            raise click.exceptions.Exit(ExitStatus.BAD_INPUT) from None
        raise Ending(ExitStatus.BAD_INPUT, f"{error.filename or 'cannot write the output'}: {error.strerror}") from None
    except (KeyboardInterrupt, click.Abort) as stop:
        raise Ending(ExitStatus.UNDECIDED, ": ".join(["stopped", *map(str, stop.args)])) from None
    except MemoryError:
        raise Ending(ExitStatus.UNDECIDED, "out of memory") from None
    except Exception as error:  # noqa: BLE001 - a defect must not end with the status that means "differ"
        missing = (error.name or "").partition(".")[0] if isinstance(error, ImportError) else ""
        if package := FULL_INSTALL_ONLY.get(missing):
            cause = f"this command needs {package}, which is not installed"
            raise Ending(ExitStatus.BAD_INPUT, cause + remedy(missing)) from None
        if sys.flags.optimize > 1:
            cause = "PYTHONOPTIMIZE=2 or -OO removes the docstrings that state the properties"
            raise Ending(ExitStatus.BAD_INPUT, f"{cause}; run this command without it") from None
        traceback.print_exc()
        raise Ending(ExitStatus.INTERNAL_ERROR, f"internal error, please report it: {error!r}") from None


def _flush() -> None:
    if sys.stdout is None:
        raise Ending(ExitStatus.BAD_INPUT, "cannot write the output: standard output is closed")
    sys.stdout.flush()


def _discard_output() -> None:
    """Redirect stdout to the null device, so that Python does not retry the failed write at exit."""
    with suppress(OSError, ValueError, AttributeError):
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


@click.group(cls=CommandLine, context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 120})
@click.version_option(package_name="hammer2-cluster", message="%(prog)s %(version)s")
def main() -> None:
    """Verify the cluster layer of the HAMMER2 filesystem, and test ports against the verified reference.

    Exit status: 0 passed, 1 failed or refuted, 2 bad usage or input, 3 undecided.
    """
