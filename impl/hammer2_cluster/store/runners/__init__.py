"""Runners that execute the operations inline, on threads or in simulation."""
