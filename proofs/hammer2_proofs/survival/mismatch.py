"""Describe a state of ``hammer2_spec.protocol`` in the words of the page, and the fields in which the two differ."""

from collections.abc import Iterator, Sequence

from hammer2_proofs.survival.relation import writes_in
from hammer2_proofs.survival.small import shown
from hammer2_spec import survival as page
from hammer2_spec.protocol.state import (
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


def _tid(tid: int) -> page.Tid:
    return page.Tid(page.Epoch(epoch_of(tid)), sequence_of(tid))


def _writes(m: Setup, content: int) -> frozenset[page.Write]:
    return frozenset(map(page.Write, writes_in(m, content)))


def _shown_field(m: Setup, field: str, x: int) -> str:
    if field.endswith("tid"):
        return shown(_tid(x))
    if field.endswith("content") or field in ("earlier_records", "known"):
        return shown(_writes(m, x))
    if field in ("replies", "cut"):
        return shown(frozenset(c for c in range(len(m.views)) if x >> c & 1))
    names = {"phase": Phase, "sync": Sync}.get(field, ())
    return next((constant.name for constant in names if constant == x), str(x))


def described(m: Setup, s: State) -> Iterator[str]:
    """Yield the fields of a state that differ from their defaults."""
    groups: dict[str, Sequence[Node | Client]] = {"node": s.nodes, "client": s.clients}
    for name, records in groups.items():
        for k, record in enumerate(records):
            fields = {field: x for field, x in record._asdict().items() if x != record._field_defaults[field]}
            parts = (f"{field} {_shown_field(m, field, x)}" for field, x in fields.items())
            yield f"    {name} {k}: {', '.join(parts) or 'defaults'}"
    yield f"    known {_shown_field(m, 'known', s.known)}, begun {s.begun}"


def _counterparts(m: Setup, s: State, p: page.State) -> Iterator[tuple[str, object, object]]:
    """Yield each field of the page that must have an equal in the protocol, with that equal."""

    def version(tid: int, content: int) -> page.Version:
        return page.Version(_tid(tid), _writes(m, content))

    for n, (master, node) in enumerate(zip(p.masters, s.nodes, strict=False)):
        yield f"master {n}: promised", master.promised, node.promised
        yield f"master {n}: blank", master.blank, node.blank
        yield f"master {n}: disk", master.disk, version(node.durable_tid, node.durable_content)
        yield f"master {n}: memory", master.memory, version(node.volatile_tid, node.volatile_content)
        yield f"master {n}: record", master.record, _writes(m, replacement(m, node.media_lost))
        yield f"master {n}: records", master.records, _writes(m, records_of(m, node))
        if syncing(node):
            yield f"master {n}: incoming", master.incoming, version(node.snapshot_tid, node.snapshot_content)
    for c, (other, client) in enumerate(zip(p.clients, s.clients, strict=False)):
        if client.phase == Phase.IDLE:
            continue
        yield f"client {c}: phase", page.Phase(other.phase).name, Phase(client.phase).name
        yield f"client {c}: epoch", other.epoch, client.epoch
        if client.phase != Phase.READY:
            yield (
                f"client {c}: votes",
                other.votes,
                frozenset(n for n in range(m.masters) if holds_reply(s.nodes[n], c)),
            )
        if client.phase == Phase.ELECT:
            yield f"client {c}: prior", other.prior, version(client.prior_tid, client.content)
            yield f"client {c}: later is not empty", bool(other.later), bool(other.later) and client.stale_promise
        else:
            yield f"client {c}: version", other.version, version(client.tid, client.content)
            yield f"client {c}: prior", other.prior, version(client.prior_tid, client.prior_content)
    yield "known", p.known, p.known | _writes(m, s.known)


def differences(m: Setup, s: State, p: page.State) -> Iterator[str]:
    """Yield a line for each field in which a state differs from its counterpart on the page."""
    for field, on_the_page, in_the_protocol in _counterparts(m, s, p):
        if on_the_page != in_the_protocol:
            yield f"    {field} is {shown(in_the_protocol)}, but {shown(on_the_page)} on the page"
