"""CrossHair's result for one function of the plain port."""

from enum import Enum
from typing import NamedTuple


class Confirmation(Enum):
    """What CrossHair has found."""

    CONFIRMED = "confirmed"
    REFUTED = "refuted"
    NOT_CONFIRMED = "not confirmed"
    """The contracts hold on the paths that CrossHair has followed, if any."""
    NEVER_CALLED = "never called"
    """No arguments meet the precondition."""


class Finding(NamedTuple):
    """A verdict on a function, which is named with its module."""

    function: str
    verdict: Confirmation
    detail: str = ""
    """The broken rule and the counterexample, or the reason why the function is not confirmed."""
    paths: int = 0
    """The number of those on which the precondition was met."""
