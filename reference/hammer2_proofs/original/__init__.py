"""The checks of the reference for the 2015 code: its vote, operations, contracts and interleavings."""
