"""The search for late nodes: a program must do on slow and failing nodes what it does when they answer in turn.

The programs make their calls through ``operations.caller``. Read the modules in this order:

    sequential   runs a program with all contracts, and records the nodes after each call
    late_run     runs it on the asynchronous front end, under a schedule
    comparison   the rules by which a late run must match the sequential one
    schedules    all schedules within a size, and the reductions of their number
    sizes        the sizes of the default and the deep search, on the clusters in ``worlds``
"""
