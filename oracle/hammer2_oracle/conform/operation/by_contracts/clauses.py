"""The clauses that bind a port, for the judge and for the manual.

Most are the postconditions of the reference's function. A few are about the messages, which only a port sends.
"""

import inspect
from collections.abc import Callable
from functools import cache
from typing import Final, NamedTuple

from hammer2_oracle.conform.operation.calls import CALLS
from hammer2_oracle.conform.operation.case import MAX_CALLS
from hammer2_oracle.conform.operation.notices import MARKING
from hammer2_spec import effects
from hammer2_spec.breach import Breach, Stage
from hammer2_spec.effects import conservation, data, frames, reference

Rule = Callable[..., object]
PAGE: Final = "docs/reference/operations.md"


class Clause(NamedTuple):
    """A requirement, as the manual and a report state it."""

    name: str
    text: str
    heading: str = ""
    """The heading of its entry, if it shares that with others."""

    @property
    def anchor(self) -> str:
        """The place of its entry on the page."""
        return (self.heading or self.name).lower().replace(" ", "-")


class Broken(Exception):
    """A message or a reply breaks a clause."""

    def __init__(self, clause: Clause, breach: Breach) -> None:
        super().__init__(clause, breach)
        self.clause: Final = clause
        self.breach: Final = breach


def broken(clause: Clause, subject: str, found: object, allowed: object) -> Broken:
    """Describe a message that the model cannot follow."""
    return Broken(clause, Breach(Stage.CALLS, subject, found, allowed))


ENDS: Final = Clause("an operation ends", f"It makes at most {MAX_CALLS:,} calls.")
ENDS_NORMALLY: Final = Clause("no assertion fails in a legal call", "A member that fails or differs causes no panic.")
RIGHT_FORM: Final = Clause("the result has the form of the protocol", "No part of it is uninitialized.")
KNOWN_OBJECTS: Final = Clause("only objects that exist are named", "A freed cluster no longer exists.")
RIGHT_ARGUMENTS: Final = Clause(
    "a call has the arguments that its layer needs",
    "A search or an insertion gets the parent's slot on its node. `chain_create` and `chain_resize` get the caller's "
    "arguments, and `chain_rename` gets NULL or the chain's own blockref with the new key. `inode_create` makes a "
    "directory with mode 0755. `io_getblk` gets the device, offset and size of a member.",
)
CLEAN_BLOCK: Final = Clause(
    "the control block keeps nothing of an earlier read",
    "Its `flags` are 0. When a read begins, `error` is 0. `dio` is NULL for a read and for data in memory.",
)
NO_PARENT: Final = Clause("a deletion without a parent fails", "It changes nothing.")
NEW_IDS: Final = Clause("no two snapshots get the same id", "A port may draw its own ids, but they must be random.")
MARK_FIRST: Final = Clause(
    "a node is marked before its member is unlocked",
    "If a write marks a node, it does so before it unlocks that node's member of an argument. "
    "Otherwise another thread could lock the member, and read it as error-free. "
    "A successful `create` is exempt: it keeps a quorum locked, and learns only after the unlock that it stands.",
)
OF_EVERY_PORT: Final = (ENDS, ENDS_NORMALLY, RIGHT_FORM, KNOWN_OBJECTS, RIGHT_ARGUMENTS)
OF_ONE_OPERATION: Final = {"load_async": CLEAN_BLOCK, "delete": NO_PARENT, "snapshot": NEW_IDS}
CHAIN_LAYER: Final = "The assumptions of the chain layer"


def of_the_chain_layer(assumption: str) -> Clause:
    """Return the clause for a misuse of the chain layer's model."""
    return Clause(assumption, "The chain layer assumes this of every call.", CHAIN_LAYER)


def binds_a_port(rule: Rule) -> bool:
    """Return whether a postcondition is a clause, and not a contract of the reference alone."""
    return rule.__module__.startswith(effects.__name__) and rule.__module__ != reference.__name__


@cache
def clause_of(rule: Rule) -> Clause:
    """Return the name and the text of a rule."""
    return Clause(rule.__name__.replace("_", " "), " ".join((inspect.getdoc(rule) or "").split()))


CONSERVATION: Final = (
    conservation.references_and_locks_are_conserved,
    conservation.a_cluster_is_freed_with_its_last_reference,
)
"""The reference has these only where it sends steps to its nodes, but a port can leak anywhere."""


def clauses_of(operation: str) -> list[Clause]:
    """Return all clauses of an operation under ``repaired``."""
    declared = vars(CALLS[operation].operation)["__postconditions__"]
    own = [getattr(contract.condition, "unguarded", contract.condition) for contract in declared]
    later = data.AFTER_THE_READS if operation == "load_async" else ()
    general = frames.rules_of(frames.FRAMES.get(operation, frames.Frame()))
    rules = dict.fromkeys([*filter(binds_a_port, own), *later, *general, *CONSERVATION])
    of_its_messages = [OF_ONE_OPERATION[operation]] if operation in OF_ONE_OPERATION else []
    if operation in MARKING:
        of_its_messages.append(MARK_FIRST)
    return [*map(clause_of, rules), *of_its_messages, *OF_EVERY_PORT]
