"""The released path of `python -m hammer2_oracle.mutation contracts`."""

import sys

from hammer2_oracle.mutation._released_contracts import main

if __name__ == "__main__":
    main(sys.argv[1:])
