"""The checks of the store: the protocol's proofs, the schedule explorer and the simulation."""
