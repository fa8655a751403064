"""Lock, modify, unlock, fail, reconnect and resync: in random order, and in every order.

Read ``subject``, ``rules`` and ``invariants`` first. Three subjects share them:

- ``model``: the real operations over plain values, which ``fixed_point`` explores completely.
- ``reference_subject``: the real engine, in random runs (``reference_machine``), short sequences (``exhaustive``),
  the ``absences`` of a node, changes of small ``trees``, and a search of its ``classes`` of states.
  The runs that are derived from its ``interface`` need no machine.
- ``implementation_subject``: another implementation, in random runs (``implementation``, ``rounds``).
  If it asks for ``faults`` inside its calls, ``storms`` draws them, and the ``injector`` applies them.
"""

from hammer2_proofs.original.interleavings.bounds import Bounds
from hammer2_proofs.original.interleavings.exhaustive import SearchResult, search
from hammer2_proofs.original.interleavings.implementation import ImplementationMachine, Report, check_implementation
from hammer2_proofs.original.interleavings.implementation_subject import Implementation, Refused
from hammer2_proofs.original.interleavings.injector import Faults
from hammer2_proofs.original.interleavings.machine import Machine
from hammer2_proofs.original.interleavings.reference_machine import InterleavingMachine

__all__ = [
    "Bounds",
    "Faults",
    "Implementation",
    "ImplementationMachine",
    "InterleavingMachine",
    "Machine",
    "Refused",
    "Report",
    "SearchResult",
    "check_implementation",
    "search",
]
