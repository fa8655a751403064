"""The state that each operation must leave alone, and the invariants that every operation keeps.

These rules read all objects, and tell an operation's own assignments from the effects of the chain layer. A
postcondition can do neither, so only ``conform`` evaluates them. Its tests run the reference as a port.
"""

from collections.abc import Collection, Mapping
from typing import Final, NamedTuple

from hammer2_spec.original import cluster_rules as rules
from hammer2_spec.original import quorum_rules
from hammer2_spec.original.cluster_rules import ChainView, ClusterView, RunnerView, chains_of, members_of, owner_of
from hammer2_spec.original.effects.entry import Old
from hammer2_spec.original.effects.lock_order import waits
from hammer2_spec.original.effects.marks import failed_chains
from hammer2_spec.vocabulary import CLUSTER_ZFLAGS, ClusterFlag, PfsType


class Frame(NamedTuple):
    """The changes that an operation may make. Any may take and release references, and log messages."""

    of_cluster: Collection[str] = ()
    """The fields of its cluster."""
    of_parent: Collection[str] = ()
    of_chains: Collection[str] = ()
    """The fields of chains that it may assign itself."""
    calls: Collection[str] = ()
    """Those of GUARDED_CALLS, and ``lock`` if it may wait for one."""
    others: Collection[str] = ()
    """``marks`` and ``inodes``."""


_WRITES: Final = ("modify", "resize", "create", "rename", "delete", "flush")
_OF_INODES: Final = ("inode_repoint", "vsetisdirty")
GUARDED_CALLS: Final = (*_WRITES, *_OF_INODES, "inode_create", "search", "setflush", "io_getblk", "callback")
_VERDICT: Final = ("focus", "error", "verdict flags")
_MEMBERS: Final = (*_VERDICT, "slots")
_RELEASE: Final = ("refs", "lock", "focus", "verdict flags")

FRAMES: Final = {
    "set_chainflags": Frame(of_chains=["flags"]),
    "clr_chainflags": Frame(of_chains=["flags"]),
    "setflush": Frame(calls=["setflush"]),
    "setmethod_check": Frame(_VERDICT, of_chains=["methods"]),
    "ref": Frame(["refs"]),
    "drop": Frame(["refs"]),
    "resolve": Frame(_VERDICT),
    "lock": Frame([*_RELEASE, "error"], calls=["lock"]),
    "unlock": Frame(_RELEASE),
    "lookup_init": Frame(of_parent=["error"], calls=["lock"]),
    "lookup_done": Frame(of_parent=_RELEASE),
    "lookup": Frame(of_parent=_MEMBERS, calls=["lock", "search"]),
    "next": Frame([*_MEMBERS, "refs", "lock", "nchains", "ddflag"], _MEMBERS, calls=["lock", "search"]),
    "parent": Frame(_MEMBERS, calls=["lock"]),
    "modify": Frame(_MEMBERS, calls=["modify", "setflush"], others=["marks"]),
    "modify_ip": Frame(_MEMBERS, calls=["modify", "setflush", *_OF_INODES], others=["marks", "inodes"]),
    "modsync": Frame(_MEMBERS, of_chains=["data", "error"], calls=["setflush"], others=["marks"]),
    "resize": Frame(_MEMBERS, _MEMBERS, calls=["resize", "modify", "setflush"], others=["marks"]),
    "create": Frame([*_MEMBERS, "nchains"], _MEMBERS, calls=["create", "delete", "setflush"], others=["marks"]),
    "rename": Frame(_MEMBERS, _MEMBERS, calls=["rename", "setflush"], others=["marks"]),
    "delete": Frame(_MEMBERS, _MEMBERS, calls=["delete", "setflush"], others=["marks"]),
    "snapshot": Frame(
        _MEMBERS,
        of_chains=["data", "bflags", "mirror_tid"],
        calls=["lock", "inode_create", "modify", "delete", "setflush", "flush", *_OF_INODES],
        others=["inodes"],
    ),
    "load_async": Frame(calls=["io_getblk", "callback"]),
}
"""Any other operation changes nothing, and neither does a call with a NULL parent."""


