"""The answer of a clause that does not hold: the value that it has found, and the values that it allows.

A clause returns True or a Breach, which is false. So ``holds or Breach(...)`` builds no text unless the clause fails.
"""

from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass
from enum import IntEnum, auto
from typing import Any

from hammer2_spec.cluster_rules import ChainView
from hammer2_spec.vocabulary import CHAIN_DAMAGED, ChainFlag, ClusterFlag, Error, Resolve, names_of


class Stage(IntEnum):
    """The stages of an operation. A mistake in one spoils the later ones, so a report names the earliest."""

    CALLS = auto()
    DECISION = auto()
    MEMBERS = auto()
    MARKS = auto()
    VERDICT = auto()
    RESULT = auto()
    RELEASE = auto()


@dataclass(frozen=True)
class Breach:
    """A subject, such as ``result.focus``, with its wrong value."""

    stage: Stage
    subject: str
    found: object
    allowed: object

    def __bool__(self) -> bool:
        """The clause does not hold."""
        return False

    def __str__(self) -> str:
        """Return the sentence of a report."""
        return f"{self.subject} is {self.found}; it must be {self.allowed}"


type Holds = bool | Breach


def equal(stage: Stage, subject: str, found: object, allowed: object, text: Callable[[Any], str] = str) -> Holds:
    """Require one value."""
    return found == allowed or Breach(stage, subject, text(found), text(allowed))


def all_hold(answers: Iterable[Holds]) -> Holds:
    """Return the first breach, or True."""
    return next((answer for answer in answers if not answer), True)


def set_text(numbers: Iterable[int]) -> str:
    """Format slots or nodes."""
    return f"{{{', '.join(map(str, sorted(numbers)))}}}"


def slot_text(*slots: int | None) -> str:
    """Format one of several slots."""
    return " or ".join("NULL" if slot is None else f"slot {slot}" for slot in dict.fromkeys(slots))


def chain_text(chain: ChainView | None) -> str:
    """Name a chain."""
    return "NULL" if chain is None else f"chain {chain.id}"


def error_text(*errors: int) -> str:
    """Format one of several errors."""
    names = {error.value: f"{error.value} {error.name}" for error in Error if error}
    return " or ".join(names.get(error, str(error)) for error in errors)


def flags_text(flags: int, vocabulary: type[IntEnum] = ClusterFlag) -> str:
    """Name the flags of a word."""
    damage = ["DAMAGED"] if vocabulary is ChainFlag and flags & CHAIN_DAMAGED else []
    return " ".join([*names_of(flags & ~CHAIN_DAMAGED if damage else flags, vocabulary), *damage]) or "0"


def mode_text(how: int) -> str:
    """Name the mode of a lock."""
    loading = {mode.value: mode.name for mode in (Resolve.NEVER, Resolve.MAYBE, Resolve.ALWAYS)}
    return " ".join([loading.get(how & Resolve.MASK, str(how & Resolve.MASK)), *names_of(how & ~Resolve.MASK, Resolve)])


def same_slots(subject: str, found: Collection[int], allowed: Collection[int], why: Callable[[], str]) -> Holds:
    """Require that a cluster has its members in exactly these slots."""
    if set(found) == set(allowed):
        return True
    return Breach(
        Stage.MEMBERS, f"the set of occupied slots of {subject}", set_text(found), f"{set_text(allowed)}{why()}"
    )
