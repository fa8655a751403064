"""Test a whole cluster, with sequential scenarios and concurrent clients."""
