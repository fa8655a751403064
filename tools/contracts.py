"""The released path of `python -m hammer2_proofs.contracts.check`."""

from hammer2_proofs.contracts.check import main

if __name__ == "__main__":
    main()
