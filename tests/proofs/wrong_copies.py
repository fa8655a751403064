"""The listed edits of the plain port."""

import shutil
import tomllib
from pathlib import Path

from hammer2_proofs.support.paths import PLAIN_PORT
from tests.support.port_kit import replace_once

WRONG_COPIES = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
MISREADABLE_COPIES = tomllib.loads(Path(__file__).with_name("misreadable_copies.toml").read_text())


def edited_copy(folder, edit):
    """Write a package with an edit into a folder, and return it."""
    package = shutil.copytree(PLAIN_PORT, folder / "hammer2_plain", ignore=shutil.ignore_patterns("__pycache__"))
    file = package / edit["file"]
    for old, new in edit.get("pairs") or [(edit["old"], edit["new"])]:
        replace_once(file, old, new)
    return package
