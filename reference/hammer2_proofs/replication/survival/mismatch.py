"""Describe a state of ``hammer2_models.replication.protocol``, and the fields in which its abstract form differs.

This only explains a failed refinement proof; ``relation`` defines when two states correspond. Throughout, ``m`` is the
setup, ``s`` the state of the detailed protocol, and ``p`` that of the abstract one. The
detailed state packs tids and sets of writes into integers, so they are unpacked first.
"""

from collections.abc import Iterator, Sequence

from hammer2_models.replication import survival as abstract
from hammer2_models.replication.protocol.state import (
    Client,
    Node,
    Phase,
    Setup,
    State,
    Sync,
    epoch_of,
    holds_reply,
    records_of,
    replacement,
    sequence_of,
    syncing,
)
from hammer2_proofs.replication.survival.notation import shown
from hammer2_proofs.replication.survival.relation import writes_in


def _tid(tid: int) -> abstract.Tid:
    return abstract.Tid(abstract.Epoch(epoch_of(tid)), sequence_of(tid))


def _writes(m: Setup, content: int) -> frozenset[abstract.Write]:
    return frozenset(map(abstract.Write, writes_in(m, content)))


def _shown_field(m: Setup, field: str, value: int) -> str:
    if field.endswith("tid"):
        return shown(_tid(value))
    if field.endswith("content") or field in ("earlier_records", "known"):
        return shown(_writes(m, value))
    if field in ("replies", "cut"):
        return shown(frozenset(c for c in range(len(m.views)) if value >> c & 1))
    names = {"phase": Phase, "sync": Sync}.get(field, ())
    return next((constant.name for constant in names if constant == value), str(value))


def described(m: Setup, s: State) -> Iterator[str]:
    """Yield the fields of a state that differ from their defaults."""
    groups: dict[str, Sequence[Node | Client]] = {"node": s.nodes, "client": s.clients}
    for name, records in groups.items():
        for index, record in enumerate(records):
            fields = {
                field: value for field, value in record._asdict().items() if value != record._field_defaults[field]
            }
            parts = (f"{field} {_shown_field(m, field, value)}" for field, value in fields.items())
            yield f"    {name} {index}: {', '.join(parts) or 'defaults'}"
    yield f"    known {_shown_field(m, 'known', s.known)}, begun {s.begun}"


def _counterparts(m: Setup, s: State, p: abstract.State) -> Iterator[tuple[str, object, object]]:
    """Yield each field of the abstract protocol that must have an equal in the protocol, with that equal."""

    def version(tid: int, content: int) -> abstract.Version:
        return abstract.Version(_tid(tid), _writes(m, content))

    for n, (master, node) in enumerate(zip(p.masters, s.nodes, strict=False)):
        yield f"master {n}: promised", master.promised, node.promised
        yield f"master {n}: blank", master.blank, node.blank
        yield f"master {n}: disk", master.disk, version(node.durable_tid, node.durable_content)
        yield f"master {n}: memory", master.memory, version(node.volatile_tid, node.volatile_content)
        yield f"master {n}: record", master.record, _writes(m, replacement(m, node.media_lost))
        yield f"master {n}: records", master.records, _writes(m, records_of(m, node))
        if syncing(node):
            yield f"master {n}: incoming", master.incoming, version(node.snapshot_tid, node.snapshot_content)
    for c, (abstract_client, client) in enumerate(zip(p.clients, s.clients, strict=False)):
        if client.phase == Phase.IDLE:
            continue
        yield f"client {c}: phase", abstract.Phase(abstract_client.phase).name, Phase(client.phase).name
        yield f"client {c}: epoch", abstract_client.epoch, client.epoch
        if client.phase != Phase.READY:
            yield (
                f"client {c}: votes",
                abstract_client.votes,
                frozenset(n for n in range(m.masters) if holds_reply(s.nodes[n], c)),
            )
        if client.phase == Phase.ELECT:
            yield f"client {c}: prior", abstract_client.prior, version(client.prior_tid, client.content)
            yield (
                f"client {c}: later is not empty",
                bool(abstract_client.later),
                bool(abstract_client.later) and client.stale_promise,
            )
        else:
            yield f"client {c}: version", abstract_client.version, version(client.tid, client.content)
            yield f"client {c}: prior", abstract_client.prior, version(client.prior_tid, client.prior_content)
    yield "known", p.known, p.known | _writes(m, s.known)


def differences(m: Setup, s: State, p: abstract.State) -> Iterator[str]:
    """Yield a line for each field in which a state differs from its counterpart in the abstract protocol."""
    for field, abstract_value, concrete_value in _counterparts(m, s, p):
        if abstract_value != concrete_value:
            yield f"    {field} is {shown(concrete_value)}, but {shown(abstract_value)} in the abstract protocol"
