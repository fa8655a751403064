"""The documents: their links resolve, their examples run, and they build into a site."""

import doctest
import html
import json
import os
import re
import shutil
import subprocess
import sys
import textwrap
import tomllib
from pathlib import Path

import click
import pytest

import manual
import operations_table
import properties
import protocol_tables
import timeouts
from hammer2_cluster.core import timing
from hammer2_oracle.cli import COMMANDS, main
from hammer2_spec.vote.properties import PROPERTIES
from tests.project.test_public_api import LISTED
from tests.support.paths import GUIDES, ROOT

PATTERNS = ("*.md", "docs/**/*.md", "data/**/*.md", "examples/*/*.md")
DOCUMENTS = sorted([*GUIDES, *(path for pattern in PATTERNS for path in ROOT.glob(pattern))])
LINK = re.compile(r"\]\((?!https?://)([^)\s#]*)(?:#([^)\s]*))?\)")
SOURCE_PAGE = "repository/spec/hammer2_spec/vote/resolve.py/index.html"


def anchors(text: str) -> set[str]:
    """Return the anchors that the headings of a document get where it is rendered."""
    headings = re.findall(r"^#+ +(.*)$", text, re.MULTILINE)
    explicit = set(re.findall(r'<a id="([^"]+)">', text))
    return explicit | {re.sub(r"[^\w -]", "", heading.lower()).strip().replace(" ", "-") for heading in headings}


def broken_links(document: Path, text: str) -> list[str]:
    """Return the links in a document's text that lead nowhere."""
    wrong = []
    for path, anchor in LINK.findall(text):
        target = document.parent / (path or document.name)
        if not target.exists() or (anchor and anchor not in anchors(target.read_text())):
            wrong.append(f"{path}#{anchor}" if anchor else path)
    return wrong


@pytest.mark.parametrize("document", DOCUMENTS, ids=lambda path: str(path.relative_to(ROOT)))
def test_all_links_resolve(document: Path) -> None:
    assert broken_links(document, document.read_text()) == []


@pytest.mark.slow
@pytest.mark.parametrize(
    "page",
    [
        "docs/how-to/use-a-cluster-from-python.md",
        "docs/how-to/work-offline.md",
        "docs/reference/reference-cluster.md",
        "docs/reference/service.md",
    ],
)
def test_python_examples_print_what_the_page_shows(page) -> None:
    results = doctest.testfile(str(ROOT / page), module_relative=False)
    assert results.attempted
    assert not results.failed


@pytest.mark.slow
def test_the_first_tutorial_runs_in_a_copy_of_the_port(tmp_path):
    page = ROOT / "docs/tutorial/first-steps.md"
    entering = re.findall(r"(?s)```sh\n(.*?)```", page.read_text())[0]
    script = f"{entering}python -m doctest -o ELLIPSIS '{page}'"
    environment = os.environ | {"PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"}
    subprocess.run(["/bin/sh", "-ec", script], cwd=tmp_path, env=environment, check=True)
    assert (tmp_path / "mine/disks/0.img").exists()


def test_a_broken_link_is_detected(tmp_path: Path) -> None:
    text = "# One thing\n[a](document.md) [b](absent.md) [c](#one-thing) [d](#another) [e](https://example.org/)"
    document = tmp_path / "document.md"
    document.write_text(text)
    assert broken_links(document, text) == ["absent.md", "#another"]


