"""Hatch build hook: add data/, the list of tests that check claims, and stubs for released module paths."""

import json
import runpy
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class WheelContents(BuildHookInterface):  # type: ignore[type-arg]  # the parameters differ between hatchling versions
    """Adds the files that an editable install does not need."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Write one stub per alias, because type checkers cannot see the import hook."""
        self._stubs = TemporaryDirectory()
        if version == "editable":
            return
        included = build_data["force_include"]
        included[str(Path(self.root, "data"))] = "hammer2_proofs/data"
        scan = runpy.run_path(f"{self.root}/oracle/hammer2_oracle/selfcheck/claims/marked_tests.py")["marked_tests"]
        index = Path(self._stubs.name, "marked_tests.json")
        index.write_text(json.dumps([*scan(Path(self.root))]), encoding="utf-8")
        included[str(index)] = f"hammer2_proofs/data/{index.name}"
        for table in sorted(Path(self.root).glob("*/hammer2_*/_aliases.py")):
            package = table.parent.name
            for old, new in runpy.run_path(str(table))["MOVED"].items():
                module = new if new.startswith("hammer2_") else f"{package}.{new}"
                stub = Path(self._stubs.name, f"{package}.{old}")
                stub.write_text(f"from {module} import *\n", encoding="utf-8")
                is_package = any(Path(self.root).glob(f"*/{module.replace('.', '/')}/__init__.py"))
                included[str(stub)] = stub.name.replace(".", "/") + ("/__init__.pyi" if is_package else ".pyi")

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        """Remove the generated stubs."""
        del version, build_data, artifact_path
        self._stubs.cleanup()
