"""MkDocs hooks that build the site from pages written for a checkout.

The navigation comes from docs/README.md. A link to a file outside docs/ gets a page of its own.
Run as a script, this module writes the command reference and the tables of the API reference.
"""

import copy
import inspect
import os
import re
from collections.abc import Iterator
from importlib import import_module
from itertools import takewhile
from pathlib import Path
from typing import Any, Final

import click
from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files, InclusionLevel
from mkdocs.structure.pages import Page

from hammer2_cluster.core.program import NAME
from hammer2_cluster.reference.operations import OPERATIONS
from hammer2_oracle.cli import main

ROOT: Final = Path(__file__).resolve().parent.parent
DOCS: Final = ROOT / "docs"
LINK: Final = re.compile(r"(?<=\]\()(?!\w+://)[^)\s#]+(?=[#)])")
COMMANDS_PAGE: Final = DOCS / "reference" / "commands.md"
API_PAGE: Final = DOCS / "reference" / "api.md"
API_SECTION: Final = re.compile(
    r'(?:(?:\|.*\n)+\n)?(::: (\S+)\n +options:\n +members: \[([^]]*)\](?:\n +filters: \["(.*)"\])?)'
)
"""A mkdocstrings directive with its module, names and filter of methods, and the generated table before it."""
SOURCE: Final = "repository/"


def page_of(path: Path) -> str:
    """Return the site's path for a file or directory of the repository."""
    if path.is_relative_to(DOCS):
        return (path / "README.md" if path.is_dir() else path).relative_to(DOCS).as_posix()
    return SOURCE + path.relative_to(ROOT).as_posix().lstrip(".").removesuffix(".md") + ".md"


def outside_pages() -> dict[str, Path]:
    """Return the files outside docs/ that the manual links to, directly or through each other, by their pages."""
    found: dict[str, Path] = {}
    waiting = list(DOCS.rglob("*.md"))
    while waiting:
        document = waiting.pop()
        for link in LINK.findall(document.read_text(encoding="utf-8")):
            target = (document.parent / link).resolve()
            if target.exists() and not target.is_relative_to(DOCS) and page_of(target) not in found:
                found[page_of(target)] = target
                if target.suffix == ".md":
                    waiting.append(target)
    return found


def as_markdown(path: Path) -> str:
    """Render a document as it is, and a source file or directory as a listing that search leaves out."""
    if path.suffix == ".md":
        return path.read_text(encoding="utf-8")
    if path.is_dir():
        text = "\n".join(sorted(entry.name for entry in path.iterdir() if entry.name != "__pycache__"))
    else:
        text = path.read_bytes().decode(errors="replace")
    language = path.suffix.removeprefix(".") if path.suffix in (".py", ".c", ".h", ".toml", ".yml") else "text"
    return f"---\nsearch:\n  exclude: true\n---\n# `{path.relative_to(ROOT)}`\n\n`````{language}\n{text}\n`````\n"


def navigation() -> list[dict[str, Any]]:
    """Turn the headings and list items of docs/README.md into sections and pages."""
    top: list[dict[str, Any]] = [{"Home": "README.md"}]
    section = top
    listed = (DOCS / "README.md").read_text(encoding="utf-8")
    for line in listed.splitlines():
        if line.startswith("## "):
            section = []
            top.append({line.removeprefix("## "): section})
        elif item := re.match(r"- \[(.*?)\]\((.*?)\)", line):
            section.append({item[1]: page_of((DOCS / item[2]).resolve())})
    pages = sorted(page_of(page) for page in DOCS.glob("*/*.md"))
    if unlisted := [page for page in pages if f"({page})" not in listed]:
        top.append({"More": unlisted})
    return top


def command_reference(command: click.Command, context: click.Context) -> Iterator[str]:
    """Yield a section with the help of a command, and one for each of its subcommands."""
    depth = max(2, len(context.command_path.split()))
    title = context.command_path.removeprefix(f"{NAME} ")
    # Click keeps the spelling of --help from a command's first use, so that line would depend on earlier calls.
    shown = copy.copy(command)
    shown.add_help_option = False
    yield f"{'#' * depth} {title}\n\n```text\n{shown.get_help(context)}\n```\n"
    if isinstance(command, click.Group):
        for name in command.list_commands(context):
            below = command.get_command(context, name)
            if below is not None and not below.hidden:
                yield from command_reference(below, click.Context(below, context, name))


