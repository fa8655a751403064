"""The state that each operation must leave alone, and the invariants that every operation keeps.

These clauses read all objects, and tell an operation's own assignments from the effects of the chain layer. A
postcondition can do neither, so only ``conform`` evaluates them. Its tests run the reference as a port.
"""

from collections.abc import Callable, Collection, Mapping
from typing import Any, Final, NamedTuple

from hammer2_spec import cluster_rules as rules
from hammer2_spec import quorum_rules
from hammer2_spec.breach import (
    Breach,
    Holds,
    Stage,
    all_hold,
    chain_text,
    equal,
    error_text,
    flags_text,
    same_slots,
    set_text,
)
from hammer2_spec.cluster_rules import ChainView, ClusterView, RunnerView, chains_of, members_of, owner_of
from hammer2_spec.effects.entry import Old
from hammer2_spec.effects.lock_order import waits
from hammer2_spec.effects.marks import failed_chains
from hammer2_spec.effects.verdicts import (
    focus_text,
    has_a_permitted_focus,
    has_the_flags_of_a_vote,
    has_true_synced_flags,
)
from hammer2_spec.vocabulary import CLUSTER_ZFLAGS, ChainFlag, ClusterFlag, PfsType


class Frame(NamedTuple):
    """The changes that an operation may make. Any may take and release references, and log messages."""

    of_cluster: Collection[str] = ()
    """The fields of its cluster."""
    of_parent: Collection[str] = ()
    of_chains: Collection[str] = ()
    """The fields of chains that it may assign itself, besides the error and the flag of a failed write."""
    calls: Collection[str] = ()
    """Those of GUARDED_CALLS, and ``lock`` if it may wait for one."""
    others: Collection[str] = ()
    """``marks`` and ``inodes``."""

    @property
    def is_a_write(self) -> bool:
        """Whether the operation changes a disk."""
        return bool(self.others)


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
    "create": Frame(
        [*_MEMBERS, "nchains"], _MEMBERS, calls=["modify", "create", "delete", "setflush"], others=["marks"]
    ),
    "rename": Frame(_MEMBERS, _MEMBERS, calls=["modify", "rename", "setflush"], others=["marks"]),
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


class Change(NamedTuple):
    """The two values of a field."""

    before: Any
    after: Any

    def forbidden(self, subject: str, text: Callable[[Any], str] = str) -> Breach:
        """Describe a change that the operation may not make."""
        return Breach(Stage.CALLS, subject, text(self.after), f"{text(self.before)}: this call must not change it")


class Observed(NamedTuple):
    """All that one call has changed."""

    on: RunnerView
    frame: Frame
    cluster: ClusterView | None
    cparent: ClusterView | None
    old: Old
    writable: Mapping[ClusterView, Collection[int]]
    """The writable slots of each argument at the start."""
    clusters: Mapping[ClusterView, Mapping[str, Change]]
    """The changed fields of each earlier cluster. Of a freed one, only ``refs`` counts."""
    new_clusters: Collection[ClusterView]
    chains: Mapping[ChainView, Mapping[str, Change]]
    """The fields that the operation has assigned itself."""
    flagged: Collection[ChainView]
    """The chains to which it has given CHAIN_DAMAGED, which counts as no assignment."""
    others: Mapping[str, Change]

    @property
    def arguments(self) -> list[ClusterView]:
        """The given clusters that still exist."""
        return [cluster for cluster in self.old.entry.before if cluster.refs]

    def name_of(self, cluster: ClusterView) -> str:
        """Return the name of an argument, or else the cluster's number."""
        return {self.cparent: "cparent", self.cluster: "cluster"}.get(cluster, f"cluster {cluster.id}")


def every_cluster_is_well_formed(call: Observed) -> Holds:
    """The focus is NULL or a member, the slots from `nchains` on are empty, and there is no access without a focus."""
    changed = [cluster for cluster, fields in call.clusters.items() if fields.keys() - {"refs"}]
    for cluster in (*changed, *call.new_clusters):
        name = call.name_of(cluster)
        if not rules.slots_beyond_nchains_are_empty(cluster):
            return Breach(Stage.CALLS, f"`nchains` of {name}", cluster.nchains, "greater than each occupied slot")
        if not rules.the_focus_is_none_or_a_member(cluster):
            return Breach(Stage.RESULT, f"the focus of {name}", focus_text(cluster), "NULL or a member")
        if not rules.access_needs_a_focus(cluster):
            found = flags_text(cluster.flags & quorum_rules.ACCESS)
            return Breach(Stage.RESULT, f"the access of {name}", found, "0, because it has no focus")
    return True


