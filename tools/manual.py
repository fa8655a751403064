"""MkDocs hooks that build the site from pages written for a checkout.

The navigation comes from docs/README.md. A link to a file outside docs/ gets a page of its own.
Run as a script, this module writes the list of commands. The site has each command's whole help in its place.
"""

import copy
import os
import re
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, Final

import click
from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files, InclusionLevel
from mkdocs.structure.pages import Page

from hammer2_oracle.cli import main
from hammer2_proofs.support.command_lines import NAME

ROOT: Final = Path(__file__).resolve().parent.parent
DOCS: Final = ROOT / "docs"
LINK: Final = re.compile(r"(?<=\]\()(?!\w+://)[^)\s#]+(?=[#)])")
COMMANDS_PAGE: Final = DOCS / "reference" / "commands.md"
COMMANDS_HEAD: Final = """# Commands

`hammer2-cluster COMMAND --help` prints a command's arguments and options. The site that `make docs` builds has
that help on this page. `make pages` writes the list.
"""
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


def commands_below(context: click.Context) -> Iterator[click.Context]:
    """Yield the context of a command, and those of its visible subcommands."""
    yield context
    if isinstance(group := context.command, click.Group):
        for name in group.list_commands(context):
            below = group.get_command(context, name)
            if below is not None and not below.hidden:
                yield from commands_below(click.Context(below, context, name))


def summary(context: click.Context) -> str:
    """Return the line that describes a command in a list."""
    return context.command.get_short_help_str(limit=200)


def whole_help(context: click.Context) -> str:
    """Return the help of a command as a code block."""
    # Click keeps the spelling of --help from a command's first use, so that line would depend on earlier calls.
    shown = copy.copy(context.command)
    shown.add_help_option = False
    return f"```text\n{shown.get_help(context)}\n```"


def commands_page(describe: Callable[[click.Context], str] = summary) -> str:
    """Return the command reference, with a section for each command."""
    sections = [COMMANDS_HEAD]
    for context in commands_below(click.Context(main, info_name=NAME, terminal_width=100, **main.context_settings)):
        depth = max(2, len(context.command_path.split()))
        sections.append(f"{'#' * depth} {context.command_path.removeprefix(f'{NAME} ')}\n\n{describe(context)}\n")
    return "\n".join(sections)


def on_config(config: MkDocsConfig) -> None:
    """Set the navigation."""
    config.nav = navigation()


def on_files(files: Files, config: MkDocsConfig) -> None:
    """Add the pages of files outside docs/."""
    for page, path in outside_pages().items():
        files.append(File.generated(config, page, content=as_markdown(path), inclusion=InclusionLevel.NOT_IN_NAV))


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    """Point a page's links at the site's pages, and expand the list of commands."""
    here = page.file.src_uri
    source = ROOT / here.removeprefix(SOURCE) if here.startswith(SOURCE) else DOCS / here
    if source == COMMANDS_PAGE:
        return commands_page(whole_help)
    if not source.is_file():  # a listing has no links
        return markdown
    return LINK.sub(
        lambda link: os.path.relpath(page_of((source.parent / link[0]).resolve()), Path(here).parent), markdown
    )


if __name__ == "__main__":
    COMMANDS_PAGE.write_text(commands_page(), encoding="utf-8")
