"""A pytest plugin that skips the tests which need an optional package that is not installed.

A test is skipped if it fails with the ModuleNotFoundError of such a package. One that would fail in another way, as
when a command reports the package or a subprocess imports it, calls ``needs_packages``. With REQUIRE_TOOLS set, nothing
is skipped.
"""

import os
from collections.abc import Generator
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
    "numpy": "numpy",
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


def _reason_to_skip(error: BaseException | None) -> str:
    """Return a reason if the import of a missing optional package has caused the error."""
    while error is not None and not isinstance(error, ModuleNotFoundError):
        error = error.__cause__
    module = (error.name or "").partition(".")[0] if error else ""
    return _reason(module) if module in PACKAGES and missing(module) and not os.environ.get("REQUIRE_TOOLS") else ""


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
    if report.failed and call.excinfo and (reason := _reason_to_skip(call.excinfo.value)):
        report.outcome = "skipped"
        report.longrepr = str(item.path), (item.location[1] or 0) + 1, reason
    return report
