"""The released path of `python -m hammer2_oracle.mutation contracts`."""

import sys

from hammer2_oracle.mutation.__main__ import main

if __name__ == "__main__":
    main(["contracts", "--sample=0", "--least=0", "--seed=0", *sys.argv[1:]])
