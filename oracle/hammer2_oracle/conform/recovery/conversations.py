"""Send requests to a port, and remember all that it has said.

A port keeps no state between requests, so the same request with the same answers gets the same replies. The search
repeats most of its conversations, and those need not reach the port again.
"""

from collections.abc import Callable
from typing import Any, Final, NamedTuple

from msgspec import UNSET

from hammer2_oracle.conform.operation.case import MAX_CALLS
from hammer2_oracle.conform.port.examination import Examination, Failed, GivenUp
from hammer2_oracle.conform.port.implementation import ENCODE, ProtocolError, ProtocolErrorKind
from hammer2_oracle.conform.port.messages import OperationQuestion, RecoveryQuestion

REMEMBERED: Final = 200_000
"""The number of replies after which all are forgotten. Each takes about 500 bytes."""
Answer = Callable[[Any], dict[str, Any]]
"""It takes a reply that has a call, and returns the effects."""


class NoResult(Exception):
    """The port has failed a request, or broken the protocol. Such a sequence is shrunk like any other."""

    def __init__(self, reply: Failed | ProtocolError) -> None:
        super().__init__(reply)
        self.reply = reply


class NoResultInTime(NoResult, TimeoutError):
    """The port has timed out. Such a sequence is not shrunk, since each try would take as long."""


class Abandoned(BaseException):
    """Carries the reason why the test cannot go on past the machine and the search, which catch every Exception."""


def require(condition: object, rule: str) -> None:
    """Fail as the theorem does."""
    __tracebackhide__ = True
    if not condition:
        raise AssertionError(rule)


class _Turn(NamedTuple):
    said: Any
    """A reply, or a ProtocolError."""
    after: "dict[bytes, _Turn]"
    """The next turn for each answer that has been given."""


class Conversations:
    """The conversations with one port."""

    def __init__(self, examination: Examination) -> None:
        self._examination = examination
        self._first: dict[bytes, _Turn] = {}
        self._remembered = 0

    def result(self, asked: OperationQuestion | RecoveryQuestion, answer: Answer) -> Any:  # noqa: ANN401 - Done or Recovered
        """Return the result of a request. ``answer`` gets each call once. Raise NoResult or Abandoned."""
        if self._remembered > REMEMBERED:
            self._first, self._remembered = {}, 0
        turns, key = self._first, ENCODE(asked)
        earlier: list[tuple[Any, dict[str, Any]]] = []
        while key in turns:
            said, turns = turns[key]
            if isinstance(said, ProtocolError) or said.call is UNSET:
                return _result_in(said)
            effects = answer(said)
            earlier.append((said, effects))
            key = ENCODE(effects)
        return _result_in(self._ask(asked, answer, earlier, turns, key))

    def _ask(
        self,
        asked: OperationQuestion | RecoveryQuestion,
        answer: Answer,
        earlier: list[tuple[Any, dict[str, Any]]],
        turns: dict[bytes, _Turn],
        key: bytes,
    ) -> object:
        """Take the port through the earlier turns, and then add the new ones below ``turns[key]``."""
        calls = 0

        def respond(said: Any) -> dict[str, Any]:  # noqa: ANN401 - Answered or Recovering
            nonlocal calls, turns, key
            calls += 1
            require(calls <= MAX_CALLS, "every step must end")
            if calls <= len(earlier):
                before, effects = earlier[calls - 1]
                _require_the_same((said.call, said.behind) == (before.call, before.behind))
                return effects
            turn = turns[key] = _Turn(said, {})
            self._remembered += 1
            effects = answer(said)
            turns, key = turn.after, ENCODE(effects)
            return effects

        try:
            last = self._examination.converse(asked, respond)
        except GivenUp as reason:
            raise Abandoned(str(reason)) from None
        except ProtocolError as error:
            self._replace_the_port()
            last = error
        except Exception:  # the port still waits for an answer
            self._replace_the_port()
            raise
        else:
            _require_the_same(calls >= len(earlier))
        turns[key] = _Turn(last, {})
        self._remembered += 1
        return last

    def _replace_the_port(self) -> None:
        try:
            self._examination.replace_for_shrinking()
        except ProtocolError as error:
            raise Abandoned(str(error)) from None


def _require_the_same(is_the_same: bool) -> None:
    if not is_the_same:
        raise Abandoned("the port made other calls when a request was repeated; it must keep no state between requests")


def _result_in(said: Any) -> object:  # noqa: ANN401 - the last reply, or a ProtocolError
    if isinstance(said, ProtocolError):
        is_late = said.kind in (ProtocolErrorKind.SILENT, ProtocolErrorKind.SLOW)
        raise NoResultInTime(said) if is_late else NoResult(said)
    if said.skipped is not UNSET:
        raise Abandoned(f"the port skipped a request of a sequence: {said.skipped}")
    if said.error is not UNSET:
        raise NoResult(Failed(said.error))
    return said.result
