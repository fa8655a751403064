"""The resolve vector: one recorded call as a line of JSON (data/golden/FORMAT.md, section 1).

The input (m, f, p, s) must describe a possible cluster. The output (o, F, e, g) may hold any value of its types, since
it comes from the implementation under test.
"""

from typing import Annotated, Final, Literal

from msgspec import Meta, Struct

from hammer2_oracle.records.kinds import from_the_root
from hammer2_spec.vocabulary import MAXCLUSTER, NMASTERS_MAX, TID_MAX
from hammer2_spec.vote.configuration import ABSENT, FOREIGN, Configuration, Outcome, Slot, Verdict

type U8 = Annotated[int, Meta(ge=0, le=255)]
type U32 = Annotated[int, Meta(ge=0, le=2**32 - 1)]
type I32 = Annotated[int, Meta(ge=-(2**31), le=2**31 - 1)]
# msgspec supports bounds of up to 63 bits, so Vector checks the upper bound.
type Tid = Annotated[int, Meta(ge=0, extra_json_schema={"maximum": TID_MAX})]
type SlotIndex = Annotated[int, Meta(ge=0, le=MAXCLUSTER - 1)]
type Member = Annotated[tuple[U8, Tid, I32], Meta(description="[pfs type, mirror_tid, error] of a chain")]
type Foreign = Literal["foreign"]
"""A focus that is no longer a member of the cluster."""
MEMBER_FIELDS: Final = ("type", "tid", "error")

OUTCOMES: Final = {outcome.text: outcome for outcome in Outcome}


def focus_read(said: int | Foreign | None) -> int | None:
    """Convert a focus from record format."""
    return FOREIGN if said == "foreign" else said


def focus_written(focus: int | None) -> int | Foreign | None:
    """Convert a focus to record format."""
    return "foreign" if focus == FOREIGN else focus


class Vector(Struct, frozen=True, forbid_unknown_fields=True, gc=False):
    """The input and output of one call of resolve."""

    k: Annotated[Literal["a", "b"], Meta(description="a: from the exhaustive set, b: from the random set")]
    m: Annotated[
        Annotated[int, Meta(ge=0, le=NMASTERS_MAX)] | None,
        Meta(description="pfs_nmasters; null: the cluster has no PFS"),
    ]
    f: Annotated[U32, Meta(description="cluster flags before")]
    p: Annotated[
        SlotIndex | Foreign | None,
        Meta(description="focus before: null, the index of a slot that is not null, or foreign (not a member)"),
    ]
    s: Annotated[list[Member | None], Meta(max_length=MAXCLUSTER, description="slots, null: no chain")]
    o: Annotated[str, Meta(pattern="^(ok|fault|kkassert:L[0-9]{1,4}|panic:[a-z_]{1,64})$(?!\n)", description="outcome")]
    F: Annotated[U8 | Foreign | None, Meta(description="focus after: null, a slot index, or foreign (not a member)")]
    e: Annotated[I32, Meta(description="cluster error after")]
    g: Annotated[U32, Meta(description="cluster flags after")]

    def __post_init__(self) -> None:
        """Validate the tids and the prior focus. Raise ValueError."""
        for i, member in enumerate(self.s):
            if member is not None and member[1] > TID_MAX:
                raise ValueError(f"Expected `int` <= {TID_MAX} - at `$.s[{i}][1]`")
        if isinstance(self.p, int) and (self.p >= len(self.s) or self.s[self.p] is None):
            raise ValueError("Expected the index of a slot that is not null - at `$.p`")

    @property
    def configuration(self) -> Configuration:
        """The input."""
        slots = tuple([ABSENT if member is None else Slot(True, *member) for member in self.s])
        return Configuration(slots, self.m, focus_read(self.p), self.f)

    @property
    def answer(self) -> tuple[str, int | None, int, int]:
        """Outcome, focus, error and flags."""
        return self.o, focus_read(self.F), self.e, self.g


def vector(configuration: Configuration, verdict: Verdict, part: Literal["a", "b"] = "b") -> Vector:
    """Build the record of a call."""
    slots, pfs_nmasters, prior, flags = configuration
    return Vector(
        part,
        pfs_nmasters,
        flags,
        focus_written(prior),
        [(slot.type, slot.tid, slot.error) if slot.present else None for slot in slots],
        verdict.outcome.text,
        focus_written(verdict.focus),
        verdict.error,
        verdict.flags,
    )


def path_name(path: str) -> str:
    """Convert a msgspec path such as ``$.s[0][1]`` to ``s[0].tid``."""
    path = from_the_root(path)
    for number, name in enumerate(MEMBER_FIELDS):
        path = path.replace(f"][{number}]", f"].{name}")
    return path
