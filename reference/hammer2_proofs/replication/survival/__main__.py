"""The verification step ``survival``: proofs of the abstract protocol, its refinement, mounting and snapshots.

The part ``page`` proves by induction that the abstract protocol keeps acknowledged writes, and ``link`` is the
refinement proof. Four more parts cover the choice of a volume header at a mount, the dropping of snapshots on full
nodes, leaving out a node, and the version to recover. An *ablation* removes one safeguard and requires the proof to
fail, which shows that the proof is not vacuous. Each part returns a summary or raises ``Failed``.
"""

import sys
import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from functools import partial

import click

from hammer2_models.replication import survival as abstract
from hammer2_models.replication.protocol.model import ABORT
from hammer2_proofs.engines.mutation.runner import print_result
from hammer2_proofs.replication.survival import ablations, choice, conformance, copies, eviction, headers, link
from hammer2_proofs.replication.survival.induction import Goal, Induction
from hammer2_proofs.replication.survival.invariants import INVARIANTS
from hammer2_proofs.replication.survival.machine import Machine
from hammer2_proofs.replication.survival.masters import Bounds, Exploration
from hammer2_proofs.replication.survival.shapes import CLIENTS, LOSSES, SLAVES, WRITES
from hammer2_proofs.smt import obligations as smt
from hammer2_proofs.smt.regressions import Undecided
from hammer2_proofs.support.command_lines import pasted
from hammer2_proofs.support.progress import Update, progress_display
from hammer2_proofs.support.status import ExitStatus
from hammer2_proofs.support.words import counted
from hammer2_spec.vocabulary import MAXCLUSTER

TIMEOUT = 60.0
"""CPU seconds for one query. The hardest takes about one."""
RESTARTS = 3
LINKS = (*((masters, CLIENTS, SLAVES) for masters in range(1, 6)), (3, CLIENTS + 1, SLAVES))
DEEP_LINKS = (*((masters, CLIENTS, MAXCLUSTER - masters) for masters in (3, 6, 7, 8)),)
"""The numbers of masters, clients and slaves. The deep step has the clusters of HAMMER2's largest size."""
EXPLORED = (*(Bounds(masters, 1, bad_headers=False) for masters in range(1, 6)), Bounds(2, 1, bad_headers=True))
DEEP_EXPLORED = (Bounds(5, 2, bad_headers=False), Bounds(3, 1, bad_headers=True))
MAX_STATES = 200_000
"""For the search for a run that breaks a theorem."""
SMALL_CLUSTER = 4
"""Nodes in such a run."""


class Failed(Exception):
    """A check has failed or is undecided."""

    def __init__(self, summary: str, detail: str = "", status: ExitStatus = ExitStatus.DIFFER) -> None:
        super().__init__(summary)
        self.detail = detail
        self.status = status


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


def _search_with_restarts(obligation: smt.Obligation) -> smt.Result:
    """z3 mostly finds a model within a second, but with an unlucky order of its search not within a minute."""
    for seed in range(1, RESTARTS + 1):
        seeded = replace(obligation, z3_options=(*obligation.z3_options, ("random_seed", seed)))
        result = smt.discharge(seeded, "z3", TIMEOUT / 10)
        if result.status is not smt.Status.UNDECIDED:
            return result
    return smt.discharge(obligation, "z3", TIMEOUT)


def require_refutation(obligations: Iterable[smt.Obligation], otherwise: str) -> None:
    """Refute one of the obligations. Raises Failed, which is undecided if z3 gave up on any."""
    failure = Failed(otherwise)
    for obligation in obligations:
        result = _search_with_restarts(obligation)
        if result.status is smt.Status.REFUTED:
            return
        if result.status is smt.Status.UNDECIDED:
            failure = Failed(f"undecided: {otherwise}", f"  z3: {result.detail}", ExitStatus.UNDECIDED)
    raise failure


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


def prove_link(update: Update, sizes: Sequence[tuple[int, int, int]] = LINKS) -> str:
    """Prove that the store's actions are steps of the abstract protocol."""
    for size in sizes:
        for obligation in link.Link(*size).obligations():
            update(text=obligation.name)
            require(obligation)
    shown = ", ".join("/".join(map(str, size)) for size in sizes)
    bounds = f"masters/clients/slaves {shown}; {WRITES} distinct writes, {LOSSES} losses"
    return f"the store's {len(link.ACTIONS)} actions follow the abstract protocol ({bounds})"


def _prove(update: Update, machine: Machine, small: Machine) -> None:
    """Prove a machine's theorem. A run of the small machine makes a better counterexample, if there is one."""
    for obligation in machine.obligations():
        update(text=obligation.name)
        try:
            require(obligation)
        except Failed as failure:
            failure.detail = small.refuting_run(MAX_STATES) or failure.detail
            raise


def _compared(name: str, cases: Iterable[str]) -> int:
    """Return the number of cases in which the store was compared with a model. Raises Failed at a difference."""
    differences = list(cases)
    if difference := next(filter(None, differences), ""):
        raise Failed(f"refuted: the store follows the rules for {name}", difference)
    return len(differences)


def explore_mounting(update: Update, bounds: Sequence[Bounds] = EXPLORED) -> str:
    """Explore the disks of several masters."""
    states = 0
    for size in bounds:
        update(text=f"mounting on {counted(size.masters, 'master')}")
        exploration = Exploration(size)
        if run := exploration.refuting_run():
            raise Failed("refuted: no version that was acknowledged or read is rolled back", run)
        states += len(exploration.reached)
    masters, writes = max(bound.masters for bound in bounds), max(bound.writes for bound in bounds)
    with_bad_headers = max(bound.masters for bound in bounds if bound.bad_headers)
    return (
        f"{states:,} states of up to {masters} masters and {counted(writes, 'write')}, "
        f"with decaying and unreadable headers on {with_bad_headers}"
    )


