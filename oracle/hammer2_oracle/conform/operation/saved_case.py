"""Refuse a saved test case that a correct port could fail.

Its objects must exist and fit into a port, and the reference itself must pass it.
"""

from collections.abc import Iterable
from typing import Final

import msgspec
from msgspec import ValidationError

from hammer2_cluster.original.objects import Chain
from hammer2_oracle.conform.operation.by_contracts import WITH_CONTRACTS
from hammer2_oracle.conform.operation.by_contracts.checker import is_specified
from hammer2_oracle.conform.operation.by_contracts.performance import Performance
from hammer2_oracle.conform.operation.case import ModelledCase, OperationCase, validate, world_of
from hammer2_oracle.conform.operation.checker import Below, compare_reply
from hammer2_oracle.conform.operation.hypotheses import predicted_reply
from hammer2_oracle.operations import record as records
from hammer2_oracle.operations.kind import in_json
from hammer2_oracle.operations.recorded import Diverged
from hammer2_spec.semantics import Semantics
from hammer2_spec.vocabulary import MAXCLUSTER

MAX_OBJECTS: Final = 4096
"""Of each kind, as in the harness for C."""
MAX_NAME_BYTES: Final = 255


def require_possible(case: OperationCase, semantics: Semantics) -> None:
    """Raise msgspec.ValidationError unless a port with these repairs can pass the case."""
    validate(case.question, case.calls)
    effects: list[records.Changes] = [fx for call in case.calls if (fx := getattr(call, "fx", None))]
    _require_small(case, effects)
    world = world_of(case.question.world)
    _require_in_a_tree(world.chains)
    for fx in effects:
        for _, field, value in fx.set or ():
            msgspec.convert({field: value}, records.ChainChange)
        known = len(world.chains)
        world.apply(fx)
        _require_in_a_tree([*world.chains[known:], *(world.chains[number] for number, _, _ in fx.set or ())])
    _require_that_the_reference_passes(case, semantics)


def require_specified(case: ModelledCase, semantics: Semantics) -> None:
    """Raise msgspec.ValidationError unless the contracts can judge a possible case."""
    if semantics not in WITH_CONTRACTS or not is_specified(case):
        raise ValidationError("the contracts do not cover this call under its semantics; run conform again")
    if {chain.hmp for chain in case.question.world.chains} != {*range(len(case.layer.roots))}:
        raise ValidationError("Expected one root for each node - at `$.chain_layer.roots`")
    try:
        Performance(case, semantics).run_the_reference()
    except Exception as error:  # noqa: BLE001 - an edited state can break any assumption of the model
        cause = str(error).partition("\n")[0] or type(error).__name__
        raise ValidationError(f"the reference fails on its `chain_layer` ({cause[:120]}); run conform again") from None


def _require_small(case: OperationCase, effects: list[records.Changes]) -> None:
    world = case.question.world
    chains = [*world.chains, *(chain for fx in effects for chain in fx.new or ())]
    new_data = [runs for fx in effects for _, runs in fx.data or ()]
    counts = {
        "PFSs": len(world.pmps),
        "inodes": len(world.inodes),
        "chains": len(chains),
        "for `next_cluster` and the number of calls together": world.next_cluster + len(case.calls),
        "effects": len(new_data) + sum(len(fx.set or ()) for fx in effects),
        "runs of data": sum(len(runs or ()) for runs in [*new_data, *(chain.data for chain in chains)]),
    }
    for kind, count in counts.items():
        if count > MAX_OBJECTS:
            raise ValidationError(f"Expected at most {MAX_OBJECTS} {kind}, got {count}")
    name = case.question.args.get("name", "").encode()
    if len(name) > MAX_NAME_BYTES or b"\0" in name:
        raise ValidationError(f"Expected a C string of at most {MAX_NAME_BYTES} bytes - at `$.question.args.name`")


def _require_in_a_tree(chains: Iterable[Chain]) -> None:
    for chain in chains:
        if chain.hmp is not None and chain.hmp >= MAXCLUSTER:
            raise ValidationError(f"Expected an `hmp` below {MAXCLUSTER} for chain {chain.id}, got {chain.hmp}")
        below: set[int] = set()
        ancestor = chain
        while ancestor.parent is not None:
            if ancestor.id in below:
                raise ValidationError(f"Expected a tree, but chain {ancestor.id} is its own parent or ancestor")
            below.add(ancestor.id)
            ancestor = ancestor.parent


def _require_that_the_reference_passes(case: OperationCase, semantics: Semantics) -> None:
    calls, done = predicted_reply(semantics, case)
    below = Below(case.calls)
    try:
        for call in calls:
            below(call)
        if done and not below.diverged:
            compare_reply(case, done, below)
            return
        difference = below.diverged or Diverged("outcome", case.expected.outcome, None)
    except Diverged as found:
        difference = found
    raise ValidationError(
        f"it expects {in_json(difference.expected)[:60]} for {difference.field}, "
        f"but the reference gives {in_json(difference.got)[:60]}; run conform again"
    )
