"""Proofs about hammer2_cluster_resolve."""
