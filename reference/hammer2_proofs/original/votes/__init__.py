"""The proof of the votes and the focus in the repaired operations, for 1 to 8 members.

outlines     the order in which each operation calls the decisions; this is the part that is tested, not proved
replay       runs a real operation in a situation, on the nodes of ``scripted``
comparison   compares the outlines with the real operations, in the random situations of ``drawing``
arguments    records the calls of the decisions for that comparison
abstraction  lifts outlines and properties to first-order logic, in which a proof covers all sizes
lemmas       prove the ``facts`` that the abstraction assumes of the running source
obligations  the queries for z3, and the search for a counterexample if one fails
mark_model   the marks that a write should leave, for the comparison
marked_runs  relates a real run to the outlines and to that model
"""
