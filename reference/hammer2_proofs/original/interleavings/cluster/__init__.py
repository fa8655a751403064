"""The real reference cluster as a ``subject``, and the searches that run on it.

``machine`` takes random runs, and ``exhaustive`` takes every short sequence. The other searches cover the ``absences``
of a node, changes of small ``trees``, and the runs that are derived from its ``interface``.
``followed`` checks each step against the proved protocol.
"""
