"""Recording and replaying traces of the cluster operations."""
