"""The effect of each operation, as rules for its postconditions. A rule's name is the text of its violation.

Each file of operations has its rules in the module of the same name here. These modules serve them all:

    entry          the state at the start of an operation, and its calls of the chain layer since then
    conservation   references, locks and clusters
    frames         the state that each operation must leave alone
    lock_order     the order in which one call waits for locks
    marks          the nodes that a write marks
    writing        the rules of every write

A rule takes the operation's arguments by name, its ``result``, and the snapshots in ``OLD``. It may rely on the
guarantees of the chain layer, but calls no code of the implementation.

``conform --properties-only`` judges a port by these rules, so they must allow every harmless choice. The reference's
own choices are fixed by its recordings and by the checker of the operations.
"""
