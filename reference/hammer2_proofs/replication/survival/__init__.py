"""The proof that acknowledged writes survive: for the abstract protocol, and from there for the detailed one."""
