"""The released path of `hammer2-cluster fuzz`."""

import sys

from hammer2_oracle.cli import main

if __name__ == "__main__":
    main(["fuzz", *sys.argv[1:]])
