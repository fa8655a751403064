"""Verification of check and collect: proofs, exploration and random testing."""
