"""Proofs about the reference's resolve: it equals its specification, and each property needs certain repairs."""
