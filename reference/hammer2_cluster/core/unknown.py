"""The third result of a read. A lookup returns its value, None if that is absent, or an ``Unknown``.

No number of attempts tells a passing error from a lost block. So an unknown result must stop each decision that lasts,
such as to remove, free, move, admit, merge or adopt something. It has no attributes and no truth value, so a caller
that forgets it does not pass the type checker.
"""

from collections.abc import Awaitable, Callable
from typing import Final, NoReturn

from hammer2_cluster.core.errors import DamagedError


class Unknown:
    """Something could not be read. Subclasses tell how much was."""

    __slots__ = ()

    def __bool__(self) -> NoReturn:
        raise TypeError("the result is unknown, and so neither present nor absent")


UNKNOWN: Final = Unknown()


def known[Value](result: Value | Unknown, what: str) -> Value:
    """Return a result that is present or absent. Raises DamagedError with the name of an unknown one."""
    if isinstance(result, Unknown):
        raise DamagedError(f"{what} cannot be read")
    return result


async def read_twice[*Arguments, Result](
    read: Callable[[*Arguments], Awaitable[Result]], *arguments: *Arguments
) -> Result:
    """Repeat a read whose result is unknown. This only lets a call succeed sooner, and no guarantee rests on it."""
    result = await read(*arguments)
    return await read(*arguments) if isinstance(result, Unknown) else result
