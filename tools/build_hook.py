"""Hatch build hook: add data/, the files around the plain port, and the facts that `claims` needs."""

import json
import os
import runpy
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


def source_hashes(root: Path, homes: list[str]) -> bytes:
    """Return the hashes that tell an installed package which stored results are current."""
    search_path = os.pathsep.join(str(root / home) for home in homes)
    command = [sys.executable, "-S", "-B", "-m", "hammer2_oracle.selfcheck.verify.sources"]
    return subprocess.check_output(command, env=os.environ | {"PYTHONPATH": search_path})


class WheelContents(BuildHookInterface):  # type: ignore[type-arg]  # the parameters differ between hatchling versions
    """Adds the files that an editable install does not need."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Add the data."""
        self._generated = TemporaryDirectory()
        if version == "editable":
            return
        included = build_data["force_include"]
        included[str(Path(self.root, "data"))] = "hammer2_proofs/data"
        for file in Path(self.root, "examples", "repaired").rglob("*"):
            if file.suffix in (".py", ".md"):
                included[str(file)] = f"hammer2_proofs/data/{file.relative_to(self.root)}"
        scan = runpy.run_path(f"{self.root}/oracle/hammer2_oracle/selfcheck/claims/marked_tests.py")["marked_tests"]
        index = Path(self._generated.name, "marked_tests.json")
        index.write_text(json.dumps([*scan(Path(self.root))]), encoding="utf-8")
        included[str(index)] = f"hammer2_proofs/data/{index.name}"
        hashes = Path(self._generated.name, "source_hashes.json")
        hashes.write_bytes(source_hashes(Path(self.root), self.build_config.dev_mode_dirs))
        included[str(hashes)] = f"hammer2_proofs/data/{hashes.name}"

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        """Remove the generated files."""
        del version, build_data, artifact_path
        self._generated.cleanup()
