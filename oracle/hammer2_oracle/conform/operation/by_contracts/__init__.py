"""Judge a port's operations by the contracts in the specification, whatever calls it makes.

The test cases are those of the exact comparison. ``model`` rebuilds the chain layer from a case, and ``live_calls``
answers the port from it. ``performance`` puts the port in place of the body of the reference's function, so that the
function's postconditions judge it. ``clauses`` lists those, and ``endings`` describes a reply that breaks one.
``checker`` runs and shrinks a case.
"""

from typing import Final

from hammer2_spec.semantics import ACROSS_CALLS, IN_DIRECTORIES, REPAIRED, all_but

WITH_CONTRACTS: Final = (REPAIRED, all_but(*IN_DIRECTORIES), all_but(*ACROSS_CALLS))
"""The contracts need every repair of a single call. Under any other semantics, too many are switched off."""
