"""Name the repairs that a port lacks, from one answer that differs from the reference's."""

from collections.abc import Callable, Iterator

from hammer2_spec.findings import FINDINGS
from hammer2_spec.semantics import Semantics, repairs_of


def missing_repairs(claimed: Semantics, gives_the_answer: Callable[[Semantics], bool]) -> Iterator[str]:
    """Yield a line with a minimal set of claimed repairs without which the reference gives that answer, if any.

    It tries each repair alone, and then each run of the last repairs, which a port of an earlier date would lack.
    """

    def explains(names: list[str]) -> bool:
        return gives_the_answer(claimed._replace(**dict.fromkeys(names, False)))

    newest_first = [*reversed(repairs_of(claimed))]
    alone = [[name] for name in newest_first]
    together = [newest_first[:count] for count in range(2, len(newest_first) + 1)]
    missing = next(filter(explains, alone + together), None)
    if missing is None or explains([]):
        return
    for name in [*missing]:
        fewer = [other for other in missing if other != name]
        if explains(fewer):
            missing = fewer
    named = [f"{finding.repair} ({number})" for number, finding in FINDINGS.items() if finding.repair in missing]
    yield f"the reference gives this answer without the {'repairs' if named[1:] else 'repair'} {', '.join(named)}"