def on_config(config: MkDocsConfig) -> None:
    """Set the navigation."""
    config.nav = navigation()


def on_files(files: Files, config: MkDocsConfig) -> None:
    """Add the pages of files outside docs/."""
    for page, path in outside_pages().items():
        files.append(File.generated(config, page, content=as_markdown(path), inclusion=InclusionLevel.NOT_IN_NAV))


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    """Point a page's links at the site's pages."""
    here = page.file.src_uri
    source = ROOT / here.removeprefix(SOURCE) if here.startswith(SOURCE) else DOCS / here
    if not source.is_file():  # a listing has no links
        return markdown
    return LINK.sub(
        lambda link: os.path.relpath(page_of((source.parent / link[0]).resolve()), Path(here).parent), markdown
    )


def commands_page() -> str:
    """Return the command reference: the help of every command, with its options."""
    context = click.Context(main, info_name=NAME, terminal_width=100, **main.context_settings)
    head = "# Commands\n\n`make pages` writes this page from the output of `hammer2-cluster COMMAND --help`.\n"
    return "\n".join([head, *command_reference(main, context)])


def summary_of(value: object) -> str:
    """Return the first line of the docstring of a class, function or property."""
    return (value.__doc__ or "").partition("\n")[0].replace("``", "`").replace("|", "\\|")


def shared_summary_of(value: object) -> str | None:
    """Return the summary of the row that a constant or an operation shares with the others, or else None."""
    if not (inspect.isclass(value) or inspect.isroutine(value)):
        return "Constants."
    return "See [their clauses](operations.md)." if value in OPERATIONS else None


def methods_of(cls: type, pattern: str, described: set[type]) -> Iterator[tuple[str, object]]:
    """Yield the methods and properties that pass a mkdocstrings filter, with those of bases that have no row."""
    methods: dict[str, object] = {}
    for base in takewhile(lambda base: base not in described, cls.__mro__):
        if base.__module__.startswith("hammer2_"):
            methods |= {name: getattr(cls, name) for name in [*vars(base)] if name[0] != "_" and name not in methods}
    for name, member in methods.items():
        is_shown = bool(re.search(pattern.removeprefix("!"), name)) != pattern.startswith("!")
        if is_shown and (inspect.isfunction(member) or inspect.ismethod(member) or isinstance(member, property)):
            yield name, member


def api_rows(module_name: str, names: list[str], pattern: str, described: set[type]) -> Iterator[str]:
    """Yield a table row for each name, and for each public method and property of a class not yet described.

    The constants share one row. So do the 33 operations, which have a page of their own.
    """
    module = import_module(module_name)
    shared: dict[str, list[str]] = {}
    for name in names:
        value = getattr(module, name)
        if summary := shared_summary_of(value):
            shared.setdefault(summary, []).append(f"`{name}`")
            continue
        yield f"| `{name}` | {summary_of(value)} |"
        if inspect.isclass(value):
            for method_name, method in methods_of(value, pattern, described):
                yield f"| `{name}.{method_name}` | {summary_of(method)} |"
            described.add(value)
    for summary, group in shared.items():
        yield f"| {', '.join(group)} | {summary} |"


def api_page() -> str:
    """Return the API reference, with a current table of names before each directive."""
    described: set[type] = set()

    def section(match: re.Match[str]) -> str:
        directive, module_name, names, pattern = match.groups()
        rows = api_rows(module_name, re.findall(r"\w+", names), pattern or "", described)
        return "\n".join([f"| `{module_name}` | summary |", "|---|---|", *rows, "", directive])

    return API_SECTION.sub(section, API_PAGE.read_text(encoding="utf-8"))


if __name__ == "__main__":
    API_PAGE.write_text(api_page(), encoding="utf-8")
    COMMANDS_PAGE.write_text(commands_page(), encoding="utf-8")