def prove_mounting(update: Update) -> str:
    """Prove that no mount gives up a vote, explore that on several masters, and compare the store's mounts."""
    _prove(update, headers.MACHINE, headers.MACHINE)
    explored = explore_mounting(update)
    cases = _compared("mounting", conformance.mounts())
    return f"no mount gives up a vote (z3; {explored}; the store agrees in {cases:,} cases)"


def prove_snapshots(update: Update) -> str:
    """Prove that snapshots survive, and compare the store's decisions to drop one."""
    _prove(update, copies.machine(MAXCLUSTER), copies.machine(SMALL_CLUSTER))
    cases = _compared("snapshots", conformance.drops())
    return f"snapshots survive on up to {MAXCLUSTER} nodes (z3; the store agrees in {cases} cases)"


def prove_participation(update: Update) -> str:
    """Prove that no client chooses to give up its majority, and that each part of the rule is needed."""
    for obligation in eviction.obligations(MAXCLUSTER):
        update(text=obligation.name)
        require(obligation)
    _refute_variants("participation", partial(eviction.obligations, SMALL_CLUSTER))
    return f"leaving out a node keeps a majority of up to {MAXCLUSTER} (z3)"


def prove_recovery(update: Update) -> str:
    """Prove that the choice of a version gives up no known write, and that each part of the rule is needed."""
    for masters in range(1, MAXCLUSTER + 1):
        for obligation in choice.obligations(masters):
            update(text=obligation.name)
            require(obligation)
    _refute_variants("recovery", partial(choice.obligations, SMALL_CLUSTER))
    return f"a recovery gives up no known write on up to {MAXCLUSTER} masters (z3)"


def _refute_variants(part: str, obligations: Callable[[], Iterable[smt.Obligation]]) -> None:
    """Require that each ablation of a rule refutes one of its obligations. Raises Failed."""
    for bug in ablations.of_part(part):
        with bug.injected():
            require_refutation(obligations(), f"the theorem is not refuted if {bug.name}")
        print_result(part, bug.name)


def _ablate_rules(update: Update) -> int:
    """Find a run that breaks its theorem without each rule for mounting and snapshots, and return their number."""
    refuted = 0
    for part, machine in (("mounting", headers.MACHINE), ("snapshots", copies.machine(SMALL_CLUSTER))):
        for bug in ablations.of_part(part):
            update(text=bug.name)
            with bug.injected():
                if not machine.refuting_run(MAX_STATES):
                    raise Failed(f"no run breaks the theorem if {bug.name}")
            print_result(machine.name, bug.name)
            refuted += 1
    return refuted


def check_ablations(update: Update) -> str:
    """Check that every action can be taken, and that the proof fails without each safety mechanism."""
    taken = {action for action, state in ablations.tour() if state is not None}
    for action in abstract.ACTIONS:
        if action not in taken:
            raise Failed(f"vacuous: the example run does not take {action.__name__}")
    protocol = link.Link(3)
    variants = list(ablations.variants())
    for action, bug in variants:
        update(text=bug.name)
        with bug.injected():
            induction = Induction()  # a lifter reads each function's source only once
            goal, _ = induction.counterexample(list(induction.of_action(action)))
        if goal is None:
            raise Failed(f"no invariant fails if {bug.name}")
        print_result(goal.claim.__name__, bug.name)
    for mechanism, name in ablations.MECHANISMS.items():
        update(text=f"without {mechanism}")
        obligation = protocol.without(mechanism).of_action({**link.ACTIONS, ABORT.name: ABORT}[name])
        require_refutation([obligation], f"{name} is not refuted without {mechanism}")
        print_result("the link", f"{name} without {mechanism}")
    return f"{len(variants) + len(ablations.MECHANISMS) + _ablate_rules(update)} ablations are refuted"


PARTS: dict[str, Callable[[Update], str]] = {
    "mounting": prove_mounting,
    "snapshots": prove_snapshots,
    "participation": prove_participation,
    "recovery": prove_recovery,
    "page": prove_page,
    "link": prove_link,
    "ablations": check_ablations,
}
DEEP_PARTS: dict[str, Callable[[Update], str]] = {
    "mounting": partial(explore_mounting, bounds=DEEP_EXPLORED),
    "link": partial(prove_link, sizes=DEEP_LINKS),
}


@click.command()
@click.argument("parts", type=click.Choice(list(PARTS)), nargs=-1)
@click.option("--deep", is_flag=True, help="Use the larger bounds of the parts that have them.")
def main(parts: tuple[str, ...], deep: bool) -> None:
    """Prove that acknowledged writes and snapshots survive, or run the named parts of that proof."""
    checks, step = (PARTS | DEEP_PARTS, ("--deep", "survival")) if deep else (PARTS, ("survival",))
    summaries = []
    try:
        with progress_display("proving") as update:
            for part in parts or (DEEP_PARTS if deep else PARTS):
                began = time.process_time()
                summaries.append(checks[part](update))
                print(f"{part}: holds, {time.process_time() - began:.0f} CPU-s", flush=True)
    except Failed as failure:
        print(f"{failure}\n{failure.detail}\nReproduce with: {pasted('verify', '--verbose', *step)}\n{failure}")
        sys.exit(failure.status)
    except Undecided as reason:
        print(f"undecided: the search for a small counterexample: {reason}")
        sys.exit(ExitStatus.UNDECIDED)
    except KeyboardInterrupt:
        print("interrupted")
        sys.exit(ExitStatus.UNDECIDED)
    print("; ".join(summaries))


if __name__ == "__main__":
    main()
