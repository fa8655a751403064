"""What the obligations of ``prove`` state, in plain words.

Many obligations make up one statement: there is one for each size, output field or step of an induction. Their names
are released, so the statement is found from the name. The sentence of a property is its docstring.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from hammer2_oracle.terminal.words import listed
from hammer2_proofs.original.votes import lemmas
from hammer2_proofs.original.votes.mark_proofs import ONLY_MODELLED
from hammer2_proofs.replication.protocol import induction as protocol
from hammer2_proofs.upstream.vote import evaluation
from hammer2_proofs.upstream.vote.obligations import COUNTING, NEVER_RAISES
from hammer2_spec.original.decision import master_count
from hammer2_spec.original.decision.properties import PROPERTIES, hypothesis_of, sentence_of
from hammer2_spec.original.votes import marks
from hammer2_spec.original.votes import properties as of_operations
from hammer2_spec.vocabulary import MAXCLUSTER


class Family(NamedTuple):
    """The text around the results of a family of obligations."""

    subject: str
    """``{}`` stands for the set of repairs."""
    limits: str = ""
    """What its results assume or leave out. ``NOT_PROVED`` says the same with the names of the families."""


_CODE_IS_ASSUMED: Final = "Assumed here, and proved separately: the code of resolve equals this specification"
FAMILIES: Final = {
    "equivalence": Family(
        "The code of resolve, with any set of repairs",
        "The result for a part assumes those for the parts that it calls.",
    ),
    "induction": Family(
        "A second specification of resolve, which is written for any number of nodes, with any set of repairs",
        "The result for a part assumes those for the parts that it calls, and the other lemmas of this induction.",
    ),
    "counting": Family("The laws of counting that the proofs of resolve use"),
    "sizes": Family("Lemmas that extend the properties of resolve to smaller clusters"),
    "completeness": Family("The properties of resolve, taken together"),
    "properties": Family(
        "The specification of resolve, with --semantics {}",
        f"{_CODE_IS_ASSUMED}, the laws of counting hold, and 1 to {MAXCLUSTER - 1} nodes follow from {MAXCLUSTER}.",
    ),
    "master-count": Family(
        "The specification of resolve where a PFS counts too few masters, with --semantics repaired-2",
        f"{_CODE_IS_ASSUMED}, and the laws of counting hold.",
    ),
    "operation-votes": Family(
        f"The votes of the operations, on 1 to {MAXCLUSTER} nodes, with --semantics repaired-2",
        "The properties assume the lemmas on votes. They are proved of outlines of the operations; that the real "
        "operations follow those is only tested, by `verify votes`.",
    ),
    "node-marks": Family(
        f"The marks on nodes that lack a write, on up to {MAXCLUSTER} nodes, with --semantics {{}}",
        "Each result assumes that the unmarked nodes were alike and up to date before the event. The rule, to_mark, "
        f"is the real code. Only modelled are {ONLY_MODELLED}.",
    ),
    "protocol": Family(
        f"The store's protocol, with {protocol.MASTERS} masters, {protocol.CLIENTS} clients and no lost disk",
        f"Not proved, but only explored within bounds: {'; '.join(protocol.ONLY_EXPLORED)}.",
    ),
    "check": Family(
        "The reference for upstream's cluster_check, with --semantics {}",
        "The properties assume that a call has a PFS, that its flag CHECK_NULL is truthful, and that no node returns "
        "one of the vote's own error codes.",
    ),
}


class Statement(NamedTuple):
    """The statement that an obligation belongs to, and its share of it."""

    family: str
    sentence: str
    shared: str
    """The start of the names of all obligations that prove it for this size and occasion."""
    size: str = ""
    """A number of nodes, or ``any``."""
    occasion: str = ""
    """An operation or event."""
    is_lemma: bool = False


_PARTS: Final = {
    "configured_masters": "the count of masters",
    "votes_for": "the count of votes for a tid",
    "votes_at": "the count of votes for a tid",
    "quorum": "the search for a quorum",
    "choose": "the choice of the focus",
    "resolve": "resolve",
    "resolve uncut": "resolve, with all parts in one piece,",
}


def _sentences() -> Iterator[tuple[str, str]]:
    for prop in (*PROPERTIES, *master_count.INTERSECTION):
        hypothesis = hypothesis_of(prop)
        yield prop.name, f"{prop.sentence} Given: {hypothesis}" if hypothesis else prop.sentence
    for each in (*of_operations.PROPERTIES, *marks.PROPERTIES, *lemmas.LEMMAS, lemmas.FOR_REPAIRED_3):
        yield each.holds.__name__, sentence_of(each.holds)


_OF_THE_ORIGINAL: Final = dict(_sentences())
_OF_CHECK: Final = {
    **{name: sentence_of(holds) for name, holds in evaluation.PROPERTIES["check"].items()},
    NEVER_RAISES: "No call raises an exception.",
    COUNTING: "The count of votes obeys the laws that these proofs use.",
}


class _Form(NamedTuple):
    pattern: str
    """Matches the start that the obligations of one size and occasion share. The group ``what`` picks the sentence."""
    sentence: str
    words: Mapping[str, str] | None = None
    """Translates ``what``."""
    is_lemma: bool = False


_SIZE: Final = r"(?P<size>\d+|any) (?:slot|member)s?"
_WHAT: Final = r"(?P<what>[\w ]+)"
_FORMS: Final = (
    _Form(rf"equivalence: {_WHAT}, {_SIZE}", "The code of {} equals its specification.", _PARTS),
    _Form(r"induction: specification", "The second specification allows only one result.", is_lemma=True),
    _Form(rf"induction: specified {_WHAT}, {_SIZE}", "The first specification of {} meets the second.", _PARTS),
    _Form(rf"induction: {_WHAT}, {_SIZE}", "The code of {} meets the second specification.", _PARTS),
    _Form(r"counting: (?P<what>.*)", "{}."),
    _Form(
        rf"sizes: {_WHAT}: {_SIZE}.*",
        'An added empty slot does not affect whether "{}" holds.',
        {prop.name: prop.name.replace("_", " ") for prop in PROPERTIES},
        is_lemma=True,
    ),
    _Form(
        rf"completeness: {_SIZE}",
        "The properties allow only one result, but for the choice of a focus among equal nodes.",
    ),
    _Form(rf"master-count: repaired-2 .*, {_SIZE}", "The count is raised, and the decision is then that of repaired."),
    _Form(rf"(?:properties|master-count): {_WHAT}, \S+: {_SIZE}", "{}", _OF_THE_ORIGINAL),
    _Form(rf"properties: {_WHAT}, \S+(?=: )", "{}", _OF_THE_ORIGINAL),
    _Form(rf"operation-votes: lemma: {_WHAT}(?:, {_SIZE})?", "{}", _OF_THE_ORIGINAL, is_lemma=True),
    _Form(rf"(?:operation-votes|node-marks): (?P<occasion>[\w ,]+): {_WHAT}", "{}", _OF_THE_ORIGINAL),
    _Form(r"protocol: so that (?P<what>.*)", "The invariants imply that {}."),
    _Form(r"protocol", "The invariants on the status of nodes hold at the start, and every action keeps them."),
    _Form(rf"check: {_WHAT}, {_SIZE}", "{}", _OF_CHECK),
)


def statement_of(name: str) -> Statement:
    """Return the statement of an obligation. One of an unknown form stands for itself."""
    family = name.partition(":")[0]
    for form in _FORMS:
        if match := re.match(f"{form.pattern}(?:, any repairs)?(?:: )?", name):
            found = match.groupdict("")
            what = found.get("what", "")
            sentence = form.sentence.format((form.words or {}).get(what, what))
            size, occasion = found.get("size", ""), found.get("occasion", "")
            return Statement(family, sentence[0].upper() + sentence[1:], match[0], size, occasion, form.is_lemma)
    return Statement(family, name, name)


def scope(statements: Iterable[Statement]) -> str:
    """Name the sizes or occasions of some obligations: ``for 0 and 8 nodes``, ``for lock and lookup``."""
    statements = list(statements)
    occasions = [*dict.fromkeys(name for each in statements for name in each.occasion.split(", ") if name)]
    sizes = {each.size for each in statements if each.size}
    if occasions or not sizes:
        return f"for {listed(occasions)}" if occasions else ""
    if "any" in sizes:
        return "for any number of nodes"
    numbers = sorted(map(int, sizes))
    is_range = len(numbers) > 2 and numbers[-1] - numbers[0] == len(numbers) - 1
    counts = f"{numbers[0]} to {numbers[-1]}" if is_range else listed([*map(str, numbers)])
    return f"for {counts} {'node' if numbers == [1] else 'nodes'}"
