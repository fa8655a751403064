"""Test a port of the cluster operations, one operation at a time."""
