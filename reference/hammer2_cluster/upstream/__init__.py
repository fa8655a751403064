"""The reference for upstream HAMMER2 of 2020: cluster_check, xop_collect and the resynchronization thread."""
