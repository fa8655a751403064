"""The released path of `python -m hammer2_proofs.original.contracts.mutation`."""

from hammer2_proofs.original.contracts.mutation import main

if __name__ == "__main__":
    main()
