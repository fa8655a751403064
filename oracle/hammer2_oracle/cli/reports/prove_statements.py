"""What the obligations of ``prove`` state, in plain words.

Many obligations make up one statement: there is one for each size, output field or step of an induction. Their names
are released, so the statement is found from the name. The sentence of a property is its docstring.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Final, NamedTuple

from hammer2_models.replication.protocol.inductive import CONSEQUENCES
from hammer2_models.transition_system import name_in_words
from hammer2_models.votes import properties as of_operations
from hammer2_oracle.terminal.words import listed
from hammer2_proofs.original.votes import lemmas
from hammer2_proofs.original.votes.obligations import ONLY_TESTED
from hammer2_proofs.replication.protocol import induction as protocol
from hammer2_proofs.upstream.vote import evaluation
from hammer2_proofs.upstream.vote.obligations import COUNTING, NEVER_RAISES
from hammer2_spec.vocabulary import MAXCLUSTER
from hammer2_spec.vote import master_count
from hammer2_spec.vote.properties import PROPERTIES, hypothesis_of, sentence_of


class Family(NamedTuple):
    """The text around the results of a family of obligations."""

    subject: str
    """``{}`` stands for the set of repairs."""
    limits: str = ""
    """What its results assume or leave out. ``NOT_PROVED`` says the same with the names of the families."""


_ASSUMED: Final = "This assumes what other proofs show: the code equals this specification, some facts about sets hold"
_BY_PARTS: Final = "The proof of each function assumes the results for the functions that it calls"
FAMILIES: Final = {
    "equivalence": Family("The code of the quorum decision (resolve), with any set of repairs", f"{_BY_PARTS}."),
    "counting": Family("Facts about the sizes of sets, which the other proofs use to count votes"),
    "sizes": Family(f"Steps that extend the properties of resolve from {MAXCLUSTER} nodes to smaller clusters"),
    "completeness": Family("Whether the properties of the quorum decision (resolve) leave anything open"),
    "properties": Family(
        "The specification of the quorum decision (resolve), with --semantics {}",
        f"{_ASSUMED}, and a result for {MAXCLUSTER} nodes also holds for 1 to {MAXCLUSTER - 1}.",
    ),
    "master-count": Family(
        "The specification of resolve if the stored number of masters is too low, with --semantics {}",
        f"{_ASSUMED}.",
    ),
    "operation-votes": Family(
        f"How each operation votes on the answers of 1 to {MAXCLUSTER} nodes, with --semantics {{}}",
        "These results are about short models of the operations, which call the real voting code, and assume lemmas "
        "that are proved separately. That the real operations follow these models is only tested, by `verify votes`. "
        f"So are the parts that the models lack: {ONLY_TESTED}.",
    ),
    "protocol": Family(
        f"The store's protocol, modelled with {protocol.MASTERS} masters, {protocol.CLIENTS} clients and no lost disk",
        f"These are not proved, but only checked by a bounded search: {'; '.join(protocol.ONLY_EXPLORED)}.",
    ),
    "check": Family(
        "The Python version of cluster_check, DragonFly's vote of 2020, with --semantics {}",
        "These results assume that the cluster has a PFS, that the caller sets CHECK_NULL (end of the scan) exactly "
        "if no node has a key, and that no node returns one of the vote's own error codes.",
    ),
}
TERMS: Final = {
    "^lemma": "A lemma is proved, but is only one step of a larger proof.",
    "^vacuous": "Vacuous means that the assumptions contradict each other, so nothing is proved.",
    "focus before": "Each node is shown as role:tid or role:tid/error, and ^ points at the focus.",
    "focus|selected": "The focus is the copy that is selected for reading.",
    r"\btids?\b|focus before": "A tid (transaction id) is the version of a copy.",
    "slave": "A slave holds a copy, but only masters vote.",
    "PFS|nmasters": "A PFS is a replicated filesystem, and (pfs_)nmasters is its stored number of masters.",
    r"\b(chain|member|slot)s?\b": "Each node has a slot in the cluster, which holds its copy (a chain, or member).",
    r"\bviews?\b": "A view is the cluster as one client sees it.",
    r"\bsoft\b|SOFT": "A soft master or soft slave is a local copy that is read (RDSOFT) or written without a quorum.",
    r"\b[Hh]ard\b|HARD": "Hard access, to read (RDHARD) or write (WRHARD), is that of a quorum or a super-root.",
    r"super-root|\b[Hh]ard\b|HARD|trusted|alone": "A super-root is the top directory of one disk, and needs no quorum.",
    "SYNCED": "The flags MSYNCED and SSYNCED report that the masters, or the slaves, are in sync.",
    "error-free": "An error-free node has answered without an error.",
    r"\blate\b": "A late node has not answered yet.",
    "trusted|decides alone": "A soft member or super-root decides alone. It is trusted if it has no error, and so is "
    "an error-free master or slave at the quorum's tid.",
    "FEMOD|INVALID": "A client may modify a copy that has the flag FEMOD, and must not use one that has INVALID.",
    "session": "A session is a client's right to write, which a majority of the masters has granted.",
    "in parts": "A read in parts collects its answers one by one. A write is known once acknowledged or read.",
    r"\bC\d\d\b": "A number such as C34 names a claim in HAMMER2's comments; see docs/reference/claims.md.",
}
"""The explanation of each term, by a pattern that finds it in the output."""


class Statement(NamedTuple):
    """The statement that an obligation belongs to, and its share of it."""

    family: str
    sentence: str
    shared: str
    """The start of the names of all obligations that prove it for this size and occasion."""
    size: str = ""
    """A number of nodes, or ``any``."""
    occasion: str = ""
    """An operation."""
    is_lemma: bool = False


_PARTS: Final = {
    "configured_masters": "counting the masters",
    "votes_for": "counting the votes for a tid",
    "votes_at": "counting the votes for a tid",
    "quorum": "finding a quorum",
    "choose": "choosing the focus",
    "resolve": "resolve",
    "resolve uncut": "resolve and all the functions that it calls, taken as a whole,",
}


def _sentences() -> Iterator[tuple[str, str]]:
    for prop in (*PROPERTIES, *master_count.INTERSECTION):
        hypothesis = hypothesis_of(prop)
        yield prop.name, f"{prop.sentence} Assumption: {hypothesis}" if hypothesis else prop.sentence
    for each in (*of_operations.PROPERTIES, *lemmas.LEMMAS):
        yield each.holds.__name__, sentence_of(each.holds)


_OF_THE_ORIGINAL: Final = dict(_sentences())
_OF_THE_PROTOCOL: Final = {name_in_words(holds): sentence_of(holds) for holds in CONSEQUENCES}
_OF_CHECK: Final = {
    **{name: sentence_of(holds) for name, holds in evaluation.PROPERTIES["check"].items()},
    NEVER_RAISES: "No call raises an exception.",
    COUNTING: "The facts that these proofs use to count votes are true.",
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
    _Form(rf"equivalence: {_WHAT}, {_SIZE}", "The code for {} equals its specification.", _PARTS),
    _Form(r"counting: a set is.*", "A size is never negative, and is at least 1 exactly if the set has an element."),
    _Form(r"counting: a part is.*", "A subset has at most as many elements as the whole set."),
    _Form(r"counting: parts that.*", "Two subsets overlap if their sizes add up to more than that of the whole set."),
    _Form(
        rf"sizes: {_WHAT}: {_SIZE}.*",
        'Adding an empty slot does not change whether the property "{}" holds.',
        {prop.name: prop.name.replace("_", " ") for prop in PROPERTIES},
        is_lemma=True,
    ),
    _Form(
        rf"completeness: {_SIZE}",
        "The properties allow only one result, except that any of several equal nodes may be the focus.",
    ),
    _Form(rf"master-count: the repair .*, {_SIZE}", "That number is raised, and nothing else changes in the decision."),
    _Form(rf"(?:properties|master-count): {_WHAT}, \S+: {_SIZE}", "{}", _OF_THE_ORIGINAL),
    _Form(rf"properties: {_WHAT}, \S+(?=: )", "{}", _OF_THE_ORIGINAL),
    _Form(rf"operation-votes: lemma: {_WHAT}(?:, {_SIZE})?", "{}", _OF_THE_ORIGINAL, is_lemma=True),
    _Form(rf"operation-votes: (?P<occasion>[\w ,]+): {_WHAT}", "{}", _OF_THE_ORIGINAL),
    _Form(r"protocol: so that (?P<what>.*)", "The invariants imply this: {}", _OF_THE_PROTOCOL),
    _Form(r"protocol", "The invariants about the status of each node hold at the start, and after every step."),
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
