"""The checks of commit, failure and resync: the proofs of the protocol, and the check of real ``traces`` against it."""
