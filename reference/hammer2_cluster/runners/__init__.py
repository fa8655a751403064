"""The asynchronous runners, on which a slow or lost node does not stop an operation (L44-108).

Start with ``front_end``, which sends each step to the queues of all ``nodes``, and continues when a quorum has
answered. ``simulated``, ``inline`` and ``threaded`` are three ways to work through those queues.
"""
