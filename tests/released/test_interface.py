"""Every module, public name, parameter and flag of a release still works."""

import inspect
import json
import lzma
import subprocess
import sys
from pathlib import Path
from pkgutil import resolve_name

import click
import pytest

from hammer2_oracle.cli import main
from tests.support.optional_packages import needs_packages
from tests.support.paths import ROOT

RELEASES = [
    "07c0c7e",
    "cda4b16",
    "4852325",
    "169133c",
    "7bd7acc",
    "d5ebfae",
    "28ad891",
    "60f7fa0",
    "32d4cb0",
    "099532e",
]


def interface_of(release):
    return json.loads(lzma.decompress((Path(__file__).with_name(release) / "interface.json.xz").read_bytes()))


def accepts(function, released):
    """Return whether all calls valid for the released (name, positional, required) parameters are still valid."""
    present = inspect.signature(function).parameters.values()
    named = [
        parameter for parameter in present if parameter.kind not in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD)
    ]
    order = [name for name, positional, _ in released if positional]
    return (
        [parameter.name for parameter in named if parameter.kind is not parameter.KEYWORD_ONLY][: len(order)] == order
        and {name for name, _, _ in released} <= {parameter.name for parameter in named}
        and {parameter.name for parameter in named if parameter.default is parameter.empty}
        <= {name for name, _, required in released if required}
    )


def flags(command, path=""):
    yield path
    for option in command.params:
        yield from (f"{path} {flag}" for flag in option.opts + option.secondary_opts)
    if isinstance(command, click.Group):
        context = click.Context(command)
        for name in command.list_commands(context):
            yield from flags(command.get_command(context, name), f"{path} {name}")


def broken_names(released):
    broken = []
    for name, parameters in released["names"].items():
        try:
            found = resolve_name(name)
        except (ImportError, AttributeError) as error:
            broken.append(f"{name}: {error}")
            continue
        # The signature of an enumeration is Python's own, and differs between its versions.
        if parameters is not None and not hasattr(found, "__members__") and not accepts(found, parameters):
            broken.append(f"{name}: parameters changed")
    return broken


@pytest.mark.slow
def test_released_names_accept_their_released_arguments():
    """Use a subprocess, because one module loads CrossHair, which disables icontract."""
    needs_packages("llvmlite", "numba", "pysat")
    program = """
from tests.released.test_interface import RELEASES, broken_names, interface_of
print([(release, name) for release in RELEASES for name in broken_names(interface_of(release))])
"""
    assert subprocess.check_output([sys.executable, "-c", program], text=True, cwd=ROOT) == "[]\n"


@pytest.mark.parametrize(
    ("name", "released", "present"),
    [
        ("Files", "conform.ghost", "conform.contents"),
        ("OK", "conform.operations", "conform.operation_case"),
        ("MARK", "ledger", "claims.marked_tests"),
        ("XZ_MAGIC", "reading", "records.decoding"),
        ("XZ_MEMORY_LIMIT", "reading", "records.decoding"),
    ],
)
def test_moved_constants_resolve_under_their_released_path(name, released, present):
    assert resolve_name(f"hammer2_oracle.{released}:{name}") is resolve_name(f"hammer2_oracle.{present}:{name}")


@pytest.mark.parametrize("release", RELEASES)
def test_released_flags_exist(release):
    assert set(interface_of(release)["flags"]) - set(flags(main)) == set()


@pytest.mark.parametrize(
    ("function", "compatible"),
    [
        (lambda a, b=1, c=2: (a, b, c), True),
        (lambda a, b: (a, b), False),
        (lambda a, c=1: (a, c), False),
        (lambda a, *, b=1: (a, b), False),
        (lambda a, b=1, *, c: (a, b, c), False),
    ],
    ids=["optional added", "now required", "renamed", "now keyword-only", "required added"],
)
def test_an_incompatible_signature_is_detected(function, compatible):
    assert accepts(function, [("a", True, True), ("b", True, False)]) == compatible
