"""Look for a linearization by a short depth-first search, which settles most correct histories of few clients.

It can only confirm. Where it gives up, the beam search decides, at several times the cost for each operation.

The search walks through the events, and places a mutation only when it meets the completion of an operation that is
still pending. It tries that operation first and then the other pending ones, and backtracks if none fits. Forgetting
old choices or running out of credit can miss a linearization, but cannot invent one.
"""

from collections import deque
from collections.abc import Sequence
from typing import Final

from hammer2_oracle.history.budget import Budget
from hammer2_oracle.history.model import Operation, Value, as_text

EFFORT: Final = 300
"""The most moves that can be saved up for one obstacle. Each completion that is passed earns MOVES."""
MOVES: Final = 10
PENDING_LIMIT: Final = 64
REMEMBERED: Final = 4096


def has_witness(operations: Sequence[Operation], initial: Value, budget: Budget) -> bool:
    """Tell whether a linearization was found. Each operation must be certain or mutate. Raise LimitReached."""
    # An event is an operation's number for its invocation, and the complement ~number for its completion.
    moments = {member.start: number for number, member in enumerate(operations)}
    moments |= {member.end: ~number for number, member in enumerate(operations) if member.outcome != "info"}
    events = [moments[number] for number in sorted(moments)]
    kinds = [member.outcome if member.outcome == "mismatch" else member.f for member in operations]

    def observes(number: int, state: Value) -> bool:
        """Tell whether an operation changes nothing and fits the state, so that it can be placed at once."""
        if kinds[number] == "read":
            return operations[number].value == state
        return kinds[number] == "mismatch" and operations[number].expected != state

    # A configuration is the next event, the value, and the operations that have begun but are not placed.
    seen: set[tuple[int, Value, tuple[int, ...]]] = set()
    choices: deque[tuple[int, Value, tuple[int, ...], int]] = deque(maxlen=REMEMBERED)
    pending: tuple[int, ...] = ()
    position = 0
    state = initial
    first_untried = 0
    furthest = 0
    credit = EFFORT
    while position < len(events):
        event = events[position]
        if event >= 0 or ~event not in pending:
            if event >= 0 and not observes(event, state):
                pending = (event, *pending)
            if len(pending) > PENDING_LIMIT:
                return False
            position += 1
            continue
        if position > furthest:
            furthest = position
            credit = min(EFFORT, credit + MOVES)
            if len(seen) > REMEMBERED:
                seen.clear()
        credit -= 1
        if credit < 0:
            return False
        budget.spend(2)
        for next_untried, number in enumerate((~event, *pending)[first_untried:], first_untried + 1):
            kind = kinds[number]
            operation = operations[number]
            if kind in {"read", "mismatch"} or (kind == "cas" and operation.expected != state):
                continue
            after = as_text(state) + as_text(operation.value) if kind == "append" else operation.value
            still_pending = tuple([other for other in pending if other != number and not observes(other, after)])
            if (position, after, still_pending) not in seen:
                seen.add((position, after, still_pending))
                choices.append((position, state, pending, next_untried))
                state = after
                pending = still_pending
                first_untried = 0
                break
        else:
            if not choices:
                return False
            position, state, pending, first_untried = choices.pop()
    return True
