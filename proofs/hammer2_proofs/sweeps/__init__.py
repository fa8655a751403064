"""Sweeps: each disk access of a short program fails in turn, in each of several ways. A dict judges the results.

In reading order:

- ``striking``: the ways in which an access fails.
- ``ledger``: the files and snapshots that the cluster may have.
- ``sweep``: the runs of one program.
- ``reference`` and ``store``: the programs. The step ``real-cluster`` runs the first, and this package's command both.
"""
