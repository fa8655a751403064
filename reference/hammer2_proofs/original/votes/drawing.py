"""Random situations. Each begins with nodes that all agree, and some of them then deviate.

The number of those is mostly near the most that a majority can spare, because that is where votes go wrong.
"""

from collections.abc import Callable, Iterator
from random import Random
from typing import Final

from hammer2_models.votes.situation import Call, Member, Node, Roster, Situation
from hammer2_models.votes.terms import (
    ACCESS,
    ALONE,
    DECIDED,
    REPLICAS,
    SEARCHES,
    SOFT,
    WITH_A_LOST_FOCUS,
    WITH_TWO_CLUSTERS,
    access_through,
    is_possible,
)
from hammer2_spec.vocabulary import MAXCLUSTER, ClusterFlag, PfsType

_ERROR_FREE: Final = Member(held=True, late=False, tid=5, error=0)
_OTHER_MEMBERS: Final = (
    _ERROR_FREE._replace(held=False),
    _ERROR_FREE._replace(late=True),
    _ERROR_FREE._replace(late=True),
    _ERROR_FREE._replace(late=True, tid=4),
    _ERROR_FREE._replace(late=True, held=False),
    _ERROR_FREE._replace(late=True, error=2),
    _ERROR_FREE._replace(tid=4),
    _ERROR_FREE._replace(tid=6),
    _ERROR_FREE._replace(error=1),
)
_SIZES: Final = (1, 2, 3, 3, 4, 5, 5, 6, 7, 7, MAXCLUSTER, MAXCLUSTER)
_RARELY: Final = 0.15

Deviation = Callable[[Node], Node]


def _deviations(random: Random, call: Call) -> list[Deviation]:
    """Return the ways in which a node can deviate in this call."""
    ways: list[Deviation] = [
        lambda node: node._replace(member=random.choice(_OTHER_MEMBERS)),
        lambda node: node._replace(member=_ERROR_FREE._replace(late=True), arrives=random.random() < 0.5),
        lambda node: node._replace(arrives=False),
    ]
    if call in WITH_TWO_CLUSTERS:
        ways.append(lambda node: node._replace(other=random.choice(_OTHER_MEMBERS)))
    if call in (Call.LOAD, Call.COMPARE, Call.CACHE):
        ways.append(lambda node: node._replace(modified=not node.modified))
    if call not in (Call.LOAD, Call.COMPARE):
        ways.append(lambda node: node._replace(disconnects=True))
    if call not in (Call.LOCK, Call.MODIFY, Call.LOAD, Call.COMPARE):
        ways.append(lambda node: node._replace(fails=True))
    if call not in (Call.MODSYNC, Call.SNAPSHOT, Call.LOAD):
        ways.append(lambda node: node._replace(error=random.choice((1, 2))))
    if call in (Call.LOCK, *SEARCHES, Call.PARENT, Call.PARENT_OF_A_ROOT, Call.CREATE, Call.NARROW, Call.CACHE):
        ways.append(lambda node: node._replace(tid=random.choice((6, 8))))
    if call in (*SEARCHES, Call.PARENT, Call.PARENT_OF_A_ROOT, Call.COMPARE, Call.CACHE):
        elements = (3, 4, None) if call in (*SEARCHES, Call.CACHE) else (3, 4)
        ways += [lambda node: node._replace(element=random.choice(elements))] * 2
    return ways


def _roster(random: Random) -> Roster:
    size = random.choice(_SIZES)
    usual = random.choice(ALONE) if random.random() < _RARELY else PfsType.MASTER
    types: list[int] = [usual] * size
    for _ in range(random.choice((0, 0, 0, 1, 1, 2, 3))):
        types[random.randrange(size)] = random.choice((PfsType.SLAVE,) * 6 + (PfsType.MASTER, *ALONE, *PfsType))
    masters = types.count(PfsType.MASTER) + (random.random() < _RARELY)
    return Roster(tuple(types), None if set(types) == {PfsType.SUPROOT} else masters)


