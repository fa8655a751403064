"""Format the sections of a finding for a terminal, or some of their blocks for a page.

A section consists of *blocks*. A string is a paragraph or list item in Markdown, and a list holds preformatted lines.
"""

import re
import textwrap
from collections.abc import Iterable, Iterator
from typing import Final

from hammer2_oracle.findings.entry import WIDTH, Block, Entry
from hammer2_oracle.terminal.spelling import with_spelled_command
from hammer2_proofs.support.command_lines import NAME, program

MARKUP: Final = re.compile(r"\*\*|`|\[([^]]*)\]\([^)]*\)")


def _wrapped(text: str) -> list[str]:
    indent = "  " if text.startswith("- ") else ""
    return textwrap.wrap(text, WIDTH, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)


def text(entry: Entry) -> Iterator[str]:
    """Yield the lines below a finding's title in a terminal."""
    for section in entry.sections():
        yield from ("", f"{section.title}:")
        for block in section.blocks:
            yield from _wrapped(MARKUP.sub(r"\1", block)) if isinstance(block, str) else _indented(block)


def _indented(lines: list[str]) -> Iterator[str]:
    return (line if line.startswith("$ ") else f"  {line}" for line in lines)


def markdown(blocks: Iterable[Block]) -> str:
    """Return blocks as the text of a page."""
    parts = []
    for block in blocks:
        if isinstance(block, str):
            lines = [block] if block.startswith("#") else _wrapped(block)
        else:
            shown = [with_spelled_command(line.replace(program(), NAME).rstrip()) for line in block]
            lines = ["```text", *shown, "```"]
        parts.append("\n".join(lines) + "\n")
    return re.sub(r"(?m)^([- ] .*\n)\n(?=- )", r"\1", "\n".join(parts))  # no blank line between list items
