"""Select the steps of ``verify original``, ``verify upstream`` and ``verify store``.

A subject has its own steps, and its *share* of each step that checks several subjects. A standard run of a subject also
leaves out the *second opinions*, which confirm a result in another way. A step's own name always selects all of it.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

from hammer2_oracle.selfcheck.verify.step import Step, Subject, joined
from hammer2_oracle.selfcheck.verify.steps import PLAIN_CONTRACTS, REFERENCE_CONTRACTS, selected

SUBJECTS: Final = {subject.name.lower(): subject for subject in Subject}


class Share(NamedTuple):
    """The differences between a standard step and the form of it that one subject runs."""

    arguments: tuple[str, ...]
    """They are added to each part of the command."""
    cpu_budget: int
    about: str = ""
    second_opinion: str = ""
    """The check that no subject's share has."""
    command: tuple[str, ...] = ()
    """It replaces the step's command, if some parts of that belong to other subjects."""


SHARES: Final = {
    ("proofs", Subject.ORIGINAL): Share(("--solver", "z3"), 30, second_opinion="cvc5"),
    ("properties", Subject.ORIGINAL): Share(("--repaired",), 20, second_opinion="the table of minimal repairs"),
    ("contracts", Subject.ORIGINAL): Share((), 85, command=joined(PLAIN_CONTRACTS, (*REFERENCE_CONTRACTS, "original"))),
    ("contracts", Subject.UPSTREAM): Share(
        ("upstream",), 5, "The contracts of copy_contents hold on all paths", command=REFERENCE_CONTRACTS
    ),
    ("contracts", Subject.STORE): Share(
        ("store",), 20, "Contracts of the store's small functions hold on all paths", command=REFERENCE_CONTRACTS
    ),
    ("interleavings", Subject.ORIGINAL): Share(("--subject", "original"), 75),
    ("interleavings", Subject.STORE): Share(
        ("--subject", "store"), 15, "The invariants hold in every order of offline writes and merges, in a model"
    ),
    ("real-cluster", Subject.ORIGINAL): Share(("--subject", "original"), 355, second_opinion="longer sequences"),
    ("real-cluster", Subject.STORE): Share(
        ("--subject", "store"), 10, "The real offline writes and merges keep the invariants in short runs"
    ),
}
SECOND_OPINIONS: Final = ("findings",)


def steps_for(names: Sequence[str], tier: Sequence[Step], *, deep: bool) -> list[Step]:
    """Return the steps of the named subjects, and the named steps. Raise click.UsageError for an unknown name."""
    subjects = [subject for name, subject in SUBJECTS.items() if name in names]
    by_name = selected(tier, [name for name in names if name not in SUBJECTS])
    steps: dict[str, Step] = {}
    for step in tier:
        concerned = [subject for subject in subjects if _concerns(step, subject)]
        if concerned and (deep or step.name not in SECOND_OPINIONS):
            steps[step.name] = step if deep or len(concerned) > 1 else _share_of(step, concerned[0])
    return [*(steps | {step.name: step for step in by_name}).values()]


def omissions(names: Sequence[str], tier: Sequence[Step], steps: Sequence[Step]) -> list[str]:
    """Name the other subjects, and the second opinions on the named ones, that a run of these steps lacks."""
    subjects = [subject for name, subject in SUBJECTS.items() if name in names]
    omitted = [subject.value for subject in Subject if subject not in subjects]
    for step in (step for step in tier if step not in steps):
        for subject in subjects:
            if share := SHARES.get((step.name, subject)):
                omitted.append(share.second_opinion)
            elif _concerns(step, subject):
                omitted.append(step.name)
    return [*dict.fromkeys(filter(None, omitted))]


def _concerns(step: Step, subject: Subject) -> bool:
    return step.subject in (subject, None) or (step.name, subject) in SHARES


def _share_of(step: Step, subject: Subject) -> Step:
    share = SHARES.get((step.name, subject))
    if share is None:
        return step
    parts = step._replace(command=share.command or step.command).parts
    return step._replace(
        command=joined(*((*part.command, *share.arguments) for part in parts)),
        cpu_budget=share.cpu_budget,
        about=share.about or step.about,
        needs=tuple(package for package in step.needs if package != share.second_opinion),
        subject=subject,
        is_narrowed=True,
    )
