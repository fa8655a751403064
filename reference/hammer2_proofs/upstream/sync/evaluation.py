"""Run a case, and evaluate the properties on its history.

A *case* gives the nodes' trees, a schedule and the disturbances for the resynchronization thread of one node, the *own*
node. Its *history* has a *moment*, a copy of all trees, after each change, event and pass. So properties can speak of
every point at which the thread might be interrupted. A second run, in which all results arrive at once, shows whether
the order of arrival matters.
"""

from typing import Literal

from hammer2_cluster.upstream.sync.chains import save
from hammer2_cluster.upstream.sync.host import Host
from hammer2_cluster.upstream.sync.thread import Thread
from hammer2_models.transition_system import replaced
from hammer2_models.upstream.sync.assumptions import assumed
from hammer2_models.upstream.sync.properties import PROPERTIES, arrival_order_is_irrelevant
from hammer2_models.upstream.sync.repairs import Repairs
from hammer2_models.upstream.sync.runs import QUEUE, Case, History, Moment


class Observed(Host):
    """A host that keeps the moments of its run."""

    def __init__(self, case: Case, repairs: Repairs) -> None:
        super().__init__(case, repairs)
        self.moments = [Moment("start", case.nodes)]

    def observe(self, cause: Literal["change", "event", "pass"]) -> None:
        """Keep the present trees."""
        nodes = self.moments[-1].nodes
        own = self.case.own
        if cause == "event":
            nodes = tuple(None if root is None else save(root) for root in self.roots)
        elif cause == "change" and (root := self.roots[own]):
            nodes = replaced(nodes, own, save(root))
        self.moments.append(Moment(cause, nodes, self.requests, self.front_end.is_settled))

    def history(self) -> History:
        """Run the thread."""
        outcome = Thread(self).run()
        if outcome.end != "done":  # it may have stopped within a change
            self.observe("change")
        return History(self.case, tuple(self.moments), outcome, self.stranded)


def at_once(case: Case) -> Case:
    """Let all nodes feed as much as they can before each collect."""
    return case._replace(turns=((QUEUE,) * len(case.types),))


def violated_in(history: History, batch: History) -> set[str]:
    """Name the properties that a history violates. ``batch`` is that of ``at_once``."""
    found = {prop.__name__ for prop in PROPERTIES if not prop(history)}
    return found if arrival_order_is_irrelevant(history, batch) else {*found, arrival_order_is_irrelevant.__name__}


def history_of(case: Case, repairs: Repairs) -> History:
    """Run a case with its own schedule."""
    return Observed(case, repairs).history()


def both_histories(case: Case, repairs: Repairs) -> tuple[History, History]:
    """Run a case with its own schedule, and with that of ``at_once``."""
    history = history_of(case, repairs)
    return history, history if case == at_once(case) else history_of(at_once(case), repairs)


def violated(case: Case, repairs: Repairs) -> set[str]:
    """Name the properties that a case violates."""
    return violated_in(*both_histories(case, repairs))


def violates(name: str, repairs: Repairs, case: Case) -> bool:
    """Test whether a case meets the assumptions and violates a property."""
    return name in violated(case, repairs) and assumed(history_of(case, repairs))
