"""The arguments and the error handling that the ``store`` commands share."""

from collections.abc import Callable
from functools import wraps
from pathlib import Path

import click

from hammer2_oracle.terminal.ending import Ending
from hammer2_proofs.support.status import ExitStatus

UNITS = {"": 1, "K": 2**10, "M": 2**20, "G": 2**30}


class Size(click.ParamType[int]):
    """A number of bytes, with a unit: 65536, 64K, 64M, 1G."""

    name = "size"

    def convert(self, value: object, param: click.Parameter | None, ctx: click.Context | None) -> int:
        """Parse a size."""
        if isinstance(value, int):
            return value
        text = str(value).upper().removesuffix("IB").removesuffix("B")
        digits = text.rstrip("KMG")
        if not digits.isascii() or not digits.isdigit() or text[len(digits) :] not in UNITS:
            self.fail(f"{value!r} is no size, expected a number and K, M or G", param, ctx)
        return int(digits) * UNITS[text[len(digits) :]]


def a_store_command[**P](function: Callable[P, ExitStatus]) -> Callable[P, ExitStatus]:
    """End a refused command with one line and status 2, and one whose outcome is unknown with status 3."""

    @wraps(function)
    def run(*args: P.args, **kwargs: P.kwargs) -> ExitStatus:
        from hammer2_cluster.replication.errors import ClusterError, UnknownOutcomeError

        try:
            return function(*args, **kwargs)
        except UnknownOutcomeError as error:
            raise Ending(ExitStatus.UNDECIDED, str(error)) from None
        except ClusterError as error:
            raise Ending(ExitStatus.BAD_INPUT, str(error)) from None

    return run


directory_argument = click.argument("directory", metavar="DIR", type=click.Path(path_type=Path))
node_argument = click.argument("node", type=click.IntRange(0, 7))
