"""Sequences of calls by one client: their theorem, and the machine and the search that check it."""

from hammer2_proofs.plain.sequences.program import Run

__all__ = ["Run"]
