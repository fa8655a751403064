"""Exploration and random testing of the resynchronization thread."""
