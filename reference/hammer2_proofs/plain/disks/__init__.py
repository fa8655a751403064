"""The plain port on the real chain layer, against a dictionary. run.py has the steps and the rules."""

from hammer2_proofs.plain.disks.run import Run

__all__ = ["Run"]
