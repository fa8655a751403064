"""Generate histories of a simulated store, for tests and benchmarks.

An operation takes three turns of its client: invocation, execution and completion. It takes effect atomically in the
second, which makes the history linearizable. As in Jepsen, a client continues as a new process after a timeout, because
its old operation may still take effect.
"""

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
    rng = random.Random(seed)  # noqa: S311 - not a secret
    history = History()
    unused_numbers = count(clients)
    versions: dict[str, list[Value]] = {f"k{key}": [None] for key in range(keys)}
    processes = list(range(clients))
    results: dict[int, tuple[str, Value] | None] = {}
    delayed: list[Operation] = []

    def new_value() -> Value:
        number = rng.randrange(values) if values else next(unused_numbers)
        return f"<{number}>" if "append" in functions else number

    def execute(operation: Operation) -> tuple[str, Value]:
        past = versions[operation.key]
        value = rng.choice(past[-2 * clients :]) if rng.random() < stale else past[-1]
        if operation.f == "cas" and value != operation.expected:
            return "mismatch", None
        if operation.f != "read":
            past.append(as_text(value) + as_text(operation.value) if operation.f == "append" else operation.value)
        return "ok", value

    while results or len(history.operations) < operations:
        client = rng.randrange(clients)
        process = processes[client]
        if delayed and rng.random() < 0.05:
            execute(delayed.pop(rng.randrange(len(delayed))))
        if client not in results:
            if len(history.operations) < operations:
                function = rng.choice(functions)
                key = f"k{rng.randrange(keys)}"
                expected = new_value() if values else versions[key][-1]
                history.invoke(process, function, key, (expected, new_value()) if function == "cas" else new_value())
                results[client] = None
        elif result := results.pop(client):
            history.complete(process, *result)
            if result[0] == "info":
                processes[client] = next(unused_numbers)
        elif rng.random() < timeouts:
            results[client] = "info", None
            if rng.random() < 0.7:
                delayed.append(history.pending(process))
        else:
            results[client] = execute(history.pending(process))
    return history