def a_new_cluster_inherits_no_flag(call: Observed) -> Holds:
    """It has none beyond LOCKED and those of its verdict."""
    for cluster in call.new_clusters:
        if others := cluster.flags & ~(CLUSTER_ZFLAGS | ClusterFlag.LOCKED):
            return Breach(Stage.RESULT, f"{flags_text(others)} of the new cluster {cluster.id}", "set", "clear")
    return True


_TEXTS: Final[dict[str, Callable[[Any], str]]] = {
    "pmp": lambda pfs: "NULL" if pfs is None else f"PFS {pfs.id}",
    "focus": chain_text,
    "error": error_text,
    "slots": lambda chains: f"[{', '.join(map(chain_text, chains))}]",
    "lock": lambda is_locked: "LOCKED" if is_locked else "not LOCKED",
    "verdict flags": flags_text,
    "other flags": flags_text,
}


def only_the_permitted_fields_of_clusters_change(call: Observed) -> Holds:
    """The manual lists the fields of each argument that an operation may change. No other cluster changes at all."""
    permitted = {call.cluster: call.frame.of_cluster, call.cparent: call.frame.of_parent}
    for cluster, fields in call.clusters.items():
        for field, change in fields.items():
            if field not in permitted.get(cluster, ()):
                return change.forbidden(f"`{field}` of {call.name_of(cluster)}", _TEXTS.get(field, str))
    return True


def _may_get_an_error(call: Observed, chain: ChainView) -> bool:
    marked = [
        _members_before(call, cluster).get(slot)
        for cluster in call.old.entry.before
        for slot in rules.marked_slots(call.on.semantics, cluster)
    ]
    return "marks" in call.frame.others and chain in marked


def only_the_permitted_fields_of_chains_are_assigned(call: Observed) -> Holds:
    """The manual lists them for each operation, and a write assigns them only in the chains that it may write.

    All other fields change only through the chain layer. No operation clears an error, but a write may give one to a
    member on a marked node.
    """
    targets = _written_chains(call) if call.frame.is_a_write else _members_before(call, call.cluster).values()
    for chain, fields in call.chains.items():
        for field, change in fields.items():
            is_permitted = chain in targets and field in call.frame.of_chains
            if field == "error":
                is_permitted = chain.error != 0 and (is_permitted or _may_get_an_error(call, chain))
            if not is_permitted:
                return forbidden_assignment(chain, field, change)
    return True


def forbidden_assignment(chain: ChainView, field: str, change: Change) -> Breach:
    """Describe an assignment to a chain that only the chain layer may make."""
    texts: dict[str, Callable[[Any], str]] = {
        "flags": lambda flags: flags_text(flags, ChainFlag),
        "error": error_text,
        "data": lambda data: "NULL" if data is None else "edited" if data is change.after else "unchanged",
    }
    return change.forbidden(f"`{field}` of {chain_text(chain)}", texts.get(field, str))


def only_an_element_whose_write_has_failed_is_flagged(call: Observed) -> Holds:
    """CHAIN_DAMAGED is for a chain that a write has left with an error or unfilled. In a PFS it is needless."""
    failed = [*failed_chains(call.old), *(chain for chain, fields in call.chains.items() if "error" in fields)]
    if "error" in call.frame.of_chains:  # modsync
        failed += [chain for chain in _written_chains(call) if chain.data is None]
    for chain in call.flagged:
        if chain not in (*failed, *map(owner_of, failed)):
            subject = f"CHAIN_DAMAGED in the flags of {chain_text(chain)}"
            return Breach(Stage.MARKS, subject, "set", "clear, because no write to it has failed")
    return True


def only_a_write_changes_marks_or_inodes(call: Observed) -> Holds:
    """A snapshot does not change its source, so it marks no node."""
    subjects = {"marks": "the list of the marks of each PFS", "inodes": "the list of the flags of each inode"}
    return all_hold(
        change.forbidden(subjects[name]) for name, change in call.others.items() if name not in call.frame.others
    )


