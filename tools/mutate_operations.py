"""The released form of `python -m hammer2_oracle.mutation replay` and `operations`, which it calls properties."""

import sys
from typing import Final

from hammer2_oracle.mutation.__main__ import main
from hammer2_proofs.support.status import ExitStatus, worst

TARGETS: Final = {"replay": "replay", "properties": "operations"}


def status_of(target: str, options: list[str]) -> ExitStatus:
    """Run one target, by default with all mutants and without a minimum score."""
    try:
        main([target, "--sample=0", "--least=0", *options])
    except SystemExit as end:
        return ExitStatus(int(end.code or 0))
    return ExitStatus.AGREE


if __name__ == "__main__":
    judges = [word for word in sys.argv[1:] if word in TARGETS]
    given = [word.replace("--processes", "--jobs") for word in sys.argv[1:] if word not in TARGETS]
    overall = ExitStatus.AGREE
    for judge in judges or TARGETS:
        status = status_of(TARGETS[judge], given)
        overall = worst(overall, status)
        if status in (ExitStatus.BAD_INPUT, ExitStatus.UNDECIDED) or "--help" in given:
            break
    sys.exit(overall)
