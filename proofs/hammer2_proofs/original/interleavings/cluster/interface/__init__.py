"""Runs that are derived from the interface of the reference cluster, and require the results that its manual states.

    kinds        the kinds of lock, and the sizes of the directory
    losses       each kind of lock meets the loss of each node
    outcomes     a statement of the manual as a function, and its runs
    statements   those functions, by topic

The invariants of the machine allow every result that is safe. These runs know their situation, and so allow only one.
"""
