"""The wrong edits of wrong_copies.toml."""

import shutil
import tomllib
from pathlib import Path

from hammer2_proofs.support.paths import PLAIN_PORT

WRONG_COPIES = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())


def edited_copy(folder, edit):
    """Write a package with an edit into a folder, and return it."""
    package = shutil.copytree(PLAIN_PORT, folder / "hammer2_plain", ignore=shutil.ignore_patterns("__pycache__"))
    file = package / edit["file"]
    assert file.read_text().count(edit["old"]) == 1
    file.write_text(file.read_text().replace(edit["old"], edit["new"]))
    return package
