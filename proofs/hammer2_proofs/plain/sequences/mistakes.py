"""Refuse a mistyped program with its cause, so that it neither passes in silence nor seems to break the theorem."""

from collections.abc import Sequence
from typing import Final

from hammer2_proofs.theorem.faults import Fault
from hammer2_proofs.theorem.media import DIRECTORIES, EPOCH, KINDS, Place
from hammer2_proofs.theorem.steps import PARAMETERS
from hammer2_spec.vocabulary import KEY_MAX, MAXCLUSTER

FORMS: Final[dict[str, list[list[str]]]] = {
    **{name: [parameters] for name, parameters in PARAMETERS.items()},
    "look_up": [[], ["key_beg", "key_end"]],
    "write": [[], ["front", "back"]],
    "mount": [[], ["after_a_restart"], ["after_a_restart", "absent"]],
    "land": [["node"], ["node", "is_stored"]],
    "restart": [[]],
    "stop": [["node"]],
    "revive": [["node"]],
    "use_tids": [["count"]],
}
"""The parameters with which ``Run.take`` accepts each step."""
KINDS_OF_FAULTS: Final = frozenset(Fault)


def require_start(roles: str, file_type: str, nmasters: int | None, places: Sequence[Place]) -> None:
    """Raise ValueError unless the theorem covers this start."""
    if len(roles) > MAXCLUSTER or {*roles} not in ({"M"}, {"M", "S"}, {"m"}, {"m", "s"}):
        raise ValueError(f"roles is {roles!r}; expected up to {MAXCLUSTER} of M and S, or of m and s, with a master")
    if file_type not in KINDS:
        raise ValueError(f"file_type is {file_type!r}; expected one of {', '.join(KINDS)}")
    if nmasters is not None and nmasters < 0:
        raise ValueError(f"nmasters is {nmasters}; expected 0 or more")
    are_names = all(directory in DIRECTORIES and 0 <= key <= KEY_MAX for directory, key in places)
    if not places or not are_names or [*places] != sorted({*places}):
        raise ValueError("places must be ascending pairs of a directory, which is 0 or 1, and a key of 64 bits")


def require_step(name: str, arguments: Sequence[int], slots: range, places: Sequence[Place]) -> None:
    """Raise ValueError unless this is a step on these nodes and places."""
    if name not in FORMS:
        raise ValueError(f"{name!r} is no step; the steps are {', '.join(sorted(FORMS))}")
    forms = [form for form in FORMS[name] if len(form) == len(arguments)]
    if not forms:
        expected = " or ".join(f"({', '.join(form)})" for form in FORMS[name])
        raise ValueError(f"{name} takes the arguments {expected}, and not {tuple(arguments)}")
    allowed: dict[str, Sequence[int]] = {"node": slots, "number": DIRECTORIES, "front": range(256), "back": range(256)}
    allowed["absent"] = allowed["asked"] = range(1 << len(slots))
    allowed["after_a_restart"] = allowed["is_stored"] = (False, True)
    allowed["count"] = range(EPOCH)
    allowed["key"] = sorted({place.key for place in places})
    for parameter, argument in zip(forms[0], arguments, strict=True):
        if not isinstance(argument, int):
            raise ValueError(f"the {parameter} of {name} is {argument!r}; expected a whole number")  # noqa: TRY004 - Run promises ValueError
        if argument not in allowed.get(parameter, [argument]):
            raise ValueError(f"the {parameter} of {name} is {argument!r}; expected one in {allowed[parameter]}")


def require_faults(faults: Sequence[object], slots: range) -> None:
    """Raise ValueError unless each fault names a node, a kind and a chance."""
    for fault in faults:
        match fault:
            case (int(node), str(kind), int(chance)) if node in slots and chance > 0:
                if kind not in KINDS_OF_FAULTS:
                    raise ValueError(f"{kind!r} is no kind of fault; the kinds are: {', '.join(Fault)}")
            case _:
                raise ValueError(f"a fault is {fault!r}; expected (node, kind, n), with a node in {slots} and n from 1")
