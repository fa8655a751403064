"""The specification of hammer2_cluster.c of 2015: its claims, its vote, the rules of a cluster, and its repairs."""
