"""Check a port's own resynchronization against the properties, from the trees before and after a pass.

Unlike ``kind``, this does not run the reference, so the port may use any algorithm. The *own* node is the one being
updated, and the *goal* is the tree on which a quorum agrees. States in the middle of the pass are not checked. A record
that breaks the specification's assumptions is undecided, unless the thread panicked.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any, Final

from msgspec import UNSET

from hammer2_models.transition_system import replaced
from hammer2_models.upstream.sync import properties
from hammer2_models.upstream.sync.assumptions import broken_assumptions, enough_requests
from hammer2_models.upstream.sync.definitions import chains, falsely_certified, goal, own
from hammer2_models.upstream.sync.runs import History, Moment, Outcome, Path, Tree
from hammer2_models.upstream.vote.constants import OK
from hammer2_oracle.records.kinds import Difference, Undecided
from hammer2_oracle.sync import kind
from hammer2_oracle.sync.records import RESULT_DECODER, SyncResult, decode, row_of

OF_THE_END: Final = (properties.the_thread_never_panics, properties.the_thread_never_hangs, properties.every_pass_ends)
OF_THE_CHANGES: Final = (
    (properties.no_agreed_chain_is_lost, properties.lost_chains),
    (properties.only_outvoted_chains_are_deleted, properties.wrongly_deleted_chains),
    (properties.only_agreed_contents_are_written, properties.wrongly_written_chains),
)
"""The properties of the changes, each with the function that yields the offending chains."""
OF_AN_UNDISTURBED_PASS: Final = (properties.an_undisturbed_pass_converges, properties.a_minority_cannot_stop_a_pass)


def history_of(record: SyncResult) -> History:
    """Read a record as one pass that makes all its changes at once."""
    case = record.case()
    (_, end, tree) = record.outcome()
    case = case._replace(limit=case.limit or enough_requests(case))
    nodes = replaced(case.nodes, case.own, tree)
    moments = Moment("start", case.nodes), Moment("change", nodes), Moment("pass", nodes)
    return History(case, moments, Outcome((("pass", OK),), end, tree))


def verdict(record: SyncResult) -> list[Difference] | Undecided:
    """Return the violated properties, or the reason why the record cannot show them."""
    history = history_of(record)
    if record.tree is UNSET:
        return [*_violations_by_the_end(history)]
    if any(event.is_write for event in history.case.events):
        reason: str | None = "a write changes the other nodes, and the record has them only at the start"
    else:
        reason = next(broken_assumptions(history), None)
    if reason is None:
        return [*_violations_by_the_end(history), *_violations_by_the_tree(history)]
    if properties.the_thread_never_panics(history):
        return Undecided(None, reason)
    return [*_violations_by_the_end(history)]  # nothing excuses a panic


def _violations_by_the_end(history: History) -> Iterator[Difference]:
    return (Difference(prop.__name__, "done", history.outcome.end) for prop in OF_THE_END if not prop(history))


def _violations_by_the_tree(history: History) -> Iterator[Difference]:
    case = history.case
    start = history.moments[0]
    last = history.moments[-1]
    before = own(case, start)
    after = own(case, last)
    agreed = goal(case, last)

    def violation(holds: Callable[[History], bool], path: Path, expected: Tree | None) -> Difference:
        return Difference(holds.__name__, _chain_at(expected, path), _chain_at(after, path))

    for holds, offenders in OF_THE_CHANGES:
        if (path := next(offenders(history), None)) is not None:
            yield violation(holds, path, agreed if offenders is properties.wrongly_written_chains else before)
    if not properties.the_root_keeps_its_identity(history):
        yield violation(properties.the_root_keeps_its_identity, (), before)
    if agreed is None:
        return
    if (certified := next(falsely_certified(case, last), None)) is not None:
        path = _first_difference(certified, after, agreed)
        yield violation(properties.an_equal_tid_means_equal_contents, path, agreed)
    if history.outcome.end == "done" and case.passes and not case.events and not case.refuse:
        for holds in OF_AN_UNDISTURBED_PASS:
            if not holds(history):
                yield violation(holds, _first_difference((), after, agreed), agreed)


def _first_difference(top: Path, mine: Tree, theirs: Tree) -> Path:
    """Descend from a chain that differs, for as long as a child differs too."""
    my_chains = chains(mine)
    their_chains = chains(theirs)
    path = top
    while path in my_chains and path in their_chains:
        below = {(*path, child.key) for child in (*my_chains[path].children, *their_chains[path].children)}
        if not (differing := [key for key in below if my_chains.get(key) != their_chains.get(key)]):
            break
        path = min(differing)
    return path


def _chain_at(tree: Tree | None, path: Path) -> dict[str, Any]:
    chain = chains(tree).get(path)
    return {"path": path, "chain": row_of(chain and chain._replace(children=()))}


def judge(
    records: Sequence[SyncResult], _decision: object, _repairs: object
) -> Iterator[tuple[int, list[Difference] | Undecided]]:
    """Yield the index and the verdict of each record."""
    return enumerate(map(verdict, records))


def draw(_record: SyncResult, found: list[Difference]) -> list[str]:
    """State each violated property, and the first chain that shows it."""
    lines = []
    for name, expected, got, _ in found:
        lines.append(f"{name}: {properties.BY_NAME[name].__doc__}")
        text = f"end: expected done, got {got}" if isinstance(got, str) else kind.tree_difference_text(expected, got)
        lines.append(f"    {text}")
    return lines


KIND: Final = kind.KIND._replace(
    decode=partial(decode, decoder=RESULT_DECODER), judge=judge, draw=draw, restrictions=None
)
