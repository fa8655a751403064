"""Run the steps of the theorem: as a program, in a state machine, and in searches."""

from hammer2_proofs.plain.sequences.program import Run

__all__ = ["Run"]