def no_call_of_another_kind_is_made(call: Observed) -> Holds:
    """The manual lists the calls of each operation. Any may also take references, release locks, and log messages.

    An operation that may not wait for a lock must not take one that it has released: another client could get between.
    """
    for logged in call.old.entry.calls(*GUARDED_CALLS):
        if logged.name not in call.frame.calls:
            return Breach(Stage.CALLS, f"a call of the kind `{logged.name}`", "made", "left out")
    if "lock" in call.frame.calls:
        return True
    for awaited, _ in waits(call.old):
        return Breach(Stage.CALLS, f"chain_lock of {chain_text(awaited)}", "called", "left out")
    return True


def _members_before(call: Observed, cluster: ClusterView | None) -> Mapping[int, ChainView]:
    return {} if cluster is None else call.old.entry.before[cluster].members


def _writable_in_all(call: Observed) -> set[int]:
    return set.intersection(*map(set, call.writable.values()))


def _written_chains(call: Observed) -> list[ChainView]:
    """Return the chains that a write may change: those that it inserts, or else the writable members."""
    if "create" in call.frame.calls or "inode_create" in call.frame.calls:
        return [
            creation.result for creation in call.old.entry.calls("create", "inode_create") if not creation.has_failed
        ]
    return [chain for slot, chain in _members_before(call, call.cluster).items() if slot in _writable_in_all(call)]


def _parents_to_modify(call: Observed) -> list[ChainView]:
    if call.cparent is None or not call.on.semantics.modified_parents:
        return []
    return [_members_before(call, call.cparent)[slot] for slot in call.writable[call.cparent]]


def only_writable_members_are_written(call: Observed) -> Holds:
    """The slot must be writable in all arguments at the call. This also holds for the calls that undo a write.

    An insertion modifies only its parent, in the slots that are writable there (F52).
    """
    writable = _writable_in_all(call)
    places = [call.cparent.array[slot] for slot in writable] if call.cparent else []
    permitted = [*_written_chains(call), *places]
    is_an_insertion = "create" in call.frame.calls or "rename" in call.frame.calls
    for logged in call.old.entry.calls(*_WRITES):
        if logged.target not in (
            _parents_to_modify(call) if is_an_insertion and logged.name == "modify" else permitted
        ):
            target = chain_text(logged.target.chain if logged.name == "create" else logged.target)
            allowed = f"left out, because the call may write only its own element in the slots {set_text(writable)}"
            return Breach(Stage.CALLS, f"`{logged.name}` on {target}", "called", allowed)
    return True


def each_slot_keeps_its_element(call: Observed) -> Holds:
    """A parent may move to another block of its directory, and only a scan moves on or fills an empty slot."""
    for cluster in call.arguments:
        before = _members_before(call, cluster)
        is_scanned = cluster is not call.cparent and "search" in call.frame.calls
        if is_scanned:
            continue
        for slot, chain in members_of(cluster).items():
            if slot not in before or owner_of(chain) is not owner_of(before[slot]):
                return Change(before.get(slot), chain).forbidden(f"slot {slot} of {call.name_of(cluster)}", chain_text)
    return True


def each_slot_stays_on_its_node(call: Observed) -> Holds:
    """A slot has the same node in the arguments and in a new cluster."""
    nodes = {slot: chain.hmp for slot, chain in _members_before(call, call.cparent or call.cluster).items()}
    for cluster in (*call.arguments, *call.new_clusters):
        for slot, chain in members_of(cluster).items():
            if nodes.get(slot, chain.hmp) != chain.hmp:
                return Breach(
                    Stage.CALLS, f"the node in slot {slot} of {call.name_of(cluster)}", chain.hmp, nodes[slot]
                )
    return True


def _has_lost_its_soft_masters(call: Observed, cluster: ClusterView) -> bool:
    soft = {
        slot for slot in _members_before(call, cluster) if quorum_rules.type_in(cluster, slot) == PfsType.SOFT_MASTER
    }
    return bool(soft) and soft.isdisjoint(members_of(cluster))


def no_other_member_takes_over_from_a_failed_soft_master(call: Observed) -> Holds:
    """All members leave a cluster with its last soft master, because they lack its writes (F50)."""
    if not call.on.semantics.no_soft_fallback:
        return True
    for cluster in call.arguments:
        if _has_lost_its_soft_masters(call, cluster) and chains_of(cluster):
            return same_slots(call.name_of(cluster), members_of(cluster), (), lambda: ", without a soft master")
    return True


