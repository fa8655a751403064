"""Specification of the vote in current HAMMER2: hammer2_cluster_check and hammer2_xop_collect."""
