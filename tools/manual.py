"""MkDocs hooks that build the site from pages written for a checkout.

The navigation comes from docs/README.md. A link to a file outside docs/ gets a page of its own, and the command
reference is generated from the program's help.
"""

import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import click
from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files, InclusionLevel
from mkdocs.structure.pages import Page

from hammer2_cluster.core.program import NAME
from hammer2_oracle.cli import main

ROOT: Final = Path(__file__).resolve().parent.parent
DOCS: Final = ROOT / "docs"
LINK: Final = re.compile(r"(?<=\]\()(?!\w+://)[^)\s#]+(?=[#)])")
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
        text = "\n".join(sorted(it.name for it in path.iterdir() if it.name != "__pycache__"))
    else:
        text = path.read_bytes().decode(errors="replace")
    language = path.suffix.removeprefix(".") if path.suffix in (".py", ".c", ".h", ".toml", ".yml") else "text"
    return f"---\nsearch:\n  exclude: true\n---\n# `{path.relative_to(ROOT)}`\n\n`````{language}\n{text}\n`````\n"


def navigation() -> list[dict[str, Any]]:
    """Turn the headings and list items of docs/README.md into sections and pages."""
    top: list[dict[str, Any]] = [{"Contents": "README.md"}]
    section = top
    listed = (DOCS / "README.md").read_text(encoding="utf-8")
    for line in listed.splitlines():
        if line.startswith("## "):
            section = []
            top.append({line.removeprefix("## "): section})
        elif item := re.match(r"- \[(.*?)\]\((.*?)\)", line):
            section.append({item[1]: page_of((DOCS / item[2]).resolve())})
    pages = sorted(page_of(it) for it in DOCS.glob("*/*.md"))
    if unlisted := [page for page in pages if f"({page})" not in listed]:
        top.append({"More": unlisted})
    return top


def command_reference(command: click.Command, context: click.Context) -> Iterator[str]:
    """Yield a section with the help of a command, and one for each of its subcommands."""
    depth = max(2, len(context.command_path.split()))
    title = context.command_path.removeprefix(f"{NAME} ")
    yield f"{'#' * depth} {title}\n\n```text\n{command.get_help(context)}\n```\n"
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
    """Point a page's links at the site's pages, and fill in the command reference."""
    here = page.file.src_uri
    source = ROOT / here.removeprefix(SOURCE) if here.startswith(SOURCE) else DOCS / here
    if not source.is_file():  # a listing has no links
        return markdown
    markdown = LINK.sub(
        lambda link: os.path.relpath(page_of((source.parent / link[0]).resolve()), Path(here).parent), markdown
    )
    if "<!-- commands -->" in markdown:
        context = click.Context(main, info_name=NAME, terminal_width=100, **main.context_settings)
        markdown = markdown.replace("<!-- commands -->", "\n".join(command_reference(main, context)))
    return markdown
