"""The sweeps of the store. ``hammer2_proofs.original.interleavings.cluster.sweeps`` has the method."""
