"""The released path of `hammer2-cluster verify`."""

import sys

from hammer2_oracle.cli import main

if __name__ == "__main__":
    main(["verify", *sys.argv[1:]])
