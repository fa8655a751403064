"""Mutation testing: mutation operators and the shared runner."""
