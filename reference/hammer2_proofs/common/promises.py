"""The guarantees of a running cluster, and the error with which a checker reports a broken one."""

from typing import NamedTuple


class Violation(AssertionError):
    """The cluster broke a guarantee."""


def require(condition: object, message: str) -> None:
    """Raise Violation unless the condition holds."""
    if not condition:
        __tracebackhide__ = True  # the caller identifies the failure
        raise Violation(message)


class Promise(NamedTuple):
    """A guarantee of the cluster, which a checker names in its failures."""

    text: str

    def broken(self, message: str) -> Violation:
        """Return the failure for an observation. The message names the file or node, and what was expected."""
        return Violation(f"{message}\nBroken promise: {self.text}.")

    def require(self, condition: object, message: str) -> None:
        """Raise Violation unless the condition holds."""
        if not condition:
            __tracebackhide__ = True  # the caller identifies the failure
            raise self.broken(message)
