"""Specification of the vote in upstream HAMMER2: hammer2_cluster_check and hammer2_xop_collect."""
