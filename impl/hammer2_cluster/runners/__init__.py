"""Runners that execute the operations sequentially, on threads or in simulation."""
