"""The rules: which steps can be taken in a state.

Every argument comes from a short list. Hypothesis draws from these lists, and both searches enumerate them.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import product
from typing import Final, NamedTuple, cast

from hammer2_cluster.reference import NodeState
from hammer2_proofs.original.interleavings.subject import BALLAST, MOVED, Feature, Lock, Observation, Step, Target
from hammer2_spec.vocabulary import EMBEDDED_BYTES

Choices = dict[str, Sequence[object]]
"""The values that each argument of a rule may take. The simplest value comes first."""

WRITES: Final = (
    "modify",
    "create",
    "delete",
    "rename",
    "overwrite",
    "soft_write",
    "touch",
    "snapshot",
    "move",
    "change",
    "delete_snapshot",
    "soft_save",
    "fill",
)
FAULTS: Final = ("fail", "restart", "cut", "disk_error")
REPORTED_ERRORS: Final = ("read error", "write error")
DISK_ERRORS: Final = (*REPORTED_ERRORS, "corruption")
ACCESSES_BEFORE_AN_ERROR: Final = range(12)
"""A change of an entry takes about six reads at each master, and its commit about ten writes and syncs."""
MESSAGES_BEFORE_A_CUT: Final = (None, *range(40))
"""A write of the file takes about 20 messages at each master."""
SIZES: Final = (None, 0, 1, 65, 300, EMBEDDED_BYTES)
ENTRIES_AT_ONCE: Final = (1, 2, 9)
"""Nine entries do not fit into an inode's block table, so they need an indirect block."""
MOST_ENTRIES_BESIDE_BALLAST: Final = 12


class Limits(NamedTuple):
    """The part of a run's bounds that is still open."""

    clients: int
    features: frozenset[Feature]
    may_write: bool
    may_fail: bool
    phases: tuple[str, ...] = ()


