"""The quorum decision of 2015, ``hammer2_cluster_resolve``: its types, specification and properties."""
