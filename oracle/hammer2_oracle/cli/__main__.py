"""Run ``hammer2-cluster`` as ``python -m hammer2_oracle.cli``."""

from hammer2_oracle.cli import main

main()