def enabled_rules(seen: Observation, limits: Limits) -> dict[str, Choices]:
    """Return the rules that have a choice for each of their arguments."""
    features = limits.features
    busy_clients = [lock.client for lock in seen.locks]
    idle_clients = [client for client in range(limits.clients) if client not in busy_clients]
    exclusive = [lock for lock in seen.held_locks if not lock.shared]
    directories = [lock for lock in exclusive if lock.target is Target.DIRECTORY]
    halfway = [False, True] if Feature.HALF_COPIES in features else [False]
    running_nodes = seen.nodes_in(NodeState.IN_SYNC, NodeState.OUT_OF_SYNC, NodeState.RESYNCING)

    rules: dict[str, Choices] = {
        "fail": {"node": running_nodes, "during": [None, *limits.phases]},
        "lock": {"client": idle_clients, "shared": [False, True] if Feature.SHARED_LOCKS in features else [False]},
        "modify": {"client": [lock.client for lock in exclusive if lock.target is Target.FILE]},
        "reconnect": {"node": seen.nodes_in(NodeState.FAILED)},
        "resync": {"node": seen.lagging_nodes, "halfway": halfway},
        "unlock": {"client": busy_clients},
    }
    if Feature.SIZES in features:
        rules["modify"]["size"] = SIZES
    if Feature.ENTRIES in features:
        with_entries = [lock.client for lock in directories if lock.content != ()]
        rules["lock_directory"] = rules["lock"]
        rules["create"] = {"client": [lock.client for lock in directories], "entries": ENTRIES_AT_ONCE}
        rules["delete"] = {"client": with_entries, "entries": ENTRIES_AT_ONCE}
        rules["rename"] = {"client": [lock.client for lock in directories if _has_a_named_entry(lock)]}
        if Feature.OPERATIONS in features:
            rules["move"] = {**rules["rename"], "by": ("rename", "create")}
        if Feature.DISK_ERRORS in features:
            rules["overwrite"] = rules["rename"]
        if Feature.BALLAST in features:
            _limit_to_the_free_space(rules, seen, directories)
    if Feature.OPERATIONS in features:
        rules["lock_directory"] = rules["lock"]
        rules["inspect"] = {"client": [lock.client for lock in seen.held_locks if lock.target is Target.FILE]}
        rules["touch"] = {"client": rules["modify"]["client"]}
        rules["snapshot"] = {"client": [lock.client for lock in directories]}
    if Feature.SNAPSHOT_DELETIONS in features and len(seen.locks) == 1 and any(node.snapshots for node in seen.nodes):
        rules["delete_snapshot"] = {"client": [lock.client for lock in directories]}  # it locks every node
    if Feature.TREES in features:
        rules["lock_directory"] = rules["lock"]
        rules.pop("snapshot", None)
        for lock in directories:
            rules["change"] = {"client": [lock.client], "change": lock.changes}
    if Feature.READ_ONLY in features:
        rules["lock_read_only"] = {"client": idle_clients}
        rules["read_entries"] = {"client": idle_clients[:1] if Feature.ENTRIES in features else []}
        rules["dawdle"] = {"client": [lock.client for lock in exclusive if any(node.may_lag for node in seen.nodes)]}
    if Feature.CUTS in features:
        rules["cut"] = {"node": running_nodes, "after": MESSAGES_BEFORE_A_CUT}
    if Feature.DISK_ERRORS in features:
        kinds = REPORTED_ERRORS if Feature.TREES in features else DISK_ERRORS  # a change can switch off a check code
        rules["disk_error"] = {"node": range(len(seen.nodes)), "kind": kinds, "after": ACCESSES_BEFORE_AN_ERROR}
        rules["disk_error"]["paused"] = [False, True]
    if seen.has_bad_sectors:
        rules["repair_sectors"] = {}
    if Feature.ROLLBACK in features:
        rules["rollback"] = {"client": [lock.client for lock in exclusive]}
    if Feature.SOFT_WRITES in features:  # idle clients are alike
        rules["soft_write"] = {"client": idle_clients[:1], "node": seen.soft_masters}
        rules["merge"] = {**rules["soft_write"], "halfway": halfway}
        rules["soft_write"]["from_memory"] = [False, True]
    if Feature.SOFT_SAVES in features:
        rules["soft_save"] = {"client": idle_clients, "node": seen.soft_masters}
    if Feature.RESTART in features and running_nodes:
        rules["restart"] = {}

    used_up = (() if limits.may_write else WRITES) + (() if limits.may_fail else FAULTS)
    return {rule: choices for rule, choices in rules.items() if rule not in used_up and all(choices.values())}


def _limit_to_the_free_space(rules: dict[str, Choices], seen: Observation, directories: Sequence[Lock]) -> None:
    """Enable ``fill``, but no write that might not fit. Only a copy beside an older version can then lack space."""
    masters = [seen.nodes[number] for number in seen.masters if seen.nodes[number].state is NodeState.IN_SYNC]
    versions = [lock.content for lock in directories]
    for node in masters:
        versions += [node.contents[Target.DIRECTORY], *(kept[Target.DIRECTORY] for _, kept in node.snapshots)]
    entries = {
        entry for version in cast("list[tuple[tuple[bytes, bytes], ...] | None]", versions) for entry in version or ()
    }
    if len(entries) > MOST_ENTRIES_BESIDE_BALLAST:
        del rules["create"]
    elif all(name != BALLAST for name, _ in entries):
        rules["fill"] = {"client": [lock.client for lock in directories]}


def _has_a_named_entry(directory: Lock) -> bool:
    if directory.content is None:  # the subject does not show it
        return True
    return any(not name.startswith(MOVED) for name, _ in cast("Sequence[tuple[bytes, bytes]]", directory.content))


def is_enabled(step: Step, rules: Mapping[str, Choices]) -> bool:
    """Return whether a step is one of ``enabled_steps``, without listing those."""
    if step.rule not in rules or [*rules[step.rule]] != [name for name, _ in step.arguments]:
        return False
    return all(value in rules[step.rule][name] for name, value in step.arguments)


def enabled_steps(seen: Observation, limits: Limits) -> Iterator[Step]:
    """Yield each enabled rule with each combination of its arguments."""
    for rule, choices in enabled_rules(seen, limits).items():
        for values in product(*choices.values()):
            yield Step(rule, tuple(zip(choices, values, strict=True)))
