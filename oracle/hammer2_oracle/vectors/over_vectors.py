"""A run over a set of vectors: an implementation is asked what they hold, and a receipt says what came of it."""

import hashlib
import shlex
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

import click
import msgspec

from hammer2_cluster.core.program import from_here, pasted
from hammer2_oracle.conform.examination import Examination, Failed, GivenUp, Skipped
from hammer2_oracle.conform.implementation import Misbehaved
from hammer2_oracle.conform.judging import Standing, asserts
from hammer2_oracle.conform.messages import Answer
from hammer2_oracle.conform.operations import in_json, judge_performance, performances
from hammer2_oracle.decision.kind import in_words
from hammer2_oracle.decision.record import Vector
from hammer2_oracle.operations.kind import decode
from hammer2_oracle.terminal.options import complain
from hammer2_oracle.terminal.status import Status
from hammer2_oracle.vectors.manifest import FILE, Entry, Executed, Manifest, Receipt, text_as_named
from hammer2_oracle.vectors.receipt import handed_over
from hammer2_spec.configuration import Outcome, Verdict
from hammer2_spec.semantics import Semantics, parse

UNDEFINED: Final = "undefined in the original, and done otherwise"
PARTS: Final = {"resolve vector": "resolve", "operation trace": "operations"}
EXAMPLES: Final = 5
"""So many records of each file are shown that went wrong."""


def run(command: Sequence[str], directory: Path, receipt_file: Path, timeout: float) -> Status:
    """Ask an implementation all vectors, write the receipt and print it.

    Raises click.ClickException where it cannot be asked, or the vectors are not those of their manifest.
    """
    try:
        receipt = receipt_of(command, directory, timeout)
    except Misbehaved as reason:
        raise click.ClickException(f"{shlex.join(command)}: {reason}") from None
    except (msgspec.DecodeError, ValueError) as error:
        raise click.ClickException(f"{directory}: {error}") from None
    again = pasted("conform", "--vectors", from_here(str(directory)), "--", *command)
    return handed_over(receipt, receipt_file, again)


def receipt_of(command: Sequence[str], directory: Path, timeout: float) -> Receipt:
    """Ask an implementation all vectors of a directory.

    Raises Misbehaved where it does not start, OSError, msgspec.DecodeError, and ValueError where a file is not the
    manifest's. What breaks the protocol later is in the receipt, and so is what was not asked after that.
    """
    text = (directory / FILE).read_bytes()
    made = msgspec.json.decode(text, type=Manifest)
    semantics = parse(made.semantics)
    breaches: list[str] = []
    with closing(Examination(command, timeout)) as examination:
        who = examination.introduction
        if not _claims(who.semantics, semantics):
            complain(f"{who.name} claims to be {who.semantics}, and is asked vectors of {made.semantics}")
        executed = {file.name: _executed(file, directory, examination, semantics, breaches) for file in made.files}
        try:
            examination.stop()
        except (Misbehaved, GivenUp) as reason:
            breaches.append(str(reason))
    place = from_here(str((directory / FILE).resolve()))
    return Receipt(f"{who.name} {who.version}", place, hashlib.sha256(text).hexdigest(), executed, breaches)


def _claims(claimed: str, semantics: Semantics) -> bool:
    """Whether an implementation says that it has these semantics."""
    try:
        return parse(claimed) == semantics
    except ValueError:
        return False


class _Verdict(NamedTuple):
    """What came of a record."""

    accepted: bool = False
    skipped: str = ""
    """Why it cannot be told."""
    differs: str = ""
    """In what it is not accepted."""
    undefined: bool = False
    """The original asserts there: whatever is answered is no mistake."""
    breach: str = ""
    """How the implementation broke the protocol, or why it could not answer: right of nothing."""


def _executed(
    file: Entry, directory: Path, examination: Examination, semantics: Semantics, breaches: list[str]
) -> Executed:
    text = text_as_named(directory, file)
    lines, part = text.splitlines(), PARTS.get(file.kind)
    if part is None:
        return Executed(0, 0, {f"a {file.kind} cannot be asked: it is for who checks traces": len(lines)})
    if part not in examination.introduction.parts:
        return Executed(0, 0, {f"it does not claim to do {part}": len(lines)})
    ask = partial(_decisions, semantics=semantics) if part == "resolve" else _operations
    right, wrong, skipped, examples = 0, 0, Counter[str](), list[str]()
    try:
        for line, verdict in enumerate(ask(lines, examination), 1):
            if verdict.breach:
                breaches.append(f"{file.name}:{line}: {verdict.breach}")
            if verdict.skipped:
                skipped[verdict.skipped] += 1
            elif not verdict.breach and verdict.accepted == (file.verdict == "accept"):
                right += 1
            elif verdict.undefined:
                skipped[UNDEFINED] += 1
            else:
                wrong += 1
                if not verdict.breach and len(examples) < EXAMPLES:
                    examples.append(f"{line}: {verdict.differs or 'it agrees, and should not'}")
    except GivenUp as reason:
        skipped[f"not asked: {reason}"] = len(lines) - right - wrong - skipped.total()
    return Executed(right, wrong, dict(skipped), examples)


def _decisions(lines: Sequence[bytes], examination: Examination, semantics: Semantics) -> Iterator[_Verdict]:
    """Whether the implementation answers as each record says."""
    vectors = [msgspec.json.decode(line, type=Vector) for line in lines]
    replies = examination.ask_all([it.configuration for it in vectors])
    for it, (_, reply) in zip(vectors, replies, strict=True):
        if isinstance(reply, Answer):
            differs = ", ".join(_differing(it, reply))
            yield _Verdict(accepted=not differs, differs=differs, undefined=asserts(it.configuration, semantics))
        elif isinstance(reply, Skipped):
            yield _Verdict(skipped=reply.reason)
        elif it.o != Outcome.OK.text and not getattr(reply, "by_many", False):
            yield _Verdict(skipped=UNDEFINED)
        else:
            yield _Verdict(breach=reply.reason if isinstance(reply, Failed) else str(reply))


def _differing(vector: Vector, reply: Answer) -> Iterator[str]:
    """The fields in which an answer is not the recorded one."""
    for name, key in zip(Verdict._fields, Answer.__struct_fields__, strict=True):
        recorded, got = getattr(vector, key), getattr(reply, key)
        if recorded != got:
            yield f"{name}: recorded {in_words(name, recorded)}, got {in_words(name, got)}"


def _operations(lines: Sequence[bytes], examination: Examination) -> Iterator[_Verdict]:
    """The same of traces: accepted is one whose operations all agree."""
    for line in lines:
        verdict = _Verdict(accepted=True)
        for performance in performances(decode(line)):
            judgement = judge_performance(performance, examination)
            reply = judgement.reply
            if isinstance(reply, Skipped):
                verdict = _Verdict(skipped=reply.reason)
            elif judgement.standing in (Standing.FAILED, Standing.MISBEHAVED):
                verdict = _Verdict(breach=reply.reason if isinstance(reply, Failed) else str(reply))
            elif judgement.standing is not Standing.AGREES:
                told = f"recorded {in_json(judgement.expected)}, got {in_json(judgement.got)}"
                differs = f"{performance.question.op}: {judgement.field}: {told}"
                verdict = _Verdict(differs=differs, undefined=judgement.standing is Standing.UNDEFINED)
            else:
                continue
            break
        yield verdict