def fields_of(cluster: ClusterView) -> dict[str, object]:
    """Return the fields that a frame names. The cache index is only a hint, and may have any value."""
    return {
        **{name: getattr(cluster, name) for name in ("pmp", "refs", "nchains", "ddflag", "focus", "error")},
        "slots": [item.chain for item in cluster.array],
        "lock": rules.is_locked(cluster),
        "verdict flags": cluster.flags & CLUSTER_ZFLAGS,
        "other flags": cluster.flags & ~(CLUSTER_ZFLAGS | ClusterFlag.LOCKED),
    }


class Observed(NamedTuple):
    """All that one call has changed."""

    on: RunnerView
    frame: Frame
    cluster: ClusterView | None
    cparent: ClusterView | None
    old: Old
    writable: Mapping[ClusterView, Collection[int]]
    """The writable slots of each argument at the start."""
    clusters: Mapping[ClusterView, set[str]]
    """The changed fields of each earlier cluster. Of a freed one, only ``refs`` counts."""
    new_clusters: Collection[ClusterView]
    chains: Mapping[ChainView, set[str]]
    """The fields that the operation has assigned itself."""
    flagged: Collection[ChainView]
    """The chains to which it has given CHAIN_DAMAGED, which counts as no assignment."""
    others: set[str]

    @property
    def arguments(self) -> list[ClusterView]:
        """The given clusters that still exist."""
        return [cluster for cluster in self.old.entry.before if cluster.refs]

    @property
    def is_a_write(self) -> bool:
        """Whether the operation changes a disk."""
        return bool(self.frame.others)


def every_cluster_is_well_formed(call: Observed) -> bool:
    """A new one has no flag beyond its lock and its verdict. In a cluster without a focus, no access is left."""
    invariants = rules.the_focus_is_none_or_a_member, rules.slots_beyond_nchains_are_empty, rules.access_needs_a_focus
    changed = [cluster for cluster, fields in call.clusters.items() if fields - {"refs"}]
    if any(fields_of(cluster)["other flags"] for cluster in call.new_clusters):
        return False
    return all(holds(cluster) for cluster in (*changed, *call.new_clusters) for holds in invariants)


def only_the_permitted_fields_of_clusters_change(call: Observed) -> bool:
    """A cluster that is no argument does not change at all."""
    permitted = {call.cluster: call.frame.of_cluster, call.cparent: call.frame.of_parent}
    return all(fields.issubset(permitted.get(cluster, ())) for cluster, fields in call.clusters.items())


def only_the_permitted_fields_of_chains_are_assigned(call: Observed) -> bool:
    """All others change only through the chain layer. No operation clears an error."""
    targets = _written_chains(call) if call.is_a_write else _members_before(call, call.cluster).values()
    for chain, fields in call.chains.items():
        if chain not in targets or not fields.issubset(call.frame.of_chains) or ("error" in fields and not chain.error):
            return False
    return True


def only_an_element_whose_write_has_failed_is_flagged(call: Observed) -> bool:
    """In a PFS the flag is needless, but harmless, because the node is marked too."""
    failed = [*failed_chains(call.old), *(chain for chain, fields in call.chains.items() if "error" in fields)]
    return set(call.flagged) <= {*failed, *map(owner_of, failed)}


def only_a_write_changes_marks_or_inodes(call: Observed) -> bool:
    """A snapshot does not change its source, so it marks no node."""
    return call.others.issubset(call.frame.others)


def no_call_of_another_kind_is_made(call: Observed) -> bool:
    """An operation that may not wait for a lock must not release one meanwhile: another client could get between."""
    made = {logged.name for logged in call.old.entry.calls(*GUARDED_CALLS)}
    return made.issubset(call.frame.calls) and ("lock" in call.frame.calls or not any(waits(call.old)))


def _members_before(call: Observed, cluster: ClusterView | None) -> Mapping[int, ChainView]:
    return {} if cluster is None else call.old.entry.before[cluster].members


def _writable_in_all(call: Observed) -> set[int]:
    return set.intersection(*map(set, call.writable.values()))


def _written_chains(call: Observed) -> list[ChainView]:
    """Return the chains that a write may change: those that it inserts, or else the writable members."""
    if "create" in call.frame.calls or "inode_create" in call.frame.calls:
        return [made.result for made in call.old.entry.calls("create", "inode_create") if not made.has_failed]
    return [chain for slot, chain in _members_before(call, call.cluster).items() if slot in _writable_in_all(call)]


