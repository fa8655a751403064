"""Describe how a call has ended, and where the reference's answer to the same case differs."""

from collections.abc import Iterator
from itertools import groupby
from typing import Any, Final, cast

from msgspec import UNSET

from hammer2_cluster.core.outcomes import deref
from hammer2_cluster.original.objects import Chain, Cluster
from hammer2_oracle.conform.operation.answers import drawn_arguments
from hammer2_oracle.conform.operation.by_contracts.performance import Performance
from hammer2_oracle.conform.operation.notices import RETURNS_AN_ERROR, name_of, predicted
from hammer2_oracle.conform.port.messages import AskedCall, Delivered, Done, IoDone
from hammer2_oracle.operations.kind import in_json
from hammer2_oracle.operations.picture import draw_with_ancestors
from hammer2_oracle.operations.recorded import unpack
from hammer2_spec.breach import chain_text, error_text, flags_text, set_text, slot_text
from hammer2_spec.effects.entry import Call
from hammer2_spec.effects.frames import GUARDED_CALLS
from hammer2_spec.effects.verdicts import focus_text
from hammer2_spec.vocabulary import CHAIN_DAMAGED

_OF_ONE_NODE: Final = tuple(name for name in GUARDED_CALLS if name not in ("inode_repoint", "vsetisdirty", "callback"))


def ending(performance: Performance, done: Done) -> Iterator[str]:
    """Describe a reply that the clauses have judged."""
    notices = performance.below.notices
    result = done.result if notices.returned is None else notices.returned
    if result is not UNSET:
        yield f"it returns {in_json(result)}"
    reads = iter(performance.below.reads)
    for said in notices.after_the_call:
        if isinstance(said, IoDone) and (read := next(reads, None)):
            outcome = f"fails with the injected error {error_text(read.error)}" if read.error else "succeeds"
            yield f"then: the read of {chain_text(read.chain)} in slot {read.lbase} {outcome}"
        else:
            yield f"then: {in_json(said)}"
    for number, (change, earlier) in performance.edits.items():
        if change.data and earlier:
            yield f"it changes these bytes of chain {number}: {_changed_ranges(earlier, deref(unpack(change.data)))}"
    if performance.observed:
        earlier_lines = drawn_arguments(performance.case.question)
        clusters = {name: cluster for name, cluster in _clusters(performance).items() if cluster.refs}
        lines = draw_with_ancestors(clusters)
        yield from (f"afterwards, {line}" for line in lines if line not in earlier_lines)


def _changed_ranges(earlier: bytearray, now: bytearray) -> str:
    offsets = range(min(len(earlier), len(now)))
    runs = [[*run] for differs, run in groupby(offsets, lambda offset: earlier[offset] != now[offset]) if differs]
    return ", ".join(f"{run[0]:#x}-{run[-1]:#x}" for run in runs)


def _clusters(performance: Performance) -> dict[str, Cluster]:
    """Return the arguments and the result by name, and any other new cluster."""
    named = {"cparent": performance.cparent, "cluster": performance.cluster}
    result = performance.result
    for part in result if isinstance(result, tuple) else [result]:
        if isinstance(part, Cluster) and part not in named.values():
            named["result.cluster" if isinstance(result, tuple) else "result"] = part
    for number, cluster in performance.below.model.clusters.items():
        if number >= performance.case.question.world.next_cluster and cluster not in named.values():
            named[f"the new cluster {number}"] = cluster
    return {name: cluster for name, cluster in named.items() if cluster is not None}


# ---- the reference's answer


def differences(of_the_port: Performance, of_the_reference: Performance) -> Iterator[str]:
    """Name each part of the reference's answer that the port has otherwise."""
    own, other = _answer(of_the_port), _answer(of_the_reference)
    if after_the_call := of_the_port.below.notices.after_the_call:
        own |= _later_events(after_the_call)
        other |= _later_events(predicted(of_the_reference.case, of_the_reference.below.on.semantics).after_the_call)
    for subject, value in other.items():
        if own.get(subject, value) != value:
            yield f"{subject}: {value} (the port: {own[subject]})"


def _answer(performance: Performance) -> dict[str, str]:
    """The numbers of new objects may differ, so describe those by slot and node."""
    model, calls = performance.below.model, performance.below.log.calls
    answer = dict(_result(performance.case.question.op, performance.result))
    for kind in _OF_ONE_NODE:
        nodes = {_node_of(call, performance) for call in calls if call.name == kind}
        answer[f"the nodes with a call of the kind `{kind}`"] = set_text(nodes)
    if blocks := [call.target for call in calls if call.name in ("callback", "io_getblk")]:
        answer["the first source"] = slot_text(blocks[0].chain and blocks[0].lbase)
    answer["the marked nodes"] = set_text(model.pfs.behind if model.pfs else ())
    answer["the chains with CHAIN_DAMAGED"] = set_text(each.id for each in model.chains if each.flags & CHAIN_DAMAGED)
    for name, cluster in _clusters(performance).items():
        answer[f"{name}.refs"] = str(cluster.refs)
        if cluster.refs:
            answer[f"the occupied slots of {name}"] = set_text(slot for slot, _ in cluster.members())
            answer[f"{name}.focus"] = focus_text(cluster)
            answer[f"{name}.error"] = error_text(cluster.error)
            answer[f"{name}.flags"] = flags_text(cluster.flags)
            answer[f"{name}.pmp"] = "NULL" if cluster.pmp is None else f"PFS {cluster.pmp.id}"
            answer |= {f"{name}.{field}": str(getattr(cluster, field)) for field in ("nchains", "ddflag")}
    return answer


def _node_of(call: Call, performance: Performance) -> int:
    if call.name in ("search", "create"):  # the slot may be empty by now, but has the number of its node
        return deref(performance.cparent).array.index(call.target)
    chain = call.target.chain if call.name == "io_getblk" else call.target
    return cast("int", call.target if call.name == "inode_create" else chain.hmp)


def _result(op: str, result: Any) -> Iterator[tuple[str, str]]:  # noqa: ANN401 - that of any operation
    def text(value: object) -> str:
        if isinstance(value, Cluster):
            return "a cluster"
        return chain_text(value) if value is None or isinstance(value, Chain) else str(value)

    if op in RETURNS_AN_ERROR or op == "snapshot":
        yield "the returned error", error_text(result)
    elif isinstance(result, tuple):
        names = ("error", "cluster") if op == "create" else ("cluster", "key_next")
        yield from ((f"result.{name}", text(part)) for name, part in zip(names, result, strict=True))
    elif op != "load_async":
        yield "result", text(result)


def _later_events(messages: list[AskedCall]) -> dict[str, str]:
    deliveries = [said for said in messages if isinstance(said, Delivered)]
    texts = [f"error {error_text(said.error)}" if said.error else f"chain {said.chain}" for said in deliveries]
    return {
        "the number of further reads": str(sum(name_of(said) == "io_getblk" for said in messages)),
        "the delivery": ", ".join(texts) or "none",
    }
