"""The checks of the port of 2015: its vote, operations, contracts and interleavings."""
