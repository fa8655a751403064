"""Runs that are derived from the interface of the reference cluster, and require the results that its manual states.

    forms        the circumstances on which no result may depend, and their choice
    images       the disks from which a cluster in a form starts
    clusters     a cluster in a form
    elements     the types of element, and the operations that find and edit one
    kinds        the kinds of lock, and the sizes of the directory
    losses       each kind of lock meets the loss of each node
    filling      each way of filling a disk meets each amount of free space
    outcomes     a statement of the manual as a function, and its runs
    statements   those functions, by topic

The invariants of the machine allow every result that is safe. These runs know their situation, and so allow only one.
"""
