"""Stubs that stand in only for the calls that the callee's own proof covers."""

from collections.abc import Mapping

from hammer2_proofs.smt.expressions import Provided
from hammer2_proofs.smt.lift import DECLINED, Stand
from hammer2_proofs.smt.values import Value, is_number, is_truth


def only_for(stub: Stand, *, same: Mapping[str, object], like: Mapping[str, Value]) -> Stand:
    """Restrict a stub to calls whose arguments are those in ``same``, or have the shape of those in ``like``.

    The lifter follows any other call into the callee.
    """

    def restricted(**arguments: Value) -> Value | Provided:
        is_covered = all(
            has_shape(value, like[name]) if name in like else name in same and value is same[name]
            for name, value in arguments.items()
        )
        return stub(**arguments) if is_covered else DECLINED

    return restricted


def has_shape(value: Value, example: Value) -> bool:
    """Return whether a value is a bool, a number or a record of these, as the example is."""
    if isinstance(example, tuple):
        if not isinstance(value, tuple) or type(value) is not type(example) or len(value) != len(example):
            return False
        return all(map(has_shape, value, example, strict=True))
    return is_truth(value) if is_truth(example) else is_number(example) and is_number(value)
