"""The effect of each operation, as the clauses of its postcondition.

A clause states one rule. Its name is the text of its violation, and its docstring is its entry in the manual, which a
report prints whole. It returns True, or a ``Breach`` with the value found and the values allowed.

Each file of operations has its clauses in the module of the same name here, and ``parent`` has its own. These modules
serve them all:

    entry          the state at the start of an operation, and its calls of the chain layer since then
    verdicts       the error, flags and focus that a vote leaves
    conservation   references, locks and clusters
    frames         the state that each operation must leave alone
    lock_order     the order in which one call waits for locks
    marks          the nodes that a write marks
    writing        the clauses of every write
    reference      the contracts that bind no port

A clause takes the operation's arguments by name, its ``result``, and the snapshots in ``OLD``. It may rely on the
guarantees of the chain layer, but calls no code of the implementation.

``conform --properties-only`` judges a port by these clauses, so they must allow every harmless choice.
"""