def a_write_removes_no_sound_member_that_it_does_not_concern(call: Observed) -> Holds:
    """A slave or a stale master stays, unless its node is marked. A parent stays while its child is writable."""
    concerned = {slot for slots in call.writable.values() for slot in slots}
    if call.cluster is not None:
        concerned -= set(quorum_rules.writable_slots(call.on, call.cluster))
    for cluster in call.arguments:
        may_leave = {*concerned, *rules.marked_slots(call.on.semantics, cluster)}
        for slot, chain in _members_before(call, cluster).items():
            has_left = slot not in members_of(cluster) and not _has_lost_its_soft_masters(call, cluster)
            if has_left and not chain.error and slot not in may_leave:
                return Breach(Stage.MARKS, f"slot {slot} of {call.name_of(cluster)}", "NULL", chain_text(chain))
    return True


def an_unlock_leaves_no_verdict(call: Observed) -> Holds:
    """A cluster that loses LOCKED and still has members has no focus, no access, and neither MSYNCED nor SSYNCED."""
    unlocked = [cluster for cluster in call.arguments if _was_unlocked(call, cluster)]
    return all_hold(_has_no_verdict(call.name_of(cluster), cluster) for cluster in unlocked)


def _has_no_verdict(name: str, cluster: ClusterView) -> Holds:
    flags = cluster.flags & CLUSTER_ZFLAGS
    has_no_focus = equal(Stage.VERDICT, f"{name}.focus", cluster.focus, None, chain_text)
    return has_no_focus and equal(Stage.VERDICT, f"the verdict in {name}.flags", flags, 0, flags_text)


def _was_unlocked(call: Observed, cluster: ClusterView) -> bool:
    return "lock" in call.clusters[cluster] and not rules.is_locked(cluster) and bool(chains_of(cluster))


def _has_a_true_verdict(call: Observed, cluster: ClusterView) -> Holds:
    name = call.name_of(cluster)
    if not cluster.flags & quorum_rules.ACCESS:
        is_refused = cluster.error != 0 or not rules.is_locked(cluster)
        return is_refused or Breach(Stage.RESULT, f"{name}.error", 0, "an error, because it is locked without access")
    has_the_flags = has_the_flags_of_a_vote(call.on, name, cluster)
    follows = quorum_rules.focus_slot_of(cluster)
    return has_the_flags and has_a_permitted_focus(call.on, name, cluster, [follows])


def a_changed_verdict_is_true(call: Observed) -> Holds:
    """An argument whose members, focus or flags have changed has the verdict of a vote, or is refused."""
    changed = [
        cluster
        for cluster in call.arguments
        if call.clusters[cluster].keys() - {"error"} and not call.old.entry.before[cluster].still_describes(cluster)
    ]
    return all_hold(_has_a_true_verdict(call, cluster) for cluster in changed if not _was_unlocked(call, cluster))


def a_refusal_claims_no_failed_member_to_be_in_sync(call: Observed) -> Holds:
    """A cluster that loses its access keeps MSYNCED and SSYNCED only if a vote would set them."""
    refused = [cluster for cluster in call.arguments if cluster.error and "verdict flags" in call.clusters[cluster]]
    return not call.on.semantics.marked_nodes or all_hold(
        has_true_synced_flags(call.on, call.name_of(cluster), cluster) for cluster in refused
    )


def rules_of(frame: Frame) -> list[Callable[[Observed], Holds]]:
    """Return the clauses of this module that apply to an operation."""
    of_a_write = [only_writable_members_are_written, no_other_member_takes_over_from_a_failed_soft_master]
    if "marks" in frame.others:
        of_a_write.append(a_write_removes_no_sound_member_that_it_does_not_concern)
    return [
        only_the_permitted_fields_of_clusters_change,
        only_the_permitted_fields_of_chains_are_assigned,
        no_call_of_another_kind_is_made,
        only_a_write_changes_marks_or_inodes,
        each_slot_keeps_its_element,
        each_slot_stays_on_its_node,
        *(of_a_write if frame.is_a_write else ()),
        only_an_element_whose_write_has_failed_is_flagged,
        an_unlock_leaves_no_verdict,
        a_changed_verdict_is_true,
        a_refusal_claims_no_failed_member_to_be_in_sync,
        every_cluster_is_well_formed,
        a_new_cluster_inherits_no_flag,
    ]
