"""The released path of `python -m hammer2_proofs.hunt_survivors`."""

from hammer2_proofs.store.stateful._released_hunt import main

if __name__ == "__main__":
    main()
