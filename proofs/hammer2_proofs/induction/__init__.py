"""z3 proves sequences/theorem.py by induction, from its text and that of the port. Start with ``proof``."""
