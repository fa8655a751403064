"""Model checking and inductive proofs of the replication protocol."""