def _nodes(random: Random, call: Call, size: int) -> tuple[Node, ...]:
    elements = (None, 1, 2, 2) if call in SEARCHES else (0, 1, 2)
    element = 0 if call in (Call.LOCK, Call.NARROW) else random.choice(elements)
    is_modified = random.random() < (_RARELY if call == Call.CACHE else 0.5)
    usual = Node(_ERROR_FREE, _ERROR_FREE, is_modified, True, False, False, element, tid=7, error=0)
    nodes = [usual] * size
    ways = _deviations(random, call)
    spare = (size - 1) // 2
    for _ in range(random.choice((1, 1, 2, 2, 3))):
        chosen = random.choices(ways, k=random.choice((1, 1, 2)))
        for i in random.sample(range(size), min(size, random.choice((1, 2, spare, spare, spare + 1)))):
            nodes[i] = random.choice(chosen)(nodes[i])
    return tuple(nodes)


def _with_caches(random: Random) -> Situation:
    """Return an element that is narrowed to one member. Most other nodes are caches."""
    size = random.choice(_SIZES)
    retained = random.randrange(size)
    types = [random.choice((PfsType.CACHE, PfsType.CACHE, PfsType.NONE)) for _ in range(size)]
    types[retained] = PfsType.SOFT_SLAVE
    nodes = _nodes(random, Call.CACHE, size)
    nodes = tuple(node._replace(member=_ERROR_FREE._replace(held=i == retained)) for i, node in enumerate(nodes))
    return Situation(Call.CACHE, Roster(tuple(types), 0), nodes, retained, None, *[ClusterFlag.RDSOFT] * 3)


def _flags(random: Random, usual_access: int) -> int:
    access = random.choice(DECIDED) if random.random() < _RARELY / 2 else usual_access
    return access | sum(flag for flag in ClusterFlag if not flag & ACCESS and random.random() < 0.5)


def _situation(random: Random, call: Call) -> Situation:
    """Return a situation, which may be an impossible one."""
    if call == Call.CACHE:
        return _with_caches(random)
    roster = _roster(random)
    nodes = _nodes(random, call, len(roster.types))
    prompt = [i for i, node in enumerate(nodes) if node.member.held and not node.member.late]
    alone = [i for i in prompt if roster.types[i] in ALONE]
    candidates = prompt if random.random() < _RARELY else alone or prompt
    focus = random.choice(candidates) if candidates else None
    access = 0 if focus is None else access_through(roster.types[focus])
    flags, other_flags, granted = (_flags(random, access) for _ in range(3))
    error = int(random.random() < _RARELY)
    lost_tid = None
    if random.random() < _RARELY:
        focus, lost_tid = None, random.choice((5, 5, 4, None)) if error or call in WITH_A_LOST_FOCUS else None
    return Situation(call, roster, nodes, focus, lost_tid, flags, other_flags, granted, error)


def any_marks(random: Random, situation: Situation) -> set[int]:
    """Return the nodes that earlier calls have marked.

    No outline covers a marked node below a super-root, which has no mark itself, or a marked focus of modsync.
    """
    if situation.call == Call.PARENT_OF_A_ROOT:
        return set()
    nodes = [i for i, pfs_type in enumerate(situation.roster.types) if pfs_type in (*REPLICAS, *SOFT)]
    if situation.call == Call.MODSYNC:
        nodes = [i for i in nodes if i != situation.focus]
    return set(random.sample(nodes, min(len(nodes), random.choice((0, 0, 1, 1, 1, 2, len(nodes) // 2)))))


def situations(seed: int) -> Iterator[Situation]:
    """Yield possible situations without end, for each call in turn."""
    random = Random(seed)  # noqa: S311 - not a secret
    while True:
        yield from filter(is_possible, (_situation(random, call) for call in Call))
