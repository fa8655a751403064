"""The proof that acknowledged writes survive: for `hammer2_spec.store.survival`, and from there for the protocol."""
