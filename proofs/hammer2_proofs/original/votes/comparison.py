"""Random situations, in which the real operations must keep the properties and do as their outlines do."""

from collections.abc import Iterator, Sequence
from itertools import islice
from random import Random
from typing import NamedTuple, TypeVar

from hammer2_proofs.original.votes.description import described
from hammer2_proofs.original.votes.outlines import OUTLINES
from hammer2_proofs.original.votes.replay import observable, replay
from hammer2_spec.original.votes.properties import OPERATIONS, PROPERTIES
from hammer2_spec.original.votes.situation import Call, Member, Node, Roster, Situation
from hammer2_spec.original.votes.terms import DECIDED, SEARCHES, access_through, is_counted, is_possible
from hammer2_spec.vocabulary import MAXCLUSTER, PfsType

Choice = TypeVar("Choice")

OPERATION_OF = {call: name for name, calls in OPERATIONS.items() for call in calls}
OUTLINE = "The real operation does as its outline does."
NO_EXCEPTION = "The real operation raises no exception."


class Failure(NamedTuple):
    """A broken rule, and the run that breaks it."""

    rule: str
    run: str


class _Draw:
    """The random choices of one situation. Most nodes are masters that agree, or else few calls would be served."""

    def __init__(self, random: Random, call: Call) -> None:
        self._random = random
        self._call = call
        self._unusual = random.choice((0.03, 0.1, 0.25))
        self._element = random.choice((None, 1, 2, 2) if call in SEARCHES else (0, 1, 2))

    def _mostly(self, usual: Choice, *others: Choice) -> Choice:
        return self._random.choice(others) if self._random.random() < self._unusual else usual

    def _member(self) -> Member:
        late = self._mostly(False, True)
        return Member(
            late or self._mostly(True, False), late, self._mostly(5, 4, 6), 0 if late else self._mostly(0, 0, 1)
        )

    def _node(self) -> Node:
        call = self._call
        element = self._mostly(self._element, *([None] if call in SEARCHES else []), 3, 3, 4)
        return Node(
            self._member(),
            self._member(),
            modified=self._random.random() < 0.5,
            arrives=self._mostly(True, False),
            disconnects=call not in (Call.LOAD, Call.COMPARE) and self._mostly(False, False, True),
            fails=call not in (Call.LOCK, Call.MODIFY) and self._mostly(False, True),
            element=0 if call == Call.LOCK else element,
            tid=self._mostly(7, 6, 8),
            error=0 if call in (Call.MODSYNC, Call.SNAPSHOT) else self._mostly(0, 0, 1, 2),
        )

    def situation(self) -> Situation:
        """Return a situation, which may be an impossible one."""
        random = self._random
        size = random.choice((*range(1, MAXCLUSTER + 1), 3, 5, MAXCLUSTER))
        usual = random.choice([PfsType.MASTER] * 8 + [PfsType.SOFT_MASTER, PfsType.SUPROOT])
        others = (PfsType.SLAVE, PfsType.MASTER, *PfsType)
        types = tuple(self._mostly(usual, *others) for _ in range(size))
        masters = types.count(PfsType.MASTER)
        roster = Roster(types, None if set(types) == {PfsType.SUPROOT} else self._mostly(masters, masters + 1))
        nodes = tuple(self._node() for _ in range(size))
        prompt = [i for i, node in enumerate(nodes) if node.member.held and not node.member.late]
        focus = self._mostly(random.choice(prompt), None) if prompt else None
        is_lost = focus is None and self._call in (Call.MODSYNC, Call.LOAD)
        access = access_through(usual if focus is None else types[focus])
        flags = [self._mostly(access, *DECIDED) for _ in range(3)]
        return Situation(self._call, roster, nodes, focus, self._mostly(5, 4, None) if is_lost else None, *flags)


def situations(seed: int) -> Iterator[Situation]:
    """Yield possible situations without end, for each call in turn."""
    random = Random(seed)  # noqa: S311 - not a secret
    while True:
        for call in Call:
            situation = _Draw(random, call).situation()
            if is_counted(situation.roster) and is_possible(situation):
                yield situation


def broken_rule(situation: Situation) -> str:
    """Run the real operation, and return the first rule that it breaks, or the empty string."""
    operation = OPERATION_OF[Call(situation.call)]
    try:
        result = replay(situation)
    except Exception:  # noqa: BLE001 - a wrong operation can raise anything
        return NO_EXCEPTION
    for prop in PROPERTIES:
        if prop.second is None and operation in prop.operations and not prop.holds(situation, result):
            return prop.sentence
    return "" if result == observable(OUTLINES[operation](situation)) else OUTLINE


def failure_in(situation: Situation) -> Failure | None:
    """Return the failure of a situation, with as few nodes as still break the same rule."""
    rule = broken_rule(situation)
    if not rule:
        return None
    while smaller := next((each for each in _smaller(situation) if broken_rule(each) == rule), None):
        situation = smaller
    lines = [described(situation)]
    if rule == OUTLINE:
        lines.append(described(situation, OUTLINES[OPERATION_OF[Call(situation.call)]]).splitlines()[-1])
    return Failure(rule, "\n".join(lines))


def first_failure(runs: int, seed: int) -> Failure | None:
    """Return the first failure in so many random situations."""
    return next(filter(None, map(failure_in, islice(situations(seed), runs))), None)


def _smaller(situation: Situation) -> Iterator[Situation]:
    """Yield the possible situations with one node fewer."""
    types, nmasters = situation.roster
    for i in range(len(types)) if len(types) > 1 else ():
        focus = situation.focus
        if focus is not None and focus >= i:
            focus = None if focus == i else focus - 1
        for count in (nmasters,) if nmasters is None else (nmasters - 1, nmasters):
            roster = Roster(_without(types, i), count)
            smaller = situation._replace(roster=roster, nodes=_without(situation.nodes, i), focus=focus)
            if is_counted(roster) and is_possible(smaller):
                yield smaller


def _without(items: Sequence[Choice], i: int) -> tuple[Choice, ...]:
    return *items[:i], *items[i + 1 :]
