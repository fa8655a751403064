"""Test cases for a port of ``hammer2_cluster_resolve``."""
