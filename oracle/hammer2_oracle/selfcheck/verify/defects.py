"""The verification step that reproduces every known defect of the C code and of its protocol design."""

import sys

from hammer2_oracle.findings.catalogue import KINDS, entries, ranges
from hammer2_proofs.support.status import ExitStatus


def main() -> ExitStatus:
    """Print one line per finding, and a summary."""
    wrong = []
    summaries = []
    status = ExitStatus.AGREE
    for kind in KINDS:
        if not kind.can_be_replayed():
            summaries.append(f"none in {kind.subject}, whose stored counterexamples are out of date")
            status = ExitStatus.UNDECIDED
            continue
        for entry in kind.entries():
            problems = "; ".join(entry.problems())
            success = "reproduced" if entry.evidence().model else "in the recorded outcomes"
            print(f"{entry.number}: {problems or success}")
            wrong += [entry.number] if problems else []
        summaries.append(f"{len(entries(kind))} in {kind.subject} ({ranges(kind)})")
    summary = f"{', '.join(summaries)}; `hammer2-cluster findings` explains each"
    print(f"not reproduced: {', '.join(wrong)}" if wrong else summary)
    return ExitStatus.DIFFER if wrong else status


if __name__ == "__main__":
    sys.exit(main())
