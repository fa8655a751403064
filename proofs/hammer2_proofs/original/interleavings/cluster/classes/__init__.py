"""Take every move of the reference cluster from every class of states, until no new class appears.

The states of one class can differ, so this is a systematic test, and no proof. ``keys`` defines the classes, ``moves``
takes one move on a running cluster, and ``tour`` chooses the moves.
"""