def only_writable_members_are_written(call: Observed) -> bool:
    """This includes the members that leave, and the calls that undo a failed write."""
    if not call.is_a_write:
        return True
    places = [call.cparent.array[slot] for slot in _writable_in_all(call)] if call.cparent else []
    permitted = [*_written_chains(call), *places]
    return all(logged.target in permitted for logged in call.old.entry.calls(*_WRITES))


def each_slot_keeps_its_element(call: Observed) -> bool:
    """A parent may move to another block of its directory, and only a scan moves on. Each stays on its own node."""
    for cluster in call.arguments:
        if cluster is call.cparent or "search" not in call.frame.calls:
            before = _members_before(call, cluster)
            for slot, chain in members_of(cluster).items():
                if slot not in before or owner_of(chain) is not owner_of(before[slot]):
                    return False
    nodes = {slot: chain.hmp for slot, chain in _members_before(call, call.cparent or call.cluster).items()}
    clusters = *call.arguments, *call.new_clusters
    return all(nodes.get(slot, chain.hmp) == chain.hmp for each in clusters for slot, chain in members_of(each).items())


def _has_lost_its_soft_masters(call: Observed, cluster: ClusterView) -> bool:
    soft = {
        slot for slot in _members_before(call, cluster) if quorum_rules.type_in(cluster, slot) == PfsType.SOFT_MASTER
    }
    return bool(soft) and soft.isdisjoint(members_of(cluster))


def no_other_member_takes_over_from_a_failed_soft_master(call: Observed) -> bool:
    """With no_soft_fallback, all leave with the last one, because they lack its writes (finding F50)."""
    if not (call.is_a_write and call.on.semantics.no_soft_fallback):
        return True
    return not any(_has_lost_its_soft_masters(call, cluster) and chains_of(cluster) for cluster in call.arguments)


def a_write_removes_no_sound_member_that_it_does_not_concern(call: Observed) -> bool:
    """A slave or a stale master stays, so that the flags show it. A parent stays while its child does."""
    if not call.is_a_write or "inode_create" in call.frame.calls:
        return True
    concerned = {slot for slots in call.writable.values() for slot in slots}
    if call.cluster is not None:
        concerned -= set(quorum_rules.writable_slots(call.on, call.cluster))
    for cluster in call.arguments:
        may_leave = {*concerned, *rules.marked_slots(call.on.semantics, cluster)}
        sound = {slot for slot, chain in _members_before(call, cluster).items() if not chain.error}
        if sound - may_leave - members_of(cluster).keys() and not _has_lost_its_soft_masters(call, cluster):
            return False
    return True


def a_changed_verdict_is_true(call: Observed) -> bool:
    """It is that of a vote, or a refusal. An unlock leaves none of its flags."""
    for cluster in call.arguments:
        fields = call.clusters[cluster]
        if "lock" in fields and not rules.is_locked(cluster) and chains_of(cluster):
            is_true = cluster.focus is None and not cluster.flags & CLUSTER_ZFLAGS
        elif call.old.entry.before[cluster].still_describes(cluster) or fields <= {"error"}:
            continue
        elif not rules.can_be_read(cluster) and not rules.can_be_written(cluster):
            is_true = cluster.error != 0 or not rules.is_locked(cluster)
        else:
            is_true = any(quorum_rules.is_resolved(call.on, cluster, slot) for slot in members_of(cluster))
        if not is_true:
            return False
    return True


def a_refusal_claims_no_failed_member_to_be_in_sync(call: Observed) -> bool:
    """With marked_nodes, a cluster that loses its access keeps MSYNCED and SSYNCED only if they are still true."""
    refused = [cluster for cluster in call.arguments if cluster.error and "verdict flags" in call.clusters[cluster]]
    return not call.on.semantics.marked_nodes or not any(
        cluster.flags & CLUSTER_ZFLAGS & ~quorum_rules.specified_verdict(call.on, cluster).flags for cluster in refused
    )


RULES: Final = (
    every_cluster_is_well_formed,
    only_the_permitted_fields_of_clusters_change,
    only_the_permitted_fields_of_chains_are_assigned,
    only_an_element_whose_write_has_failed_is_flagged,
    only_a_write_changes_marks_or_inodes,
    no_call_of_another_kind_is_made,
    only_writable_members_are_written,
    each_slot_keeps_its_element,
    no_other_member_takes_over_from_a_failed_soft_master,
    a_write_removes_no_sound_member_that_it_does_not_concern,
    a_changed_verdict_is_true,
    a_refusal_claims_no_failed_member_to_be_in_sync,
)
