"""A user's implementation as a ``subject``, on which the ``machine`` takes random runs in ``rounds``.

If the implementation asks for faults inside its calls, ``storms`` draws them, and the ``injector`` applies them.
"""
