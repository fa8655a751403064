"""Check that the recommended steps make nothing worse, and derive them.

An input is a case without its schedule, and it violates a property if it does so in some arrival order. A repair
changes the number of collects, so one fixed schedule would not mean the same before and after it.
"""

from collections.abc import Iterable, Iterator, Sequence

from hammer2_proofs.support.safe_repairs import Checker, Planner, Switches
from hammer2_proofs.sync.evaluation import at_once, history_of, violated_in
from hammer2_proofs.sync.exploration import runs
from hammer2_proofs.sync.orders import every_order
from hammer2_proofs.sync.worlds import Bounds
from hammer2_spec.sync.findings import repairs_of
from hammer2_spec.sync.runs import Case


def violated_in_some_order(case: Case, switches: Switches) -> set[str]:
    """Name the properties that a case can violate."""
    repairs = repairs_of(switches)
    batch = history_of(at_once(case), repairs)
    return {name for history in every_order(case, repairs) for name in violated_in(history, batch)}


def planner(all_bounds: Sequence[Bounds], known: Iterable[Case] = ()) -> Planner[Case]:
    """Return a planner whose inputs are the cases within some bounds."""
    verdicts: dict[tuple[Case, Switches], set[str]] = {}

    def violated(case: Case, switches: Switches) -> set[str]:
        if (case, switches) not in verdicts:
            verdicts[case, switches] = violated_in_some_order(case, switches)
        return verdicts[case, switches]

    def suspects(_before: Switches, after: Switches) -> Iterator[Case]:
        for bounds in all_bounds:
            found: dict[Case, set[str]] = {}
            for case, names in runs(bounds, repairs_of(after)):
                found.setdefault(at_once(case), set()).update(names)
            verdicts.update({(case, after): names for case, names in found.items()})
            yield from (case for case, names in found.items() if names)

    return Planner(Checker(violated, suspects), known)
