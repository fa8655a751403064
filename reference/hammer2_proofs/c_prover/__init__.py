"""Prove a port's resolve or check from its C text. Nothing of the port is compiled or run.

``preprocessing`` turns the file into tokens, and ``declarations`` parses those that are used. ``statements`` translates
a function to a ``program``, ``machine`` executes that on symbolic inputs, and ``proof`` asks the solver about the
result.
"""
