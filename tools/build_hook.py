"""Hatch build hook: add data/, the plain port, the facts that `claims` needs, and stubs for released module paths."""

import json
import os
import runpy
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


def stubs(root: Path) -> dict[str, str]:
    """Return the stub file of each old module path, with its present module. Submodules follow their package."""
    compat = runpy.run_path(f"{root}/spec/hammer2_spec/_compat.py")
    aliases: dict[str, str] = compat["ALIASES"]  # the table that present_name reads
    modules = set[str]()
    for table in root.glob("*/hammer2_*/_aliases.py"):
        package = table.parent
        for old, new in runpy.run_path(str(table))["MOVED"].items():
            aliases[f"{package.name}.{old}"] = new if new.startswith("hammer2_") else f"{package.name}.{new}"
        for file in package.rglob("*.py"):
            modules.add(".".join(file.relative_to(package.parent).with_suffix("").parts).removesuffix(".__init__"))

    children: dict[str, list[str]] = {}
    for name in sorted({*modules, *aliases}):
        parent, _, child = name.rpartition(".")
        children.setdefault(parent, []).append(child)

    found = {}
    waiting = sorted(aliases)
    while waiting:
        old = waiting.pop()
        module = compat["present_name"](old)
        found[old.replace(".", "/") + ("/__init__.pyi" if module in children else ".pyi")] = module
        waiting += [f"{old}.{child}" for child in children.get(module, ())]
    return found


def source_hashes(root: Path) -> bytes:
    """Return the hashes that tell an installed package which stored results are current."""
    search_path = os.pathsep.join(str(root / home) for home in ("spec", "impl", "proofs", "oracle"))
    command = [sys.executable, "-S", "-B", "-m", "hammer2_oracle.selfcheck.verify.sources"]
    return subprocess.check_output(command, env=os.environ | {"PYTHONPATH": search_path})


class WheelContents(BuildHookInterface):  # type: ignore[type-arg]  # the parameters differ between hatchling versions
    """Adds the files that an editable install does not need."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        """Write one stub per alias, because type checkers cannot see the import hook."""
        self._stubs = TemporaryDirectory()
        if version == "editable":
            return
        included = build_data["force_include"]
        included[str(Path(self.root, "data"))] = "hammer2_proofs/data"
        for file in Path(self.root, "examples", "repaired").iterdir():
            if file.suffix in (".py", ".ini", ".md"):
                included[str(file)] = f"hammer2_proofs/data/examples/repaired/{file.name}"
        scan = runpy.run_path(f"{self.root}/oracle/hammer2_oracle/selfcheck/claims/marked_tests.py")["marked_tests"]
        index = Path(self._stubs.name, "marked_tests.json")
        index.write_text(json.dumps([*scan(Path(self.root))]), encoding="utf-8")
        included[str(index)] = f"hammer2_proofs/data/{index.name}"
        hashes = Path(self._stubs.name, "source_hashes.json")
        hashes.write_bytes(source_hashes(Path(self.root)))
        included[str(hashes)] = f"hammer2_proofs/data/{hashes.name}"
        for name, module in stubs(Path(self.root)).items():
            stub = Path(self._stubs.name, name.replace("/", "."))
            stub.write_text(f"from {module} import *\n", encoding="utf-8")
            included[str(stub)] = name

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        """Remove the generated stubs."""
        del version, build_data, artifact_path
        self._stubs.cleanup()