@pytest.mark.parametrize("document", DOCUMENTS, ids=lambda path: str(path.relative_to(ROOT)))
def test_every_make_target_that_is_mentioned_exists(document: Path) -> None:
    targets = set(re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    mentioned = set(re.findall(r"(?:^ {4}|`)make ([a-z-]+)", document.read_text(), re.MULTILINE))
    assert mentioned <= targets


def check_shell_examples(page, directory, **environment):
    """Run every `$` line of a page, and compare the output with the indented lines below it. ``...`` is any text."""
    examples = re.findall(r"(?m)^    \$ (.*)\n((?:    (?!\$ ).*\n)*)", (ROOT / page).read_text())
    assert examples
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    for command, output in examples:
        done = subprocess.run(
            ["/bin/sh", "-c", command],
            cwd=directory,
            env={**os.environ, "PATH": path, **environment},
            capture_output=True,
            text=True,
            check=False,
        )
        printed = textwrap.indent(done.stdout, "    ")
        assert doctest.OutputChecker().check_output(output, printed, doctest.ELLIPSIS), (command, printed, done.stderr)


@pytest.mark.slow
def test_the_first_tutorial_shows_what_the_commands_print(tmp_path):
    check_shell_examples("docs/tutorial/first-steps.md", tmp_path)


def test_the_list_of_commands_is_current():
    assert manual.COMMANDS_PAGE.read_text() == manual.commands_page(), "make pages"


def test_the_table_of_operations_is_current():
    assert operations_table.PAGE.read_text() == operations_table.page(), "make pages"


def test_the_table_of_timeouts_is_current_and_complete():
    assert timeouts.PAGE.read_text() == timeouts.page(), "make pages"
    listed = {name for names, _ in timeouts.documented() for name in names}
    assert listed == {name for name in vars(timing) if name.endswith("_SECONDS")}


@pytest.mark.slow
def test_the_decision_page_shows_what_the_command_prints(tmp_path):
    check_shell_examples("docs/explanation/decision.md", tmp_path)


@pytest.mark.slow
def test_a_property_is_added_as_the_page_says(tmp_path):
    # Under another name, because a reader may have added the page's property already.
    page = tmp_path / "add-a-property.md"
    page.write_text((ROOT / "docs/how-to" / page.name).read_text().replace("a_slave_is_never", "no_slave_is_ever"))
    [code] = re.findall(r"(?s)```python\n(.*?)```", page.read_text())
    shutil.copytree(ROOT / "spec", tmp_path / "spec")
    with (tmp_path / "spec/hammer2_spec/vote/properties.py").open("a") as file:
        file.write(code)
    check_shell_examples(page, tmp_path, PYTHONPATH=str(tmp_path / "spec"))

    for name in ("proofs", "reference", "tools", "docs"):
        shutil.copytree(ROOT / name, tmp_path / name, ignore=shutil.ignore_patterns("__pycache__"))
    shutil.copy(ROOT / "README.md", tmp_path)

    def run(*words):
        environment = os.environ | {"PYTHONPATH": f"{tmp_path}/spec:{tmp_path}/proofs:{tmp_path}/reference"}
        return subprocess.check_output([sys.executable, *words], cwd=tmp_path, env=environment, text=True).splitlines()

    [computed, _summary] = run("-m", "hammer2_proofs.original.decision.matrix", "--write")
    assert "no_slave_is_ever_the_focus" in computed
    run("tools/properties.py")
    assert f"[{len(PROPERTIES) + 1} properties]" in (tmp_path / "README.md").read_text()

    # Changing a helper invalidates the rows that use it, and no others.
    file = tmp_path / "spec/hammer2_spec/vote/properties.py"
    file.write_text(file.read_text().replace("or second.prior < 0", "or second.prior < 1"))
    kept = run(
        "-c", "from hammer2_proofs.original.decision.stored_matrix import *; print(*unchanged_rows(), sep='\\n')"
    )
    assert {prop.name for prop in PROPERTIES} - {*kept} == {"the_past_plays_no_part"}


def test_the_tables_and_counts_of_properties_are_current():
    assert {path: path.read_text() for path in properties.pages()} == properties.pages(), "make pages"


def test_the_tables_of_the_protocol_are_current():
    assert protocol_tables.PAGE.read_text() == protocol_tables.page(), "make pages"


def test_the_changelog_opens_with_the_version_of_the_package():
    version = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["version"]
    assert re.findall(r"(?m)^## (\d\S*)", (ROOT / "CHANGELOG.md").read_text())[0] == version


@pytest.mark.long
def test_the_site_builds_strictly_and_its_search_covers_the_generated_reference(tmp_path):
    subprocess.run([sys.executable, "-m", "mkdocs", "build", "--site-dir", tmp_path], cwd=ROOT, check=True)
    indexed = {entry["location"] for entry in json.loads((tmp_path / "search/search_index.json").read_text())["docs"]}
    assert {f"reference/commands/#{name}" for name in (*COMMANDS, "store-put")} <= indexed
    assert {"reference/api/#hammer2_cluster.Cluster.put", "reference/findings/F03/"} <= indexed
    names = {f"reference/api/#{module}.{name}" for module, members in LISTED.items() for name in members}
    assert names - indexed == set()
    help_page = html.unescape(re.sub("<.*?>", "", (tmp_path / "reference/commands/index.html").read_text()))
    for context in manual.commands_below(click.Context(main, info_name="hammer2-cluster")):
        options = [each for each in context.command.params if isinstance(each, click.Option) and not each.hidden]
        assert [name for option in options for name in option.opts if name not in help_page] == []
    assert "def resolve" in re.sub("<.*?>", "", (tmp_path / SOURCE_PAGE).read_text())
