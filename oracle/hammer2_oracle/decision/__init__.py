"""Records and explanations of hammer2_cluster_resolve."""
