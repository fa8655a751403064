"""Refuse the methods of a design whose calls return before their bodies have run."""

import inspect
from collections.abc import Callable
from typing import Any, Final

ITERATED: Final = ("leaks", "vote", "disk")
"""The machine iterates over the results of these methods, so they may be generators."""
FINISHED_ON_RETURN: Final = ("lock", "lock_shared", "modify", "unlock", "rollback", "resync")
"""The other methods may return a task that goes on, such as the main loop of a node."""
USUAL_RESULTS: Final = (type(None), bytes, tuple)
REQUIREMENT: Final = (
    "must finish its work before it returns, so it cannot be async or a generator; "
    "write a plain function that runs the event loop, for example with loop.run_until_complete"
)


def require_plain(function: object, name: str) -> None:
    """Raise TypeError if the definition of a function shows the mistake."""
    is_generator = inspect.isgeneratorfunction(function) and name not in ITERATED
    if is_generator or inspect.iscoroutinefunction(function) or inspect.isasyncgenfunction(function):
        raise TypeError(f"{name} {REQUIREMENT}")


def call_plain[Result](function: Callable[..., Result], name: str, *arguments: object) -> Result:
    """Call a function. Raise TypeError if its result shows the mistake, which a wrapper hides until then."""
    __tracebackhide__ = True  # for pytest
    result = function(*arguments)
    if not isinstance(result, USUAL_RESULTS) and _is_unfinished(result, name):
        if inspect.iscoroutine(result):
            result.close()  # or Python would also warn of it
        raise TypeError(f"{name} {REQUIREMENT}")
    return result


def _is_unfinished(result: Any, name: str) -> bool:  # noqa: ANN401 - whatever a design returns
    if inspect.isgenerator(result):
        return name not in ITERATED
    if hasattr(type(result), "add_done_callback"):  # a future of asyncio or of a thread pool
        return name in FINISHED_ON_RETURN and not result.done()
    return inspect.isawaitable(result) or inspect.isasyncgen(result)
