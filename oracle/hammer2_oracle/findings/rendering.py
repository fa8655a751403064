"""Format the sections of a finding for a terminal or a page.

A section consists of *blocks*. A string is a paragraph or list item in Markdown, and a list holds preformatted lines.
"""

import re
import textwrap
from collections.abc import Iterator
from typing import Final

from hammer2_cluster.core.program import NAME, program
from hammer2_oracle.findings.entry import WIDTH, Entry, Shared
from hammer2_oracle.terminal.spelling import with_spelled_command

MARKUP: Final = re.compile(r"\*\*|`|\[([^]]*)\]\([^)]*\)")


def _wrapped(text: str) -> list[str]:
    indent = "  " if text.startswith("- ") else ""
    return textwrap.wrap(text, WIDTH, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)


def text(entry: Entry) -> Iterator[str]:
    """Yield the lines below a finding's title in a terminal."""
    for section in entry.sections():
        if not section.page_only:
            yield from ("", f"{section.title}:")
            blocks = [block.text if isinstance(block, Shared) else block for block in section.blocks]
            for block in blocks:
                yield from _wrapped(MARKUP.sub(r"\1", block)) if isinstance(block, str) else _indented(block)


def _indented(lines: list[str]) -> Iterator[str]:
    return (line if line.startswith("$ ") else f"  {line}" for line in lines)


def markdown(entry: Entry) -> str:
    """Return a finding's page."""
    lines = [f"# {entry.number}: {entry.title}"]
    for section in entry.sections():
        blocks = [block.on_page if isinstance(block, Shared) else block for block in section.blocks]
        if any(blocks):
            lines += ["", f"## {section.title}"]
        in_list = False
        for block in filter(None, blocks):
            if isinstance(block, str):
                lines += [*([] if in_list and block.startswith("- ") else [""]), *_wrapped(block)]
            else:
                shown = [with_spelled_command(line.replace(program(), NAME).rstrip()) for line in block]
                lines += ["", "```text", *shown, "```"]
            in_list = isinstance(block, str) and block.startswith("- ")
    return "\n".join(lines) + "\n"
