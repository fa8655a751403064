"""Files and directories of the checkout."""

from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
ROOT = TESTS.parent
PORTS = TESTS / "ports"
RELEASED_CHECKS = TESTS / "released" / "28ad891" / "checks.json"
GUIDES = [ROOT / folder / "README.md" for folder in ("spec", "impl", "proofs", "oracle", "tests")]
