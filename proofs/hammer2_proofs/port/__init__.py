"""The checks of the plain port. ``run`` has the proof, whose theorems are in ``votes``."""
