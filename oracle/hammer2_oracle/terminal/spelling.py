"""Call a set of repairs what the user has called it.

One set has many spellings. JSON and stored records use a fixed one, in which the original is ``seed``. Text for people
has the spelling of ``--semantics``, and otherwise calls the original ``original``.
"""

import re
from typing import Final

import click

from hammer2_proofs.support.command_lines import quoted

_KEY: Final = "hammer2_oracle.semantics"
_IN_A_COMMAND: Final = re.compile(r"(\b(?:resolve|prove|check|conform|explore) (?:\S+ )*?--semantics )(\S+)")


def remember(name: str, typed: str) -> None:
    """Note the value of ``--semantics`` in the running command, with the fixed name of that set."""
    if context := click.get_current_context(silent=True):
        context.meta[_KEY] = {name: typed.strip()}


def spelled(name: str) -> str:
    """Return the user's name for the set of repairs that has this fixed name."""
    spellings = {"seed": "original"}
    context = click.get_current_context(silent=True)
    if context and context.get_parameter_source("semantics") is click.core.ParameterSource.COMMANDLINE:
        spellings |= context.meta.get(_KEY, {})
    return spellings.get(name, name)


def with_spelled_command(line: str) -> str:
    """Respell ``--semantics`` in a line that shows one of our commands. The arguments of a port stay as they are."""

    def respelled(match: re.Match[str]) -> str:
        name = spelled(match[2])
        return match[0] if name == match[2] else match[1] + quoted(name)

    ours, separator, of_the_port = line.partition(" -- ")
    return _IN_A_COMMAND.sub(respelled, ours) + separator + of_the_port if "--semantics" in ours else line
