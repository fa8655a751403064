"""The released path of `python -m hammer2_proofs.original.contracts.check`."""

# pytest imports this file as the parent of tests/proofs/original/contracts, and loading CrossHair disables icontract.
if __name__ == "__main__":
    from hammer2_proofs.original.contracts.check import main

    main()
