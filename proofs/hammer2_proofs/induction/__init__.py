"""z3 proves the theorem by induction, from its text and that of the port. Start with ``proof``."""
