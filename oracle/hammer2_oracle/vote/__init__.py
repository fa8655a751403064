"""Records, explanations and vectors of hammer2_cluster_check and hammer2_xop_collect."""
