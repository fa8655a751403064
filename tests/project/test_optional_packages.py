"""A test that needs a missing optional package is skipped with the reason, unless the tools are required."""

import subprocess
import sys
from xml.etree import ElementTree as ET

import pytest

from tests.support.paths import ROOT

FILES = {
    "conftest.py": """
from tests.support.optional_packages import PACKAGES

PACKAGES["absent"] = "absent-package"
""",
    "test_module.py": "import absent",
    "test_declared.py": "from tests.support.optional_packages import needs_packages; needs_packages('absent')",
    "test_functions.py": """
from hammer2_proofs.support.optional import missing
from tests.support.optional_packages import needs_packages

def test_import():
    import absent

def test_search():
    assert not missing("absent")

def test_failure_after_a_fallback():
    try:
        import absent
    except ModuleNotFoundError:
        assert False

def test_declaration():
    needs_packages("absent")

def test_required_package():
    import required

def test_other_failure():
    assert False
""",
}


@pytest.mark.slow
@pytest.mark.parametrize("is_required", [False, True])
def test_only_the_lack_of_an_optional_package_skips_a_test(tmp_path, monkeypatch, is_required):
    for name, text in FILES.items():
        (tmp_path / name).write_text(text)
    monkeypatch.setenv("REQUIRE_TOOLS", "1" if is_required else "")
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    options = ["-p", "tests.support.optional_packages", "--continue-on-collection-errors", "--junitxml=report.xml"]
    subprocess.run([sys.executable, "-m", "pytest", *options], cwd=tmp_path, capture_output=True, check=False)
    cases = ET.parse(tmp_path / "report.xml").iter("testcase")  # noqa: S314 - our own file
    outcomes = {case.get("name"): case[0] for case in cases}
    skipped = {name for name, outcome in outcomes.items() if outcome.tag == "skipped"}
    assert len(outcomes) == 8
    assert skipped == (set() if is_required else {"test_module", "test_declared", "test_import", "test_declaration"})
    assert all("absent-package" in outcomes[name].text for name in skipped)
