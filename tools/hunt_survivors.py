"""The released path of `python -m hammer2_proofs.hunt_survivors`."""

from hammer2_proofs.hunt_survivors import main

if __name__ == "__main__":
    main()
