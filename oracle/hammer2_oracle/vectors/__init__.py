"""Sets of vectors: what must be accepted and rejected, how strong that is, and what came of a run over it."""
