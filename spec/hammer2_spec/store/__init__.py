"""The specification of the store: the replication protocol, and the rules for locks, mounts and snapshots."""
