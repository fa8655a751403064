"""The command line, ``hammer2-cluster``: its commands, and what every one of them does at its end.

A command returns its exit status. Whatever else happens to it (bad usage, a full disk, a closed pipe, Ctrl-C) ends
here, in one line on standard error.
"""

import os
import signal
import sys
import threading
import traceback
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from importlib import import_module
from typing import Final

import click

from hammer2_cluster.core.program import pasted
from hammer2_oracle.terminal.ending import Ending
from hammer2_oracle.terminal.status import Status
from hammer2_proofs.support.optional import OPTIONAL

COMMANDS: Final = {
    "verify": "Run the proofs and model checkers.",
    "fuzz": "Run the state machines with random steps.",
    "resolve": "Decide one configuration, and say why.",
    "check": "Judge recorded calls, or check a history for linearizability.",
    "prove": "Ask the solvers for the proof obligations.",
    "claims": "Show what the original promises, and what checks it.",
    "findings": "Show what is wrong with the original, and what mends it.",
    "explore": "Visit every reachable state of a model.",
    "conform": "Examine an implementation that answers over a pipe.",
    "harness": "Write what a port in C, Perl or Python needs to be examined.",
    "replay": "Ask an implementation again where it once went wrong.",
    "vectors": "Write vectors and traces for an implementation to consume.",
    "store": "Run a real cluster on file-backed nodes.",
    "node": "Serve one node of a store over the network.",
    "image": "Read, verify and compare real HAMMER2 images.",
}
"""Each is a function of the same name in a module of the same name under hammer2_oracle.commands."""


class CommandLine(click.Group):
    """The group of all commands; a command's module is imported when it is called."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        """In the order in which they are shown."""
        del ctx
        return list(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Import a command."""
        del ctx
        if cmd_name not in COMMANDS:
            return None
        command: click.Command = getattr(import_module(f"hammer2_oracle.commands.{cmd_name}"), cmd_name)
        return command

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the commands without importing them."""
        del ctx
        with formatter.section("Commands"):
            formatter.write_dl(list(COMMANDS.items()))

    def make_context(
        self, info_name: str | None, args: list[str], parent: click.Context | None = None, **extra: object
    ) -> click.Context:
        """Read the arguments; ``--help`` prints here."""
        with _endings():
            return super().make_context(info_name, args, parent, **extra)

    def invoke(self, ctx: click.Context) -> None:
        """Run the command, see that all it printed has left, and end with the status that it returned."""
        with _endings(), _signals_as_interrupts():
            ctx.exit(super().invoke(ctx) or Status.AGREE)


@contextmanager
def _signals_as_interrupts() -> Iterator[None]:
    """Treat SIGTERM and SIGHUP like Ctrl-C, so that a cancelled CI job still reports and cleans up."""
    parent = os.getpid()

    def interrupt(number: int, _frame: object) -> None:
        if os.getpid() != parent:  # a pool ends its forked workers with SIGTERM
            os._exit(128 + number)
        raise KeyboardInterrupt

    numbers = (signal.SIGTERM, signal.SIGHUP) if threading.current_thread() is threading.main_thread() else ()
    before = {it: signal.signal(it, interrupt) for it in numbers if signal.getsignal(it) is signal.SIG_DFL}
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


@contextmanager
def _endings() -> Iterator[None]:
    """Turn every way in which a command may end early into one line and an exit status."""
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
        raise Ending(Status.BAD_INPUT, error.format_message() + place) from None
    except (Ending, click.exceptions.Exit):
        raise
    except click.ClickException as error:
        raise Ending(Status.BAD_INPUT, error.format_message()) from None
    except OSError as error:
        _discard_output()
        if isinstance(error, BrokenPipeError) and error.filename is None:  # who reads has seen enough, as head has
            raise click.exceptions.Exit(Status.BAD_INPUT) from None
        raise Ending(Status.BAD_INPUT, f"{error.filename or 'cannot write the output'}: {error.strerror}") from None
    except (KeyboardInterrupt, click.Abort) as stop:
        raise Ending(Status.UNDECIDED, ": ".join(["stopped", *map(str, stop.args)])) from None
    except MemoryError:
        raise Ending(Status.UNDECIDED, "out of memory") from None
    except Exception as error:  # noqa: BLE001 - a defect must not end with the status that means "differ"
        missing = (error.name or "").partition(".")[0] if isinstance(error, ImportError) else ""
        if missing in OPTIONAL:
            raise Ending(Status.BAD_INPUT, f"this command needs {missing}, which is not installed") from None
        traceback.print_exc()
        raise Ending(Status.INTERNAL_ERROR, f"internal error, please report it: {error!r}") from None


def _flush() -> None:
    if sys.stdout is None:
        raise Ending(Status.BAD_INPUT, "cannot write the output: standard output is closed")
    sys.stdout.flush()


def _discard_output() -> None:
    """Send what is still buffered nowhere, lest Python tries to write it once more at its end."""
    with suppress(OSError, ValueError, AttributeError):
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


@click.group(cls=CommandLine, context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 120})
@click.version_option(package_name="hammer2-cluster", message="%(prog)s %(version)s")
def main() -> None:
    """A reference for the cluster layer of the HAMMER2 filesystem: decides, explains, proves, and judges.

    Exit status: 0 agree, 1 differ or refuted, 2 bad usage or unreadable input, 3 undecided.
    """


if __name__ == "__main__":
    main()
