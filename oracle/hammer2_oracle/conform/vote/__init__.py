"""Test a port of ``hammer2_cluster_check`` or ``hammer2_xop_collect``."""
