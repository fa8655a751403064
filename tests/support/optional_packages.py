"""A pytest plugin that skips the tests which need an optional package that is not installed.

A test needs no mark: it is skipped if it fails after it has looked for such a package, directly or not. One that only
sees another process fail calls ``needs_packages``. With REQUIRE_TOOLS set, nothing is skipped.
"""

import os
import sys
from collections.abc import Generator, Sequence
from typing import Final

import pytest

from hammer2_proofs.support.optional import missing

PACKAGES: Final = {
    "coverage": "coverage",
    "cvc5": "cvc5",
    "distributed": "distributed",
    "importlinter": "import-linter",
    "itf_py": "itf-py",
    "jsonschema": "jsonschema",
    "llvmlite": "llvmlite",
    "lz4": "lz4",
    "material": "mkdocs-material",
    "mkdocs": "mkdocs",
    "mkdocstrings_handlers": "mkdocstrings-python",
    "mypy": "mypy",
    "numba": "numba",
    "psutil": "psutil",
    "pysat": "python-sat",
    "ruff": "ruff",
    "uv": "uv",
    "yaml": "pyyaml",
}
"""The packages that `make environment` may leave out: the name to install by the name to import."""


def needs_packages(*modules: str) -> None:
    """Skip the test if one of these optional packages is missing, or fail if they are required."""
    __tracebackhide__ = True  # the list of skipped tests names the caller
    for module in missing(*modules):
        if os.environ.get("REQUIRE_TOOLS"):
            pytest.fail(f"{_reason(module)} (REQUIRE_TOOLS is set: nothing is skipped)")
        pytest.skip(_reason(module), allow_module_level=True)


def _reason(module: str) -> str:
    return f"needs the optional package {PACKAGES[module]}, which is not installed"


class _Misses:
    """The last finder of modules, which is asked only for those that the others have not found."""

    def __init__(self) -> None:
        self.modules: list[str] = []

    def find_spec(self, name: str, *_: object) -> None:
        self.modules.append(name)


_MISSES: Final = _Misses()


def pytest_configure() -> None:
    sys.meta_path.append(_MISSES)


def pytest_runtest_logstart() -> None:
    _MISSES.modules.clear()


def _reason_to_skip(error: BaseException | None, looked_for: Sequence[str] = ()) -> str:
    """Return a reason if a missing optional package has caused the error, or was looked for before it."""
    while error is not None and not isinstance(error, ModuleNotFoundError):
        error = error.__cause__
    modules = [(error.name or "").partition(".")[0]] if error else looked_for
    absent = missing(*(module for module in modules if module in PACKAGES))
    return _reason(absent[0]) if absent and not os.environ.get("REQUIRE_TOOLS") else ""


class _Module(pytest.Module):
    def collect(self) -> list[pytest.Item | pytest.Collector]:
        try:
            return [*super().collect()]
        except self.CollectError as error:
            if reason := _reason_to_skip(error):
                pytest.skip(f"{self.nodeid} {reason}")
            raise


def pytest_pycollect_makemodule(module_path, parent) -> pytest.Module:
    return _Module.from_parent(parent, path=module_path)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    if report.failed and call.excinfo and (reason := _reason_to_skip(call.excinfo.value, _MISSES.modules)):
        report.outcome = "skipped"
        report.longrepr = str(item.path), (item.location[1] or 0) + 1, reason
    return report
