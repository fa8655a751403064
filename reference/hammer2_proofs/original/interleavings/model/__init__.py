"""The real operations over states that are plain values, so that a search can reach a fixed point.

``values`` defines the states. For one call, ``memory`` builds chains and clusters from them, and ``client`` runs the
operations with their contracts. Only values outlive the call, so equal states have equal futures.

Commit, crash, copy and recovery are a model, in ``steps``. The real ones run in ``cluster``.
"""
