"""The quorum decision: which members to trust, and which one is the focus."""
