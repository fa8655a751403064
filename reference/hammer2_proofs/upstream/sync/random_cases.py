"""Random cases beyond the explored bounds: 8 nodes, deep trees, full queues, and faults mixed with disturbances.

A case is an input for the resynchronization thread of one node, the *own* node. The nodes' trees are versions from one
random sequence of file operations, so that they resemble real replicas. A *fault* is present from the start, such as a
stale or damaged node. A *disturbance* happens during the run, at a numbered request or change of the thread. The seed
alone determines a case.
"""

from random import Random
from typing import Final, Literal

from hammer2_models.upstream.sync.definitions import chains, intact
from hammer2_models.upstream.sync.runs import DATA, DIRENT, QUEUE, Case, Event, Path, Tree
from hammer2_models.upstream.vote.constants import EIO, INODE, MASTER, SLAVE, SOFT_MASTER, SOFT_SLAVE, TOP
from hammer2_proofs.upstream.sync.evaluation import at_once
from hammer2_proofs.upstream.sync.worlds import damaged, stamped, with_limit
from hammer2_spec.vocabulary import MAXCLUSTER

OPERATIONS: Final = {"inode": 8, "embedded": 2, "block": 8, "blocks": 1, "entry": 6, "remove": 4}
"""The operations of the file system, with their weights."""
OTHER_SLOTS: Final = ((SLAVE,), (SLAVE,), (), (SLAVE, SLAVE), (SLAVE, SOFT_SLAVE), (SOFT_MASTER,))
FIRST_BRANCH: Final = 2**20
"""The tids of operations that reached only one node begin here."""
FIRST_WRITE: Final = 2**24
"""The tids of writes during the run begin here."""
WRITES_PER_REQUEST: Final = 2**12


def numbered_case(seed: int) -> Case:
    """Draw a cluster with up to six disturbances."""
    random = Random(seed)  # noqa: S311 - not a secret
    case = random_cluster(random)
    for _ in range(random.randrange(7)):
        case = with_disturbance(case, random)
    return with_storage(case, random)


def with_storage(case: Case, random: Random) -> Case:
    """Draw whether the own node has a disk, and how its creates fail."""
    return case._replace(on_disk=random.random() < 0.25, halfway=random.random() < 0.25)


def random_cluster(random: Random) -> Case:
    """Draw a file system's past, and nodes that are behind it, damaged, missing or on a branch of their own."""
    masters = random.choice((1, 1, 2, 3, 3, random.randint(4, MAXCLUSTER)))
    types = (
        *random.choice(OTHER_SLOTS if masters > 1 else [slot for slot in OTHER_SLOTS if slot]),
        *[MASTER] * masters,
    )
    types = types[:MAXCLUSTER]
    own = random.choice([slot for slot, kind in enumerate(types) if kind != MASTER or masters > 1])
    versions = [Tree(tid=1, attr=1)]
    for tid in range(2, random.randint(4, 16)):
        versions.append(_after_operation(versions[-1], tid, random))
    fault_rate = random.choice((0, 0.1, 0.3))
    nodes: list[Tree | None] = []
    for slot in range(len(types)):
        tree = random.choice(versions) if slot == own or random.random() < fault_rate else versions[-1]
        if random.random() < fault_rate / 2:
            tree = _after_operation(tree, FIRST_BRANCH + slot, random)
        if random.random() < fault_rate:
            tree = damaged(tree, random.choice([path for path, chain in chains(tree).items() if chain.bytes]))
        nodes.append(None if slot != own and random.random() < fault_rate / 3 else tree)
    case = at_once(Case(types.count(MASTER), types, own, tuple(nodes), (), passes=3, indirect=random.random() < 0.7))
    if random.random() < 0.5:
        turns = [tuple(random.choices((0, 1, 2, QUEUE), k=len(types))) for _ in range(random.randrange(6))]
        case = case._replace(turns=(*turns, (1,) * len(types)))
    return with_limit(case)


def with_disturbance(case: Case, random: Random) -> Case:
    """Add a refusal, a signal, a flush, a failing scan, a write or steady writes."""
    request = random.randrange(random.choice((6, 24)))
    events = [*case.events]
    match random.choice(("refusal", "refusal", "signal", "flush", "failure", "write", "write", "steady writes")):
        case "refusal":
            case = case._replace(refuse=(*case.refuse, request))
        case "signal":
            events.append(Event(random.choice(("stop", "freeze", "remaster")), request))
        case "flush":
            events.append(Event("flush", request))
        case "failure":
            events.append(Event("fail", request, (random.randrange(len(case.types)),), random.randrange(4), EIO))
        case "write":
            events += _write(case, request, random)
        case _:
            for number in range(request % 3, 24, random.randint(3, 6)):
                events += _write(case, number, random)
    return with_limit(case._replace(events=tuple(sorted(events, key=lambda event: event.request))))


def _write(case: Case, request: int, random: Random) -> list[Event]:
    """Create a file, or rewrite or remove a chain. The nodes get it at once or one by one, flushed or not."""
    tid = FIRST_WRITE + WRITES_PER_REQUEST * request + len(case.events)
    tree = intact(random.choice([root for root in case.nodes if root]))
    path = random.choice([*chains(tree)])
    if path:
        chain = random.choice((None, stamped(chains(tree)[path], None, tid)))
    else:
        path = (tid,)
        chain = Tree(INODE, tid, tid=tid, embedded=tid)
    kind: Literal["write", "deliver"] = random.choice(("write", "deliver"))
    first, *others = random.sample(range(len(case.types)), len(case.types))
    miss_rate, longest_delay = random.choice((0, 0, 0.3)), random.choice((0, 3))
    arrivals = {request: [first]}
    for slot in others:
        if random.random() >= miss_rate:
            arrivals.setdefault(request + random.randint(0, longest_delay), []).append(slot)
    events = []
    for number, slots in arrivals.items():
        events.append(Event(kind, number, tuple(slots), path=path[:-1], key=path[-1], tid=tid, chain=chain))
        if kind == "deliver":
            events.append(Event("flush", number + random.randrange(4), tuple(slots)))
    return events


def _after_operation(tree: Tree, tid: int, random: Random) -> Tree:
    """Apply one operation of the file system to one of its inodes."""
    [operation] = random.choices([*OPERATIONS], [*OPERATIONS.values()])
    path = random.choice([path for path, chain in chains(tree).items() if chain.type == INODE])
    inode = chains(tree)[path]
    children = {child.key: child for child in inode.children}
    new: list[Tree] = []
    if operation == "inode":
        new = [Tree(INODE, tid + 1)]
    elif operation in ("block", "blocks"):
        numbers = [random.randrange(3)] if operation == "block" else range(QUEUE + 2)
        new = [Tree(DATA, (n + 1) << 32, 16, bytes=random.choice((1024, 2048)), value=tid) for n in numbers]
    elif operation == "entry":
        key = TOP if random.random() < 0.05 else TOP - random.randint(1, 4)
        new = [Tree(DIRENT, key, bytes=random.choice((0, 0, 1024)), name=tid, target=tid)]
    elif children:
        del children[random.choice([*children])]
    children |= {child.key: child for child in new}
    if operation == "embedded" and path:
        inode = inode._replace(embedded=tid, children=())
    else:
        inode = inode._replace(embedded=None, children=tuple(children[key] for key in sorted(children)))
    return stamped(_with(tree, path, inode), tree, tid)


def _with(tree: Tree, path: Path, chain: Tree) -> Tree:
    if not path:
        return chain
    return tree._replace(
        children=tuple(_with(child, path[1:], chain) if child.key == path[0] else child for child in tree.children)
    )
