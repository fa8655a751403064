"""Describe what the oracle, in the part of the chain layer, gives a port: the objects, and each call's answer.

The expected result often follows from an answer and not from the initial state, as when a call fails on one node.
"""

import re
from collections.abc import Iterator, Sequence

from msgspec import UNSET

from hammer2_oracle.conform.operation.case import world_of
from hammer2_oracle.conform.port.messages import OperationQuestion
from hammer2_oracle.operations import record as records
from hammer2_oracle.operations.picture import draw, draw_chain, draw_with_ancestors, flag_names, name_of
from hammer2_oracle.operations.recorded import RecordedWorld
from hammer2_spec.breach import flags_text
from hammer2_spec.vocabulary import ChainFlag, Error, InodeFlag


def drawn_objects(question: OperationQuestion, field: str) -> list[str]:
    """Draw the initial state of the operation's arguments, and of the object to which a differing field belongs."""
    world = world_of(question.world)
    clusters = [question.args.get("cparent"), question.args.get("cluster"), *_numbers_in(field, "clusters")]
    chains = [question.args.get("chain"), *_numbers_in(field, "chains")]
    lines = draw(cluster for number, cluster in world.clusters.items() if number in clusters)
    return [*dict.fromkeys([*lines, *(draw_chain(chain) for chain in world.chains if chain.id in chains)])]


def drawn_arguments(question: OperationQuestion) -> list[str]:
    """Draw all of the initial state that the contracts read."""
    world, arguments = world_of(question.world), question.args
    names = [name for name in ("cparent", "cluster") if arguments.get(name) is not None]
    chains = [world.chains[arguments["chain"]]] if arguments.get("chain") is not None else []
    lines = draw_with_ancestors({name: world.clusters[arguments[name]] for name in names}, chains)
    if question.op == "modify_ip" and (inode := world.inode(arguments["ip"])):
        lines.append(
            f"ip = inode {inode.id}: flags {flags_text(inode.flags, InodeFlag)}, {'a' if inode.vp else 'no'} vnode"
        )
    return lines


def _numbers_in(field: str, kind: str) -> list[int]:
    return [*map(int, re.findall(rf"^state\.{kind}\[(\d+)\]", field))]


def answers(question: OperationQuestion, calls: Sequence[records.AnyCall]) -> Iterator[list[str]]:
    """Yield the lines that describe the answer to each call."""
    world = world_of(question.world)
    for call in calls:
        effects = getattr(call, "fx", UNSET) or records.Changes()
        world.apply(effects)
        parts = [*_returned(effects), *_changed(effects)]
        lines = [f"injected fault: {fault}" for fault in (*_faults(effects), *_not_done(call, world))]
        if parts:
            lines.append(f"{_who_answers(call, world)}: {'; '.join(parts)}")
        if isinstance(effects, records.Found) and effects.ret is not None:
            lines.append(draw_chain(world.chains[effects.ret]))
        yield lines


def _who_answers(call: records.AnyCall, world: RecordedWorld) -> str:
    for number in (getattr(call, "chain", None), getattr(call, "parent", None)):
        if number is not None and number < len(world.chains) and world.chains[number].hmp is not None:
            return f"node {world.chains[number].hmp} answers"
    return "answer"


def _faults(effects: records.Changes) -> Iterator[str]:
    for number, field, value in effects.set or ():
        if field == "error" and value:
            yield f"chain {number} gets {_error(value)}"
    for slot in effects.disconnects or ():
        yield f"node {slot} disconnects during this call, and is marked"
    for chain in effects.new or ():
        if chain.error:
            yield f"a new chain has {_error(chain.error)}"
    if isinstance(effects, records.Created) and effects.ret:
        yield f"the call fails with {_error(effects.ret)}"
    if isinstance(effects, records.InodeCreated) and effects.error:
        yield f"the call fails with {_error(effects.error)}"


def _not_done(call: records.AnyCall, world: RecordedWorld) -> Iterator[str]:
    """These two calls return nothing, so only the chain's flag shows that they have failed."""
    deleted = {chain.id for chain in world.chains if chain.flags & ChainFlag.DELETED}
    if isinstance(call, records.ChainRename) and call.chain in deleted:
        yield f"chain {call.chain} stays deleted"
    if isinstance(call, records.ChainDelete) and call.chain not in deleted:
        yield f"chain {call.chain} is not deleted"


def _error(number: int) -> str:
    return f"error {number} {name_of(number, Error).upper()}" if number in set(Error) else f"error {number}"


def _returned(effects: records.Changes) -> Iterator[str]:
    if isinstance(effects, records.Found):
        yield "finds nothing" if effects.ret is None else f"finds chain {effects.ret}"
        if effects.key_next is not UNSET:
            yield f"key_next {effects.key_next}"
        if effects.cache is not UNSET:
            yield f"cache {effects.cache}"
    if isinstance(effects, records.Created) and effects.chain is not UNSET:
        yield f"creates chain {effects.chain}"
    if isinstance(effects, records.InodeCreated) and effects.cluster:
        yield f"creates inode {effects.ip} on chain {effects.cluster.focus}"
    if isinstance(effects, records.Filled):
        yield f"fills the id with the byte {effects.byte}"
    if (parent := getattr(effects, "parent", UNSET)) is not UNSET:
        yield "empties the parent's slot" if parent is None else f"puts chain {parent} in the parent's slot"


def _changed(effects: records.Changes) -> Iterator[str]:
    changes: dict[int, list[str]] = {}
    for number, field, value in effects.set or ():
        words = [field, "none"] if value is None else [field, str(value), *flag_names("chains", field, value)]
        if not (field == "error" and value):
            changes.setdefault(number, []).append(" ".join(words))
    for number, runs in effects.data or ():
        changes.setdefault(number, []).append("no data" if runs is None else "data")
    for number, fields in changes.items():
        yield f"chain {number} now has {', '.join(fields)}"
