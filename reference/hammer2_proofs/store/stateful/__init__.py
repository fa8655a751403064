"""One state machine over the real store: locks, changes, failures and repairs, checked against a dictionary.

The shipped code runs on simulated threads, clocks, disks and links, so a seed repeats a run. A *rule* is one action,
such as a put or a power loss. A *step* is a rule with its arguments, a *scenario* draws a few related steps, and a
*program* is a setup with a sequence of steps.

In reading order:

- ``model``: the specification, a linearizable dictionary with snapshots.
- ``simulator``: the scheduler, disks, network and deployment, and the history of faults.
- ``checks``: one checker for each guarantee of the store.
- ``rules`` and ``system``: the rules, and the class ``System`` that combines them.
- ``scenarios`` and ``programs``: generate, run, shrink and print programs.
- ``machine`` and ``__main__``: run programs with Hypothesis, or from the command line.
- ``injected_bugs``: tests that the checkers detect known bugs.
- ``reach`` and ``workload``: compare the line coverage of the simulation with that of real use.
"""
