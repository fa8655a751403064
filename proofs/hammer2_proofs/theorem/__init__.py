"""The theorem of the plain port, with its steps, its invariant and its nodes. Start with ``theorem``."""
