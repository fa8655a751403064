"""Soft members (L433-446): reading and writing one node without a quorum, and merging its writes later.

The rules are in ``hammer2_models.replication.merging``. Start with ``member``, which the store, ``Service`` and
``ReferenceCluster`` all call. ``batches`` reads a node's own writes, ``writing`` stores them, ``merging`` is the commit
that takes them to the quorum, and ``marks`` is its record in the replicated tree.
``restores`` compares the two sides' marks.
"""
