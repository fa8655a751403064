"""Proofs for the repair ``counted_masters``: quorums intersect, and it does nothing but raise the count.

The *count* is ``pfs_nmasters``. If it is below the number of masters, two quorums can be disjoint: with three masters
and a count of 1, each master is a quorum alone. The repair raises it to the number of slots configured as masters.

For each number of slots, one obligation says that resolve decides as it would without this repair on the raised count.
The other obligations prove ``INTERSECTION``: whatever the stored count is, two clients that may write share a master,
and two clients at one moment see the same tid.
"""

from collections.abc import Iterator
from typing import Final

from hammer2_proofs.original.decision import property_proofs
from hammer2_proofs.quorum.counting import Counts
from hammer2_proofs.quorum.inputs import any_configuration
from hammer2_proofs.smt.lift import Lifter
from hammer2_proofs.smt.obligations import Obligation, Wanted
from hammer2_proofs.smt.values import Optional, conjunction, equal, optional
from hammer2_proofs.support.words import counted
from hammer2_spec.semantics import REPAIRED, all_but
from hammer2_spec.vocabulary import MAXCLUSTER
from hammer2_spec.vote.master_count import INTERSECTION, with_raised_count
from hammer2_spec.vote.resolve import resolve, votes_at

_WITHOUT_IT: Final = all_but("counted_masters")


def obligations(wanted: Wanted) -> Iterator[Obligation]:
    """Yield the obligations whose names are wanted."""
    for count in range(MAXCLUSTER + 1):
        if wanted(name := f"the repair only raises the count, {counted(count, 'slot')}"):
            configuration, domain = any_configuration(count)
            # Sums make the proof slow, so Counts replaces the counting of votes by an uninterpreted function.
            lifter = Lifter({votes_at: Counts().votes_at})
            raised, is_defined = lifter.lift_partial(with_raised_count, configuration)
            # Counts recognises the voters by their terms, so both sides need the same term for "no PFS".
            nmasters = Optional(optional(configuration.pfs_nmasters).none, optional(raised.pfs_nmasters).value)
            # ``equivalence`` proves that resolve raises nothing.
            expected = lifter.lift(resolve, raised.slots, nmasters, raised.prior, raised.flags, _WITHOUT_IT)
            same = equal(lifter.lift(resolve, *configuration, REPAIRED), expected)
            yield Obligation(name, domain, conjunction(is_defined, equal(nmasters, raised.pfs_nmasters), same))
    for prop in INTERSECTION:
        yield from property_proofs.obligations(prop, REPAIRED, wanted)
