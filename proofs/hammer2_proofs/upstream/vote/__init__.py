"""Verification of check and collect: proofs, exploration, random testing and mutation testing."""
