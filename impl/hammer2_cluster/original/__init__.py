"""The cluster operations of the original, written against the chain layer interface."""
