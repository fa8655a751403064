"""``hammer2-cluster store``: a filesystem on several nodes, each of them a file."""
