"""Generate histories of a simulated store, for tests and benchmarks."""

import random
from collections.abc import Sequence
from itertools import count

from hammer2_oracle.history.model import History, Operation, Value, as_text


def simulate(
    seed: int,
    operations: int,
    clients: int = 5,
    functions: Sequence[str] = ("read", "write", "cas"),
    *,
    values: int | None = 5,
    keys: int = 1,
    timeouts: float = 0.0,
    stale: float = 0.0,
) -> History:
    """Run random clients. The history is linearizable if ``stale`` is 0.

    Args:
        seed: decides all choices.
        operations: the number of invocations.
        clients: the number of concurrent clients.
        functions: the operations to draw from.
        values: the number of distinct values, or None to make each unique.
        keys: the number of keys.
        timeouts: the share of operations that time out. They take effect in time, late or never.
        stale: the share of operations that act on an old value.
    """
    draw, history, fresh = random.Random(seed), History(), count(clients)  # noqa: S311 - not a secret
    versions: dict[str, list[Value]] = {f"k{key}": [None] for key in range(keys)}
    processes = list(range(clients))
    results: dict[int, tuple[str, Value] | None] = {}
    delayed: list[Operation] = []

    def new_value() -> Value:
        number = draw.randrange(values) if values else next(fresh)
        return f"<{number}>" if "append" in functions else number

    def execute(operation: Operation) -> tuple[str, Value]:
        past = versions[operation.key]
        value = draw.choice(past[-2 * clients :]) if draw.random() < stale else past[-1]
        if operation.f == "cas" and value != operation.expected:
            return "mismatch", None
        if operation.f != "read":
            past.append(as_text(value) + as_text(operation.value) if operation.f == "append" else operation.value)
        return "ok", value

    while results or len(history.operations) < operations:
        client = draw.randrange(clients)
        process = processes[client]
        if delayed and draw.random() < 0.05:
            execute(delayed.pop(draw.randrange(len(delayed))))
        if client not in results:
            if len(history.operations) < operations:
                f = draw.choice(functions)
                key = f"k{draw.randrange(keys)}"
                expected = new_value() if values else versions[key][-1]
                history.invoke(process, f, key, (expected, new_value()) if f == "cas" else new_value())
                results[client] = None
        elif result := results.pop(client):
            history.complete(process, *result)
            if result[0] == "info":
                processes[client] = next(fresh)
        elif draw.random() < timeouts:
            results[client] = "info", None
            if draw.random() < 0.7:
                delayed.append(history.pending(process))
        else:
            results[client] = execute(history.pending(process))
    return history
