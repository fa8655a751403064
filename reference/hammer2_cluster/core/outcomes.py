"""Exceptions for calls that crash the original."""


class Fatal(Exception):
    """The original would crash here. The message is the outcome as written in recorded traces."""


class KernelAssert(Fatal):
    """A failed KKASSERT, identified by its line in the original."""

    def __init__(self, line: str) -> None:
        super().__init__(f"kkassert:{line}")
        self.line = line


class KernelPanic(Fatal):
    """A call of panic()."""

    def __init__(self, reason: str) -> None:
        super().__init__(f"panic:{reason}")
        self.reason = reason


class NullDereference(Fatal):
    """A NULL pointer dereference."""

    def __init__(self) -> None:
        super().__init__("fault")


def kkassert(condition: object, line: str) -> None:
    """Raise KernelAssert for the given line (such as ``L233``) unless the condition holds."""
    if not condition:
        raise KernelAssert(line)


def deref[T](pointer: T | None) -> T:
    """Return the pointer, or raise NullDereference if it is NULL."""
    if pointer is None:
        raise NullDereference
    return pointer
