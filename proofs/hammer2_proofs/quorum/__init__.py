"""z3 proves the properties of the quorum and the focus from their specification. Start with ``questions``."""
