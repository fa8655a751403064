"""The replication protocol: sessions, commit, failure handling, resync and replacement."""
