"""An *example* is a failing run as data: its steps. The option ``--replay`` carries one as a shell-safe *token*.

A token is ``steps1.`` and then JSON, compressed and in URL-safe base64. The checksum of the compression reveals a typo.
Earlier releases printed a *blob* of Hypothesis's choices, which has no dot.
"""

import base64
import json
import zlib
from collections.abc import Sequence
from hashlib import sha256
from types import UnionType
from typing import Any, Final, Literal, NamedTuple, Union, get_args, get_origin, get_type_hints

import msgspec

from hammer2_cluster.core.nesting import shallow
from hammer2_proofs.support.machines import StaleStepError
from hammer2_spec.vocabulary import PfsType
from hammer2_spec.vote.configuration import Configuration, Slot

PREFIX: Final = "steps1."
MAX_TOKEN_CHARACTERS: Final = 100_000
"""Linux passes no argument above 128 KiB."""
MAX_DECOMPRESSED_BYTES: Final = 1_000_000
_RECORDS: Final[dict[str, Any]] = {"Configuration": Configuration, "Slot": Slot}
"""The named tuples that an argument may contain."""


class Step(NamedTuple):
    """A rule's name, and its arguments."""

    rule: str
    arguments: dict[str, Any]

    def __str__(self) -> str:
        return _call(self.rule, self.arguments)


class Draws(NamedTuple):
    """Identifies the values that a run has drawn from the seeds among its arguments."""

    number: int
    digest: str

    @classmethod
    def of(cls, values: Sequence[object]) -> "Draws":
        """Summarize values."""
        return cls(len(values), sha256(repr([*values]).encode()).hexdigest()[:16])

    def begin(self, values: Sequence[object]) -> bool:
        """Return whether they are the first of these values. A run that no longer fails goes on to draw more."""
        return self == Draws.of(values[: self.number])


class Example(NamedTuple):
    """A run of a machine."""

    machine: str
    steps: tuple[Step, ...]
    draws: Draws


class NoExampleError(ValueError):
    """A text is mistyped, cut off or too large."""


def token_of(example: Example) -> str:
    """Encode an example."""
    steps = [(rule, {name: _as_json(value) for name, value in arguments.items()}) for rule, arguments in example.steps]
    text = json.dumps([example.machine, steps, example.draws], separators=(",", ":"))
    return PREFIX + _base64(zlib.compress(text.encode(), 9))


def example_in(token: str) -> Example:
    """Decode a token. Raise NoExampleError, or StaleStepError if the type of an argument has changed."""
    try:
        body = token.removeprefix(PREFIX)
        compressed = base64.urlsafe_b64decode(body + "==")
        if len(token) > MAX_TOKEN_CHARACTERS or token != PREFIX + _base64(compressed):
            raise NoExampleError
        layout = tuple[str, list[Step], Draws]
        machine, steps, draws = msgspec.convert(json.loads(shallow(decompressed(compressed))), layout)
        steps = [Step(rule, {name: _value(data) for name, data in arguments.items()}) for rule, arguments in steps]
    except ValueError, TypeError, msgspec.DecodeError:
        raise NoExampleError from None
    if not steps:
        raise NoExampleError
    return Example(machine, tuple(steps), draws)


def require_types(step: Step, annotated: object) -> None:
    """Raise NoExampleError unless each argument has the type that a function or a named tuple declares for it."""
    types = get_type_hints(annotated)
    for name, value in step.arguments.items():
        if not _has_type(value, types.get(name, Any)):
            raise NoExampleError(f"the argument {name} of {step.rule} has the wrong type")


def _has_type(value: object, expected: Any) -> bool:  # noqa: ANN401 - any annotation
    origin, parts = get_origin(expected), get_args(expected)
    if origin in (Union, UnionType):
        return any(_has_type(value, part) for part in parts)
    if origin is Literal:
        return value in parts
    kind = origin or expected
    if kind is Any or not isinstance(kind, type):
        return True
    if not isinstance(value, int | float if kind is float else kind):
        return False
    if hasattr(kind, "_fields"):
        return all(_has_type(getattr(value, name), part) for name, part in get_type_hints(kind).items())
    if not parts or not isinstance(value, tuple | list):
        return True
    if kind is tuple and parts[-1] is not ...:
        return len(value) == len(parts) and all(map(_has_type, value, parts, strict=True))
    return all(_has_type(item, parts[0]) for item in value)


def decompressed(data: bytes) -> bytes:
    """Return the content of exactly one zlib stream, within the size limit. Raise NoExampleError."""
    stream = zlib.decompressobj()
    try:
        content = stream.decompress(data, MAX_DECOMPRESSED_BYTES)
    except zlib.error:
        raise NoExampleError from None
    if not stream.eof or stream.unused_data:
        raise NoExampleError
    return content


def _base64(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def _as_json(value: object) -> object:
    """JSON's arrays stand for tuples. An object has one key, which names the type of its content."""
    match value:
        case PfsType():
            return {"PfsType": value.name}
        case Configuration() | Slot():
            return {type(value).__name__: {name: _as_json(field) for name, field in value._asdict().items()}}
        case tuple():
            return [*map(_as_json, value)]
        case list():
            return {"list": _as_json(tuple(value))}
        case dict():
            return {"dict": _as_json(tuple(value.items()))}
    return value


def _value(data: object) -> Any:  # noqa: ANN401 - any argument
    if isinstance(data, list):
        return tuple(map(_value, data))
    if not isinstance(data, dict):
        return data
    [(kind, content)] = data.items()
    if kind == "list":
        return list(_value(content))
    if kind == "dict":
        return dict(_value(content))
    if kind == "PfsType" and content in PfsType.__members__:
        return PfsType[content]
    if kind in _RECORDS and isinstance(content, dict) and {*content} == {*_RECORDS[kind]._fields}:
        return _RECORDS[kind](**{name: _value(field) for name, field in content.items()})
    raise StaleStepError(f"the type {kind!r} of an argument has changed")


def _call(function: str, arguments: dict[str, Any]) -> str:
    return f"{function}({', '.join(f'{name}={_source(value)}' for name, value in arguments.items())})"


def _source(value: object) -> str:
    """Like repr, which gives no Python source for a member of an enumeration."""
    match value:
        case PfsType():
            return f"PfsType.{value.name}"
        case Configuration() | Slot():
            return _call(type(value).__name__, value._asdict())
        case tuple():
            return f"({', '.join(map(_source, value))}{',' * (len(value) == 1)})"
        case list():
            return f"[{', '.join(map(_source, value))}]"
    return repr(value)
