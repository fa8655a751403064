"""The released path of `python -m hammer2_oracle.mutation failures`."""

import argparse

from hammer2_oracle.mutation.__main__ import main

if __name__ == "__main__":
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("--of", choices=["store", "failures", "front-end"], default="store")
    parser.add_argument("--nearest", action="store_true")
    known, others = parser.parse_known_args()
    main([known.of, *others])
