"""Files and directories of the checkout, and the installed command."""

import sys
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
ROOT = TESTS.parent
PORTS = TESTS / "ports"
GUIDES = [ROOT / folder / "README.md" for folder in ("spec", "impl", "proofs", "reference", "oracle", "tests")]
PROGRAM = Path(sys.executable).with_name("hammer2-cluster")
