"""The symbolic fields of a cluster and its members, which the reference and the plain port put into their classes."""

from typing import Any, Final, Protocol

from crosshair import SymbolicFactory

from hammer2_proofs.symbolic.words import flag_word, number
from hammer2_spec.vocabulary import KEY_MAX, TID_MAX, ChainFlag, Error

CHAIN_FLAG_BITS: Final = max(ChainFlag).bit_length() + 1
CLUSTER_FLAG_BITS: Final = 15
"""The defined flags, plus one unknown bit that must be preserved."""

Fields = dict[str, Any]


class Choices(Protocol):
    """The source of all values of a run."""

    def number(self, name: str, high: int, low: int = 0) -> Any:  # noqa: ANN401 - behaves as an int
        """Return a number from ``low`` to ``high``."""

    def word(self, name: str, bits: int) -> Any:  # noqa: ANN401 - as above
        """Return a flag word of the given width."""

    def happens(self, name: str) -> bool:
        """Return True or False."""


class Symbolic:
    """Makes all choices at once. Call it without tracing."""

    def __init__(self, make: SymbolicFactory) -> None:
        self._make = make

    def number(self, name: str, high: int, low: int = 0) -> Any:  # noqa: ANN401 - behaves as an int
        """Return a symbolic number."""
        return number(self._make, high, name, low)

    def word(self, name: str, bits: int) -> Any:  # noqa: ANN401 - as above
        """Return a symbolic flag word."""
        return flag_word(self._make, bits, name)

    def happens(self, name: str) -> bool:
        """Fork the path."""
        return bool(self._make.space.smt_fork(desc=name))


def blockref_fields(choose: Choices, name: str, flags: str) -> Fields:
    """Return any blockref. ``flags`` is the name of its flag byte."""
    return {
        "type": choose.number(f"{name}.type", 255),
        "methods": choose.word(f"{name}.methods", 8),
        "copyid": choose.number(f"{name}.copyid", 255),
        "vradix": choose.number(f"{name}.vradix", 255),
        flags: choose.word(f"{name}.bflags", 8),
        "keybits": choose.number(f"{name}.keybits", 64),
        "key": choose.number(f"{name}.key", KEY_MAX),
        "mirror_tid": choose.number(f"{name}.mirror_tid", TID_MAX),
        "modify_tid": choose.number(f"{name}.modify_tid", TID_MAX),
        "data_off": choose.number(f"{name}.data_off", 2**64 - 1),
    }


def chain_fields(choose: Choices, name: str) -> Fields:
    """Return any size, flags and error of a chain."""
    return {
        "bytes": choose.number(f"{name}.bytes", 65536),
        "flags": choose.word(f"{name}.flags", CHAIN_FLAG_BITS),
        "error": choose.number(f"{name}.error", max(Error)),
    }


def cluster_fields(choose: Choices, name: str, most_references: int) -> Fields:
    """Return any references, flags and error of a cluster."""
    return {
        "refs": choose.number(f"{name}.refs", most_references, low=1),
        "ddflag": choose.number(f"{name}.ddflag", 1),
        "flags": choose.word(f"{name}.flags", CLUSTER_FLAG_BITS),
        "error": choose.number(f"{name}.error", max(Error)),
    }


def assign(target: object, fields: Fields) -> None:
    """Set fields of an object."""
    for name, value in fields.items():
        setattr(target, name, value)
