"""Sweeps: each disk access of a short program fails in turn, in each of several ways. A dict judges the results.

In reading order:

- ``striking``: the ways in which an access fails.
- ``ledger``: the files and snapshots that the cluster may have.
- ``sweep``: the runs of one program.
- ``programs``: those of the reference. ``hammer2_proofs.store.sweeps`` has those of the store.
"""
