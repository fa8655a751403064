"""The released command `python -m hammer2_proofs.contracts.mutation`. It runs the target `contracts`."""

import sys
from collections.abc import Sequence

from hammer2_oracle.mutation.__main__ import main as mutate


def main(arguments: Sequence[str]) -> None:
    """Try all mutants without a minimum score, unless the arguments say otherwise."""
    mutate(["contracts", "--sample=0", "--least=0", "--seed=0", *arguments])


if __name__ == "__main__":
    main(sys.argv[1:])
