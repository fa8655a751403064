"""The invariants and claims that scenarios are checked against.

A *scenario* is a sequence of requests and faults that ``conform`` sends to a port's cluster. A rule holds only the text
that a report cites for a violation; ``scenario_checker`` does the checking.
"""

from collections.abc import Callable
from typing import Any, Final, NamedTuple

from hammer2_models.replication.protocol import invariants
from hammer2_spec.claims import CLAIMS


class Rule(NamedTuple):
    """An invariant or a claim."""

    name: str
    """The name of the invariant, or the number of the claim."""
    sentence: str
    claims: tuple[str, ...]

    def __str__(self) -> str:
        """Format the rule with its claims and line citations."""
        lines = [CLAIMS[claim].lines.replace(", ", ", L") for claim in self.claims if CLAIMS[claim].lines]
        places = ", ".join([*self.claims, *(f"L{place}" for place in lines)])
        if self.name in self.claims:
            return f"{self.sentence} ({places})"
        return f"{self.name}: {self.sentence} ({places})"


def _from_invariant(predicate: Callable[..., Any], *claims: str) -> Rule:
    """Make a rule from the docstring of an invariant."""
    statement = " ".join((predicate.__doc__ or "").split("\n\n", maxsplit=1)[0].split())
    return Rule(predicate.__name__, statement.partition(" (C")[0].rstrip("."), claims)


def _from_claim(claim: str) -> Rule:
    return Rule(claim, CLAIMS[claim].promise.rstrip("."), (claim,))


QUORUM: Final = _from_claim("C34")
CHANGES_GO_ON: Final = _from_claim("C05")
READS_GO_ON: Final = _from_claim("C02")
RETRIED: Final = Rule("C33", "A refused change has no effect, and can be retried", ("C33",))
CURRENT: Final = _from_invariant(invariants.hard_reads_return_all_acknowledged_writes, "C32", "C34")
SURVIVES: Final = _from_invariant(invariants.every_intact_majority_has_all_acknowledged_writes, "C97")
NESTED: Final = _from_invariant(invariants.acknowledged_versions_are_nested, "C97")
ONE_CONTENT: Final = _from_invariant(invariants.equal_tids_have_equal_content, "C01")
NO_MIXTURE: Final = _from_invariant(invariants.partial_copies_never_appear_in_sync, "C95")
DECLARED: Final = _from_invariant(invariants.nodes_reported_in_sync_are_up_to_date, "C40", "C97")
ENDS_WELL: Final = _from_claim("C97")
