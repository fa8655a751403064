"""The proof that acknowledged writes survive: for `hammer2_spec.replication.survival`, and from there for the protocol."""
