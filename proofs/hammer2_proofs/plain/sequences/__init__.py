"""Sequences of calls by one client: their theorem, and the machine and the search that check it."""
