"""Prove a port's resolve or check from its C text. Nothing of the port is compiled or run.

``preprocessing`` and ``declarations`` read the file, ``statements`` translates a function to a ``program``, ``machine``
executes that on symbolic inputs, and ``proof`` asks the solver about the result.
"""
