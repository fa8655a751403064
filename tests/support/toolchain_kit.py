"""External tools. A test that needs a missing one is skipped, or fails where the tools are required."""

import os
import shutil
import subprocess
import sys
from typing import Final

import pytest

PACKAGES: Final = {
    "a C compiler with json-c": "gcc libc6-dev pkg-config libjson-c-dev",
    "perl with JSON::PP": "perl",
    "a C compiler": "gcc libc6-dev",
    "clang": "clang",
    "chromium": "chromium",
    "etcd": "etcd-server",
    "bmake": "bmake",
}
"""Each tool and its Debian packages, which .ci/run installs."""


def _works(*command: str) -> bool:
    return (
        shutil.which(command[0]) is not None
        and subprocess.run(command, capture_output=True, check=False).returncode == 0
    )


def here(tool: str) -> bool:
    """Return whether a tool is installed."""
    match tool:
        case "a C compiler with json-c":
            return _works("cc", "--version") and _works("pkg-config", "--exists", "json-c >= 0.14")
        case "perl with JSON::PP":
            return _works("perl", "-MJSON::PP", "-e", "1")
        case "a C compiler":
            return _works("cc", "--version")
        case "clang" | "chromium" | "etcd" | "bmake":
            return shutil.which(tool) is not None
    raise ValueError(f"unknown tool {tool}; add it to PACKAGES and here()")


def needs(tool: str) -> None:
    """Skip the test if a tool is missing, or fail if it is required."""
    if here(tool):
        return
    message = f"{tool} is missing: apt-get install {PACKAGES[tool]}"
    if os.environ.get("REQUIRE_TOOLS"):
        pytest.fail(f"{message} (REQUIRE_TOOLS is set: nothing is skipped)")
    pytest.skip(message)


def needs_a_memory_limit() -> None:
    """Skip the test if the system refuses to limit the memory of a process, as macOS does."""
    if not _works(sys.executable, "-c", "import resource; resource.setrlimit(resource.RLIMIT_AS, (2**30, 2**30))"):
        pytest.skip("this system refuses a memory limit")
