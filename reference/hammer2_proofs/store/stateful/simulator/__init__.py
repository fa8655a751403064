"""The simulated machines on which the store runs, and the records of them that the checkers read."""
