"""The cluster protocol: how masters, slaves and clients change, fail and are resynchronized (L44-108, L1374-1447).

Read ``state`` first, then the actions in ``sessions``, ``writing``, ``reading``, ``failures`` and
``resynchronization``, then ``invariants``. ``model`` assembles them. A test such as ``if m.promise`` is a switch: to
read the protocol itself, take every mechanism of ``Setup`` as true and every alternative as false.

The functions are compiled by the model checker and lifted to z3, so they keep to docs/reference/dialect.md. That is why
sets are bit masks, and why there are no conditional expressions.
"""
