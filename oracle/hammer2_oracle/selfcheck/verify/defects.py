"""The verification step that reproduces every known defect of the C code and of its protocol design."""

import sys
from collections.abc import Iterator

from hammer2_oracle.cli.reports import protocol as protocol_report
from hammer2_oracle.operations.counterexamples import STORED, evidence
from hammer2_oracle.operations.kind import decode
from hammer2_oracle.terminal.status import Status
from hammer2_proofs.operations.programs import PROGRAMS, WORLDS
from hammer2_proofs.operations.search import Case
from hammer2_proofs.protocol import findings as protocol_findings
from hammer2_proofs.vote.evaluation import violated
from hammer2_spec.findings import FINDINGS
from hammer2_spec.semantics import RESOLVE_REPAIRS, SEED, VERSION_2_REPAIRS, all_but
from hammer2_spec.vote import findings as vote_findings
from hammer2_spec.vote.repairs import UPSTREAM


def problems_of(repair: str) -> Iterator[str]:
    """Search for a counterexample without a repair, and yield whatever differs from the finding."""
    found = evidence(repair)
    if found is None:
        yield f"no property fails without {repair}"
    elif repair not in RESOLVE_REPAIRS:
        example = found.counterexample
        case = Case(example.program, PROGRAMS[example.program], example.world, WORLDS[example.world])
        if found.trace not in map(decode, STORED.read_bytes().splitlines()):
            yield "the stored trace differs; run make regenerate"
        if repair not in VERSION_2_REPAIRS and case.run(SEED, example.picks)[2] is None:
            yield "the original passes the counterexample"
        if case.run(all_but(repair)._replace(**{repair: True}), example.picks)[2] is not None:
            yield "the counterexample still fails with the repair"


def main() -> Status:
    """Print one line per finding, and a summary."""
    problems = {number: [*problems_of(it.repair)] for number, it in FINDINGS.items()}
    summary = f"{len(problems)} in the 2015 code ({min(problems)} to {max(problems)}), "
    today = {
        number: [f"{name} holds" for name, case in it.examples.items() if name not in violated(case, UPSTREAM)]
        for number, it in vote_findings.FINDINGS.items()
    }
    problems, summary = today | problems, f"{len(today)} in today's HAMMER2 ({min(today)} to {max(today)}), {summary}"
    if protocol_findings.is_current():
        rows = protocol_report.by_number(protocol_findings.load())
        problems |= {number: [*protocol_findings.problems_of(row)] for number, row in rows.items()}
        summary += f"{len(rows)} in its protocol design (P and V); `hammer2-cluster findings` explains each"
    else:
        summary += "but the stored counterexamples of the protocol are out of date and were not replayed"
    for number, found in problems.items():
        print(f"{number}: {'; '.join(found) or 'reproduced'}")
    wrong = [number for number, found in problems.items() if found]
    print(f"not reproduced: {', '.join(wrong)}" if wrong else summary)
    return Status.DIFFER if wrong else Status.AGREE


if __name__ == "__main__":
    sys.exit(main())
