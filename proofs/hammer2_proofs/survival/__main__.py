"""The verification step ``survival``: the proof of the page, its link to the protocol, and the ablations of both."""

import sys
import time
from collections.abc import Callable, Iterable
from functools import partial

import click

from hammer2_cluster.core.program import pasted
from hammer2_proofs.mutation.runner import print_result
from hammer2_proofs.smt import obligations as smt
from hammer2_proofs.support.progress import Update, progress_display
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.survival import ablations, link
from hammer2_proofs.survival.induction import Goal, Induction
from hammer2_proofs.survival.invariants import INVARIANTS
from hammer2_proofs.survival.shapes import CLIENTS, LOSSES, SLAVES, WRITES
from hammer2_spec import survival as page
from hammer2_spec.protocol.model import ABORT

TIMEOUT = 60.0
"""CPU seconds for one query. The hardest takes about one."""


class Failed(Exception):
    """A check has failed or is undecided."""

    def __init__(self, summary: str, detail: str = "", status: ExitStatus = ExitStatus.DIFFER) -> None:
        super().__init__(summary)
        self.detail, self.status = detail, status


def require(obligation: smt.Obligation, explain: Callable[[], str] | None = None) -> None:
    """Prove an obligation with each of its solvers. ``explain`` looks for a small counterexample. Raises Failed."""
    for solver in obligation.solvers:
        result = smt.discharge(obligation, solver, TIMEOUT)
        if result.status is smt.Status.PROVED:
            continue
        if result.status is smt.Status.VACUOUS:
            raise Failed(f"vacuous: {result.name}", "  its step is never enabled, or its hypotheses contradict")
        if explain is not None and (counterexample := explain()):
            raise Failed(f"refuted: {result.name}", counterexample)
        if result.status is smt.Status.UNDECIDED:
            raise Failed(f"undecided: {result.name}", f"  {solver}: {result.detail}", ExitStatus.UNDECIDED)
        unexplained = "  no small state that has all invariants shows it: see SUPPORT for a missing entry"
        raise Failed(f"refuted: {result.name}", unexplained if explain else result.detail)


def _explained(induction: Induction, goal: Goal) -> str:
    return induction.counterexample([goal])[1]


def prove_page(update: Update) -> str:
    """Prove the theorem for any size."""
    induction = Induction()
    goals = list(induction.goals())
    for goal in goals:
        update(text=goal.obligation.name)
        require(goal.obligation, partial(_explained, induction, goal))
    return f"{len(INVARIANTS)} invariants for any size, with lost disks ({len(goals)} obligations, z3 and cvc5)"


def prove_link(update: Update, sizes: Iterable[int] = range(1, link.MOST_MASTERS + 1)) -> str:
    """Prove that the store's actions are steps of the page."""
    sizes = list(sizes)
    for masters, clients in (*((size, CLIENTS) for size in sizes), (3, CLIENTS + 1)):
        for obligation in link.Link(masters, clients).obligations():
            update(text=obligation.name)
            require(obligation)
    others = (
        f"{SLAVES} slave, {CLIENTS} clients or {CLIENTS + 1} with 3 masters, {WRITES} distinct writes, {LOSSES} losses"
    )
    return f"the store's {len(link.ACTIONS)} actions follow the page ({sizes[0]} to {sizes[-1]} masters, {others})"


def check_ablations(update: Update) -> str:
    """Check that every action can be taken, and that the proof fails without each safety mechanism."""
    taken = {action for action, state in ablations.tour() if state is not None}
    for action in page.ACTIONS:
        if action not in taken:
            raise Failed(f"vacuous: the example run does not take {action.__name__}")
    induction, protocol, variants = Induction(), link.Link(3), list(ablations.variants())
    for description, variant in variants:
        update(text=description)
        goal, _ = induction.counterexample(list(induction.of_action(variant)))
        if goal is None:
            raise Failed(f"no invariant fails if {description}")
        print_result(goal.claim.__name__, description)
    for mechanism, name in ablations.MECHANISMS.items():
        update(text=f"without {mechanism}")
        obligation = protocol.without(mechanism).of_action({**link.ACTIONS, ABORT.name: ABORT}[name])
        if smt.discharge(obligation, "z3", TIMEOUT).status is not smt.Status.REFUTED:
            raise Failed(f"{name} is not refuted without {mechanism}")
        print_result("the link", f"{name} without {mechanism}")
    return f"{len(variants) + len(ablations.MECHANISMS)} ablations are refuted"


PARTS: dict[str, Callable[[Update], str]] = {"page": prove_page, "link": prove_link, "ablations": check_ablations}


@click.command()
@click.argument("parts", type=click.Choice(list(PARTS)), nargs=-1)
def main(parts: tuple[str, ...]) -> None:
    """Prove that acknowledged writes survive, or run the named parts of that proof."""
    summaries = []
    try:
        with progress_display("proving") as update:
            for part in parts or PARTS:
                began = time.process_time()
                summaries.append(PARTS[part](update))
                print(f"{part}: holds, {time.process_time() - began:.0f} CPU-s", flush=True)
    except Failed as failure:
        print(f"{failure}\n{failure.detail}\nReproduce with: {pasted('verify', '--verbose', 'survival')}\n{failure}")
        sys.exit(failure.status)
    except KeyboardInterrupt:
        print("interrupted")
        sys.exit(ExitStatus.UNDECIDED)
    print("; ".join(summaries))


if __name__ == "__main__":
    main()
