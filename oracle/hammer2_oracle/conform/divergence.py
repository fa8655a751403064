"""The record of a reply that is not good: found once, kept in a file of its own, asked again as often as wanted."""

import hashlib
import json
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Annotated, Any, Final, Literal, TypeAlias

import msgspec
from msgspec import Meta

from hammer2_oracle.conform.messages import (
    Answer,
    Came,
    Done,
    Introduction,
    Message,
    OperationQuestion,
    Question,
    ScenarioQuestion,
    Step,
)
from hammer2_oracle.operations.record import AnyCall
from hammer2_oracle.records.framing import json_texts
from hammer2_oracle.records.reading import Lines, Unreadable
from hammer2_oracle.terminal.files import write_whole
from hammer2_oracle.vote.records import CheckInput, CollectInput
from hammer2_proofs.vote.evaluation import PROPERTIES, Case, decision_of
from hammer2_spec.semantics import Semantics, parse
from hammer2_spec.vote import repairs

ENDING: Final = ".divergence.json"


class Kept(Message, tag_field="part", kw_only=True):
    """What every one of them has."""

    standing: Literal["differs", "failed", "misbehaved"]
    detail: Annotated[str | None, Meta(description="what happened instead of an answer")]
    stable: Annotated[
        bool | None,
        Meta(description="asked again, on its own and repeatedly, it went wrong alike; null: not asked again"),
    ]
    more: Annotated[int, Meta(ge=0, description="so many others went wrong in the same way")] = 0
    semantics: Annotated[str, Meta(description="what it is judged by, as --semantics has it")]
    implementation: Annotated[list[str], Meta(min_length=1, description="the command that starts it")]
    introduction: Annotated[Introduction, Meta(description="what it said of itself")]
    reproduce: Annotated[str, Meta(description="the command line that found it")]

    def __post_init__(self) -> None:
        """Look at what single fields cannot say. Raises ValueError."""
        parse(self.semantics)

    @property
    def judged_by(self) -> Semantics:
        """What it is judged by."""
        return parse(self.semantics)


class Divergence(Kept, tag="resolve", kw_only=True):
    """A decision that is not good."""

    question: Question
    expected: Answer
    got: Annotated[Answer | None, Meta(description="null: it gave no answer, detail says what happened")]
    fields: Annotated[list[str], Meta(description="which fields differ: outcome, focus, error, flags")]
    like: Annotated[list[str], Meta(description="whose answer it is instead")]
    rules: Annotated[list[str], Meta(description="why the expected answer is right, and what the other breaks")]


class OperationDivergence(Kept, tag="operations", kw_only=True):
    """An operation that is not good."""

    question: OperationQuestion
    calls: Annotated[list[AnyCall], Meta(description="the calls that it should make, each with what it is answered")]
    expected: Done
    field: Annotated[str, Meta(description="where it differs first: a call, the outcome, the result, the state")]
    right: Annotated[Any, Meta(description="what is right there; null: nothing")]
    got: Annotated[Any, Meta(description="what it said there; null: nothing")]
    like: Annotated[list[str], Meta(description="whose answer it is instead")] = msgspec.field(default_factory=list)
    rules: Annotated[list[str], Meta(description="what the original promises of the operation")] = msgspec.field(
        default_factory=list
    )


class ScenarioProgram(Message):
    """A cluster to begin with, and what is done to it."""

    scenario: ScenarioQuestion
    steps: list[Step]

    def __post_init__(self) -> None:
        """Look at what single fields cannot say. Raises ValueError."""
        if any(getattr(step, "node", 0) >= len(self.scenario.nodes) for step in self.steps):
            raise ValueError("Expected steps about nodes that are in `scenario`")


class ScenarioDivergence(Kept, tag="scenarios", kw_only=True):
    """A scenario that is not good."""

    question: ScenarioProgram
    came: Annotated[list[Came], Meta(description="what came of the steps, until one went wrong")]
    expected: Annotated[str | None, Meta(description="what the last of them should have come to")]
    got: Annotated[str | None, Meta(description="null: it gave no answer, detail says what happened")]
    rules: Annotated[list[str], Meta(description="the sentences that it breaks; the first one decides")]
    strict: Annotated[bool, Meta(description="it was found with --profile strict")] = True
    window: Annotated[float, Meta(ge=0, le=1e6, description="the recovery window in seconds")] = 0.0


class VoteDivergence(Kept, tag="vote", kw_only=True):
    """A call of check or a run of collect that a port gets wrong."""

    question: Annotated[dict[str, Any], Meta(description="a CheckInput or CollectInput of the protocol")]
    expected: list[dict[str, Any]]
    got: list[dict[str, Any]] | None
    violates: Annotated[str | None, Meta(description="the violated property; null: compared with the reference")]
    only_here: Annotated[bool, Meta(description="upstream has the property on this input")]
    one_node: bool

    def __post_init__(self) -> None:
        """Validate the semantics, the question and the property. Raise ValueError."""
        repairs.parse(self.semantics)
        if self.violates not in (None, *PROPERTIES[decision_of(self.case())]):
            raise ValueError("Expected the name of a property in `violates`")

    def case(self) -> Case:
        """Decode the question."""
        if "ev" in self.question:
            return msgspec.convert(self.question, CollectInput).case()
        return msgspec.convert(self.question, CheckInput).case()


AnyDivergence: TypeAlias = Divergence | OperationDivergence | ScenarioDivergence
Stored: TypeAlias = AnyDivergence | VoteDivergence


def file_name(divergence: Stored) -> str:
    """The same for the same question, whoever was asked: a directory keeps one divergence once."""
    about = msgspec.json.encode([divergence.semantics, divergence.question])
    part = divergence.__struct_config__.tag
    return f"{part}-{hashlib.sha256(about).hexdigest()[:12]}{ENDING}"


def save(divergences: Sequence[Stored], directory: Path) -> list[Path]:
    """Write each to a file, which are returned: whole, or not at all. Raises OSError, which names the file."""
    if divergences:
        directory.mkdir(parents=True, exist_ok=True)
    paths = [directory / file_name(it) for it in divergences]
    for path, it in zip(paths, divergences, strict=True):
        # Unlike msgspec, json round-trips command arguments that are not UTF-8.
        write_whole(path, json.dumps(msgspec.to_builtins(it), indent=1).encode() + b"\n")
    return paths


def read(place: Path) -> Iterator[tuple[Path, Stored]]:
    """Read a file, or all divergences in a directory, in the order of their names. Raises Unreadable, OSError."""
    paths = sorted(place.glob(f"*{ENDING}")) if place.is_dir() else [place]
    if not paths:
        raise Unreadable(str(place), None, None, f"holds no divergence: expected files named *{ENDING}")
    for path in paths:
        try:
            with Lines(str(path)) as lines:
                for _, text in json_texts(lines):
                    yield path, msgspec.convert(json.loads(text), Stored, str_keys=True)
        except (msgspec.DecodeError, ValueError, RecursionError) as error:
            raise Unreadable(str(path), None, None, f"is no divergence: {error}") from None
